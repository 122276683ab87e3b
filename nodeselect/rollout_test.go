package nodeselect

import (
	"strings"
	"testing"
)

const threeGroups = `apiVersion: perch/v1alpha1
kind: Fleet
overlays: [{path: a, nodeSelector: {}}]
rollout:
  groups:
  - {name: canary, nodeNames: ["cp-1"], soak: 10m}
  - {name: cp, nodeSelector: {matchLabels: {role: cp}}, maxUnavailable: 2}
  - {name: edge, nodeNames: ["edge-*"], maxUnavailable: 10%, pause: true}
`

func TestEachNodeHasOnePlace(t *testing.T) {
	fleet, err := Parse([]byte(threeGroups))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		node   Node
		group  string
		before string
		of100  int
	}{
		{Node{Name: "cp-1", Labels: map[string]string{"role": "cp"}}, "canary", "", 1}, // the first that matches
		{Node{Name: "cp-2", Labels: map[string]string{"role": "cp"}}, "cp", "canary", 2},
		{Node{Name: "edge-7"}, "edge", "canary cp", 10},
		{Node{Name: "else"}, DefaultGroup, "canary cp edge", 1},
	} {
		place, err := fleet.Place(c.node)
		if err != nil {
			t.Fatal(err)
		}
		var before []string
		for _, g := range place.Before {
			before = append(before, g.Name)
		}
		if place.Group.Name != c.group || strings.Join(before, " ") != c.before || place.Index != len(before) || place.Group.Most(100) != c.of100 {
			t.Errorf("%s: %+v", c.node, place)
		}
	}
	edge, err := fleet.Place(Node{Name: "edge-1"})
	if err != nil || !edge.Group.Pause || edge.Group.Most(19) != 1 || edge.Group.Most(5) != 1 || edge.Group.Most(20) != 2 || edge.Group.Unavailable() != "10%" {
		t.Errorf("%+v, %v", edge, err)
	}
	none, err := Fleet{}.Place(Node{Name: "x"})
	if err != nil || none.Group.Name != DefaultGroup || none.Index != 0 || none.Group.Most(100) != 1 || none.Group.Unavailable() != "1" {
		t.Errorf("without a rollout: %+v, %v", none, err)
	}
}

func TestInvalidRollouts(t *testing.T) {
	for _, c := range []struct{ group, want string }{
		{`{nodeNames: ["*"]}`, "rollout.groups[0].name: is required"},
		{`{name: default, nodeNames: ["*"]}`, "rollout.groups[0].name: \"default\" is reserved"},
		{`{name: No_Label, nodeNames: ["*"]}`, "rollout.groups[0].name"},
		{`{name: ` + strings.Repeat("a", 41) + `, nodeNames: ["*"]}`, "must be at most 40 characters"},
		{`{name: a}`, "must set nodeSelector or nodeNames"},
		{`{name: a, nodeNames: ["["]}`, "rollout.groups[0].nodeNames[0]"},
		{`{name: a, nodeNames: ["*"], maxUnavailable: 0}`, "use pause: true"},
		{`{name: a, nodeNames: ["*"], maxUnavailable: "0%"}`, "from 1% to 100%"},
		{`{name: a, nodeNames: ["*"], maxUnavailable: "101%"}`, "from 1% to 100%"},
		{`{name: a, nodeNames: ["*"], maxUnavailable: "some"}`, "from 1% to 100%"},
		{`{name: a, nodeNames: ["*"], maxUnavailable: "+5%"}`, "from 1% to 100%"},
		{`{name: a, nodeNames: ["*"], soak: -1s}`, "must not be negative"},
		{`{name: a, nodeNames: ["*"], maxSurge: 1}`, "maxSurge"},
		{`{name: a, nodeNames: ["*"]}, {name: a, nodeNames: ["*"]}`, "rollout.groups[1].name: \"a\" is already used by rollout.groups[0]"},
	} {
		_, err := Parse([]byte("apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: []\nrollout:\n  groups: [" + c.group + "]\n"))
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "line 5") {
			t.Errorf("%s: %v, want %q", c.group, err, c.want)
		}
	}
}
