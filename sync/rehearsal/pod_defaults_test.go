package rehearsal

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/temppod"
)

// admitPod returns the Pod that a scripted API server admits. The fault names the admission plugins that it lacks.
func admitPod(fault string) string {
	var fields []string
	for plugin, field := range map[string]string{
		"ServiceAccount":           `"containers": [{"volumeMounts": [{"mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}]}]`,
		"Priority":                 `"priority": 0`,
		"DefaultTolerationSeconds": `"tolerations": [{"key": "node.kubernetes.io/not-ready"}]`,
	} {
		if !strings.Contains(fault, plugin) {
			fields = append(fields, field)
		}
	}
	if strings.Contains(fault, toleratesAll) {
		fields = append(fields, `"tolerations": [{"operator": "Exists"}]`)
	}
	return `{"spec": {` + strings.Join(fields, ",") + `}}`
}

// toleratesAll is the fault of an API server whose policy makes each Pod tolerate every taint.
const toleratesAll = "tolerates all"

func TestRehearser_ComparesTheDefaultsOfAdmittedPods(t *testing.T) {
	const lacks = "check new-pods failed: a new Pod lacks "
	for _, tt := range []struct {
		name string
		// faults starts with the new control plane, which the current one follows.
		faults       []string
		isOverridden bool

		verdict      temppod.Verdict
		message      string
		shortage     temppod.Shortage
		wantAttempts int
	}{
		{name: "a complete Pod needs no comparison", verdict: temppod.Passed, wantAttempts: 1},
		{
			name: "the token is lost", faults: []string{"ServiceAccount"},
			verdict: temppod.Failed, message: lacks + "its service account token (admission plugin ServiceAccount)", wantAttempts: 2,
		},
		{
			name: "the toleration is lost", faults: []string{"DefaultTolerationSeconds"},
			verdict: temppod.Failed, message: lacks + "its toleration", wantAttempts: 2,
		},
		{
			name: "a wider toleration replaces it", faults: []string{"DefaultTolerationSeconds " + toleratesAll},
			verdict: temppod.Passed, wantAttempts: 1,
		},
		{name: "the plugin is off already", faults: []string{"Priority", "Priority"}, verdict: temppod.Passed, wantAttempts: 2},
		{
			name: "a plugin that is off excuses no other", faults: []string{"ServiceAccount Priority", "ServiceAccount"},
			verdict: temppod.Failed, message: lacks + "its priority", wantAttempts: 2,
		},
		{
			name: "the first attempt times out", faults: []string{slowAdmission, "", "ServiceAccount"},
			verdict: temppod.Failed, message: lacks + "its service account token", wantAttempts: 4,
		},
		{
			name: "the current server is too slow", faults: []string{"ServiceAccount", slowAdmission},
			verdict: temppod.Inconclusive, message: "could not be repeated", shortage: temppod.LacksBaseline, wantAttempts: 2,
		},
		{
			name: "the current server denies the Pod", faults: []string{"ServiceAccount", deniedImage},
			verdict: temppod.Inconclusive, message: "could not be repeated", wantAttempts: 2,
		},
		{
			name: "the override lets it pass", faults: []string{"ServiceAccount"}, isOverridden: true,
			verdict: temppod.Passed, message: "skipped new-pods, because the fleet file overrides it", wantAttempts: 1,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, c := newScriptedCluster(t, tt.faults...)
			change := c.newChange(parse(t, apiServerYAML, "--v=2", "--v=3"))
			change.Installed = change.Installed[:2] // The check needs no scheduler.
			change.Resulting = change.Resulting[:2]
			if tt.isOverridden {
				change.OverriddenChecks = []string{CheckNewPods}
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
}
