package rollout

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/state"
)

func TestFindExemptFiles_ExcusesOnlyPodsThatTheChangeDoesNotConcern(t *testing.T) {
	var set render.Manifests
	for _, name := range []string{"kube-apiserver", "kube-scheduler"} {
		m, err := render.Parse(name+".yaml", fmt.Appendf(nil, "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {containers: [{name: c, image: i, command: [%[1]s]}]}", name))
		if err != nil {
			t.Fatal(err)
		}
		set = append(set, m)
	}
	// None of these changes can be rolled back, and the API server was unhealthy before each.
	for name, test := range map[string]struct {
		change state.Transaction
		want   string
	}{
		"a commit of a kept edit excuses it and its client": {state.Transaction{Kind: state.KindUpdate, OriginalFrom: "old"}, "kube-apiserver.yaml kube-scheduler.yaml"},
		"a client that restarts must work":                  {state.Transaction{Kind: state.KindRestart, RestartFiles: []string{"kube-scheduler.yaml"}}, "kube-apiserver.yaml"},
		"an update that a rollback has kept must work": {
			change: state.Transaction{Kind: state.KindUpdate, OriginalFrom: "old", Inherited: state.Inherited{PinnedRevision: &state.Origin{}}},
		},
		"so must one that another tool has completed": {change: state.Transaction{Kind: state.KindUpdate}},
		"so must a fix": {change: state.Transaction{Kind: state.KindFix, OriginalFrom: "old"}},
	} {
		t.Run(name, func(t *testing.T) {
			test.change.Baseline = state.UnhealthyPods{"kube-apiserver.yaml": "it is not ready"}
			if got := findExemptFiles(&ledger.Change{Transaction: test.change, FromManifests: set, ToManifests: set}); strings.Join(got, " ") != test.want {
				t.Errorf("the exempt files are %q, want %q", got, test.want)
			}
		})
	}
}
