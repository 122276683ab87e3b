package rehearsal

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/temppod"
)

// ignoresMisfits is the fault of a scheduler that neither binds nor rejects them.
const ignoresMisfits = "ignores misfits"

// listMisfits returns the Pods of a scripted API server. The fault names the plugins that its scheduler lacks.
func listMisfits(fault string) string {
	var items []string
	for _, m := range misfits {
		state := `"status": {"conditions": [{"type": "PodScheduled", "status": "False"}]}`
		if strings.Contains(fault, m.plugin) {
			state = `"spec": {"nodeName": "cp-1"}, "status": {"conditions": [{"type": "PodScheduled", "status": "True"}]}`
		} else if fault == ignoresMisfits {
			state = `"status": {}`
		}
		items = append(items, fmt.Sprintf(`{"metadata": {"labels": {%q: %q}}, %s}`, misfitLabel, m.plugin, state))
	}
	return `{"items": [` + strings.Join(items, ",") + `]}`
}

func TestRehearser_WarnsAboutPlacement(t *testing.T) {
	const taints, both = "TaintToleration", "TaintToleration NodeAffinity"
	for _, tt := range []struct {
		name string
		// faults starts with the new control plane, which the current one follows.
		faults       []string
		isFirst      bool
		want         string
		wantAttempts int
	}{
		{name: "a good scheduler needs no comparison", wantAttempts: 1},
		{name: "a scheduler without a result passes", faults: []string{ignoresMisfits}, wantAttempts: 1},
		{name: "only the new one binds", faults: []string{both}, want: "taints and node selectors", wantAttempts: 2},
		{name: "the current one binds too", faults: []string{both, both}, wantAttempts: 2},
		{name: "the new one binds more", faults: []string{both, taints}, want: "node selectors", wantAttempts: 2},
		{name: "the current one does not work", faults: []string{taints, CheckScheduling}, want: "taints", wantAttempts: 2},
		{name: "there is no current one", faults: []string{taints}, isFirst: true, want: "taints", wantAttempts: 1},
		{name: "the first attempt times out", faults: []string{CheckScheduling, "", taints}, want: "taints", wantAttempts: 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, c := newScriptedCluster(t, tt.faults...)
			change := c.newChange(c.parseClient("--v=1", "--v=2"))
			if tt.isFirst {
				change.Installed = change.Installed[:2]
			}
			result := runChecks(t, r, change)
			wantResult(t, result, temppod.Passed, "")
			if _, ignored, _ := strings.Cut(result.Warning.Problem, " ignores "); ignored != tt.want {
				t.Errorf("warning = %q, want one about %q", result.Warning, tt.want)
			}
			if c.ports != tt.wantAttempts {
				t.Errorf("%d control planes have started, want %d", c.ports, tt.wantAttempts)
			}
		})
	}
	t.Run("an unchanged scheduler is not tried", func(t *testing.T) {
		r, c := newScriptedCluster(t, both)
		runChecks(t, r, c.newChange(parse(t, apiServerYAML, "--v=2", "--v=3")))
		if slices.Contains(c.requests, "GET "+namespacePath+"/pods") {
			t.Errorf("requests = %q, want no list of Pods", c.requests)
		}
	})
}
