package nodeselect

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestFleet_Variables(t *testing.T) {
	node := Node{Name: "cp-1", Vars: Vars{"ip": "from the agent"}}
	for name, test := range map[string]struct {
		nodes string
		want  Vars
	}{
		"no nodes field disables substitution": {"", nil},
		"a null list enables it":               {"nodes:\n", Vars{"name": "cp-1", "ip": "from the agent"}},
		"an empty list enables it":             {"nodes: []\n", Vars{"name": "cp-1", "ip": "from the agent"}},
		"another node's entry does not apply":  {"nodes: [{name: cp-2, vars: {ip: b, zone: c}}]\n", Vars{"name": "cp-1", "ip": "from the agent"}},
		"both sources are merged":              {"nodes: [{name: cp-1, vars: {zone: c}}]\n", Vars{"name": "cp-1", "ip": "from the agent", "zone": "c"}},
		"even an empty value in Git wins":      {"nodes: [{name: cp-1, vars: {ip: }}]\n", Vars{"name": "cp-1", "ip": ""}},
		"scalars are taken as written": {
			"nodes:\n- name: cp-1\n  vars: {ip: 2379, a: true, b: 1.30, c: 0644, d: no, e: 1e3, f: 2026-01-02, g: .inf, h: 12345678901234567890123, i: 1:30, n: ~, on: 1_000}\n",
			Vars{"name": "cp-1", "ip": "2379", "a": "true", "b": "1.30", "c": "0644", "d": "no", "e": "1e3", "f": "2026-01-02", "g": ".inf",
				"h": "12345678901234567890123", "i": "1:30", "n": "", "on": "1_000"},
		},
		"anchors and merge keys": {
			"rollout: {groups: [{name: a, nodeNames: [a], maxUnavailable: &two 2}]}\nnodes:\n- {name: cp-0, vars: &common {ip: a, v: &v 1.10}}\n" +
				"- {name: cp-1, vars: {<<: *common, ip: *two, w: *v}}\n",
			Vars{"name": "cp-1", "ip": "2", "v": "1.10", "w": "1.10"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			fleet, err := Parse([]byte(fleetFile + test.nodes))
			if err != nil {
				t.Fatal(err)
			}
			if got := fleet.Variables(node); !reflect.DeepEqual(got, test.want) {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestFleet_SelectIgnoresListedLabels(t *testing.T) {
	fleet, err := Parse([]byte(header + "overlays: [{path: a, nodeSelector: {matchLabels: {role: a}}}]\nnodes: [{name: cp-1, labels: {role: a}}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	if overlays, err := fleet.Select(Node{Name: "cp-1"}); err == nil {
		t.Errorf("a node without labels got the overlays %q", overlays)
	}
}

func TestParse_RejectsInvalidNodes(t *testing.T) {
	var manyVars strings.Builder
	for i := range maxVars + 1 {
		fmt.Fprintf(&manyVars, "k%d: 1, ", i)
	}
	for nodes, want := range map[string]string{
		"- vars: {a: b}":       "line 5: nodes[0].name: is required",
		"- cp-1":               "line 5: nodes[0]: must be a mapping, got a string",
		"  cp-1: {ip: 1}":      "line 4: nodes: must be a list, got a mapping",
		"- name: CP_1":         `line 5: nodes[0].name: "CP_1": a lowercase RFC 1123 subdomain`,
		"- name: a\n- name: a": `line 6: nodes[1].name: "a" is already listed in nodes[0]`,
		"- name: a\n  var: {}": "line 6: nodes[0].var: unknown field; did you mean vars?",
		"- name: a\n  vars:\n    a: 1\n    b: [c]":                             "line 8: nodes[0].vars.b: must be a string, got a list",
		"- name: a\n  vars:\n    a: 1\n    a: 2":                               "line 8: nodes[0].vars.a: ",
		"- name: a\n  vars:\n    name: b":                                      "line 7: nodes[0].vars[name]: is reserved",
		"- name: a\n  vars:\n    etcd.ip: b":                                   "line 7: nodes[0].vars[etcd.ip]: invalid key",
		"- {name: a, vars: {" + manyVars.String() + "}}":                       "line 5: nodes[0].vars: must have at most 100 keys, got 101",
		"- {name: a, vars: {a: " + strings.Repeat("x", maxValueBytes+1) + "}}": "line 5: nodes[0].vars[a]: must be at most 16384 bytes",
	} {
		_, err := Parse([]byte(header + "overlays: []\nnodes:\n" + nodes + "\n"))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%.80q: got %v, want only %q", nodes, err, want)
		}
	}
}
