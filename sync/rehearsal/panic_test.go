package rehearsal

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/temppod"
)

func TestRehearser_RefusesAClientThatPanics(t *testing.T) {
	const (
		start = "I0102 21:30:00.000000       1 serving.go:386] Generated self-signed cert in-memory\n"
		cause = "panic: leaseDuration must be greater than renewDeadline"
		trace = "\n\ngoroutine 271 [running]:\n"
		frame = "k8s.io/client-go/tools/leaderelection.RunOrDie(...)\n\tk8s.io/client-go/tools/leaderelection/leaderelection.go:230\n"
	)
	panics := kubelet.Exit{Code: 2, Log: start + cause + trace + strings.Repeat(frame, 10)}
	// The script shows an exit only in the control planes in which no Pod is scheduled.
	onlyNew := []string{CheckScheduling, "", CheckScheduling}
	for _, tt := range []struct {
		name    string
		exit    kubelet.Exit
		faults  []string
		verdict temppod.Verdict
	}{
		{name: "only the new manifest panics", exit: panics, faults: onlyNew, verdict: temppod.Failed},
		{name: "it panics once", exit: panics, faults: onlyNew[:1], verdict: temppod.Passed},
		{name: "the current manifest panics too", exit: panics, faults: []string{CheckScheduling, CheckScheduling}, verdict: temppod.Inconclusive},
		{name: "it is terminated", exit: kubelet.Exit{Code: 2, Log: start}, faults: onlyNew, verdict: temppod.Inconclusive},
		{name: "another code follows the word", exit: kubelet.Exit{Code: 3, Log: panics.Log}, faults: onlyNew, verdict: temppod.Inconclusive},
		{
			name: "the node causes the panic", exit: kubelet.Exit{Code: 2, Log: "panic: too many open files" + trace + strings.Repeat(frame, 10)},
			faults: onlyNew, verdict: temppod.Inconclusive,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r, c := newScriptedCluster(t, tt.faults...)
			c.exits = map[string]kubelet.Exit{controlplane.Scheduler: tt.exit}
			result := runChecks(t, r, c.newChange(c.parseClient()))
			if result.Verdict != tt.verdict || (tt.verdict == temppod.Failed && result.Output != cause) {
				t.Errorf("result = %+v, want %s, and the panic as the output of a failure", result, tt.verdict)
			}
		})
	}
	t.Run("the panic of an API server is not repeated, so it refuses nothing", func(t *testing.T) {
		r, c := newScriptedCluster(t)
		c.exits = map[string]kubelet.Exit{controlplane.APIServer: panics}
		wantResult(t, runChecks(t, r, c.newChange(parse(t, apiServerYAML))), temppod.Inconclusive, "exited with code 2")
	})
}
