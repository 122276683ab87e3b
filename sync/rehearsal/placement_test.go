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

func TestRehearser_ComparesPlacement(t *testing.T) {
	const taints, both = "TaintToleration", "TaintToleration NodeAffinity"
	const ignores = "check placement failed: the scheduler ignores "
	for _, tt := range []struct {
		name string
		// faults starts with the new control plane, which the current one follows.
		faults   []string
		isFirst  bool
		override string

		verdict      temppod.Verdict
		message      string
		shortage     temppod.Shortage
		wantAttempts int
	}{
		{name: "a good scheduler needs no comparison", verdict: temppod.Passed, wantAttempts: 1},
		{
			name: "only the new one binds", faults: []string{both}, verdict: temppod.Failed, wantAttempts: 2,
			message: ignores + "taints (plugin TaintToleration) and node selectors (plugin NodeAffinity); ",
		},
		{name: "the current one binds too", faults: []string{both, both}, verdict: temppod.Passed, wantAttempts: 2},
		{
			name: "the new one binds more", faults: []string{both, taints},
			verdict: temppod.Failed, message: ignores + "node selectors (plugin NodeAffinity); ", wantAttempts: 2,
		},
		{
			name: "the first attempt times out", faults: []string{CheckScheduling, "", taints},
			verdict: temppod.Failed, message: ignores + "taints", wantAttempts: 4,
		},
		{
			name: "a new one without a result has not passed", faults: []string{ignoresMisfits},
			verdict: temppod.Inconclusive, message: "no verdict on placement", shortage: temppod.LacksTime, wantAttempts: 1,
		},
		{
			name: "the current one has no result", faults: []string{taints, ignoresMisfits},
			verdict: temppod.Inconclusive, message: "could not be repeated", shortage: temppod.LacksBaseline, wantAttempts: 2,
		},
		{
			name: "the current one binds nothing in time", faults: []string{taints, CheckScheduling},
			verdict: temppod.Inconclusive, message: "could not be repeated", shortage: temppod.LacksBaseline, wantAttempts: 2,
		},
		{
			name: "there is no current one", faults: []string{taints}, isFirst: true,
			verdict: temppod.Inconclusive, message: "this node runs no kube-scheduler", wantAttempts: 2,
		},
		{
			name: "the override lets it pass", faults: []string{both}, override: CheckPlacement,
			verdict: temppod.Passed, message: "skipped placement, because the fleet file overrides it", wantAttempts: 1,
		},
		{
			name: "the override keeps the check of scheduling", faults: []string{CheckScheduling, "", CheckScheduling},
			override: CheckPlacement, verdict: temppod.Failed, message: "check scheduling failed", wantAttempts: 3,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, c := newScriptedCluster(t, tt.faults...)
			change := c.newChange(c.parseClient("--v=1", "--v=2"))
			change.OverriddenChecks = []string{tt.override}
			if tt.isFirst {
				change.Installed = change.Installed[:2]
			}
			result := runChecks(t, r, change)
			wantResult(t, result, tt.verdict, tt.message)
			if result.Shortage != tt.shortage {
				t.Errorf("shortage = %b, want %b", result.Shortage, tt.shortage)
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
	t.Run("a scheduler that has bound no Pod gets no misfits", func(t *testing.T) {
		r, c := newScriptedCluster(t, CheckScheduling, CheckScheduling)
		runChecks(t, r, c.newChange(c.parseClient("--v=1", "--v=2")))
		if slices.Contains(c.requests, "GET "+namespacePath+"/pods") {
			t.Errorf("requests = %q, want no list of Pods", c.requests)
		}
	})
	t.Run("without the check of scheduling, nothing is claimed about the placement", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		change := c.newChange(c.parseClient("--v=1", "--v=2"))
		change.OverriddenChecks = []string{CheckScheduling}
		wantCheck(t, runChecks(t, r, change), CheckPlacement, "", "")
	})
	t.Run("another failure saves the comparison", func(t *testing.T) {
		r, c := newScriptedCluster(t, CheckNewTokens, "")
		result := runChecks(t, r, c.newChange(c.parseClient("--v=1", "--v=2"), parse(t, apiServerYAML)))
		wantCheck(t, result, CheckPlacement, "", "")
	})
}

func TestCheckNames_AllowsAnOverrideOfEachComparison(t *testing.T) {
	for _, name := range []string{CheckPlacement, CheckSigners, CheckExtenders} {
		if !slices.Contains(CheckNames(), name) {
			t.Errorf("CheckNames() lacks %s, so its printed override would have no effect", name)
		}
	}
}
