package fleet

import (
	"testing"

	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestRegression_LeadsToTheCommitsThatChangedThePods(t *testing.T) {
	const applied = "aaaaaaaaaaaaaaaaaaaa"
	for name, test := range map[string]struct {
		causes state.Causes
		want   string
	}{
		"the applied commit is the cause": {state.Causes{}, "`git revert aaaaaaaaaaaa`"},
		"it has only edited the README": {state.Causes{Commits: []state.Cause{{Commit: "bbbbbbbbbbbbbbbb"}, {Commit: "cc"}}},
			"`git revert bbbbbbbbbbbb cc`"},
		"the causes are unknown": {state.Causes{Base: "dd", Head: applied, IsIncomplete: true},
			"`git revert` with the culprit from `git log dd..aaaaaaaaaaaa`"},
		"a node publishes a command": {state.Causes{Commits: []state.Cause{{Commit: "b; reboot"}}}, "`git revert aaaaaaaaaaaa`"},
	} {
		t.Run(name, func(t *testing.T) {
			node := status.Node{Confirmed: &state.Origin{Commit: applied}, Regression: &state.Regression{Commit: applied, Causes: test.causes}}
			var member Member
			member.parsePodHealth(map[string]string{AnnotationHealth: toJSON(podHealth{Regression: newRegression(node, true)})})
			if got := member.Regression.Culprits.FormatRevert(member.Regression.Origin); got != test.want {
				t.Errorf("advice = %s, want %s", got, test.want)
			}
		})
	}
}
