package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func (s renewalSite) requestRestart() {
	_, err := control.Node{Dir: s.state()}.Restart("", "", false)
	s.must(err)
}

func TestAgent_EndsARestartRequestAfterAnHour(t *testing.T) {
	const warning = "restart of all Pods has expired"
	// holdFor makes a request wait while an agent runs that does not poll Git.
	holdFor := func(s renewalSite, duration time.Duration) {
		s.requestRestart()
		s.must(state.UpdateHolds(s.state(), func(h *state.Holds) { h.Pods = map[string]state.Hold{"kube-system/kube-apiserver": {}} }))
		s.forAgent.DirWatcher = neverChanges
		daemon := s.newProcess()
		stop := wait.Go(s.t.Context(), func(ctx context.Context) {
			daemon.Run(ctx, agent.PollSchedule{Schedule: cron.Every(1000 * time.Hour)}, nil)
		})
		time.Sleep(duration)
		stop()
		s.must(state.UpdateHolds(s.state(), func(h *state.Holds) { h.Pods = nil }))
		s.Agent = s.newProcess()
	}
	runRenewal(t, "the obstacle ends in time, outside any window", func(s renewalSite) {
		s.fleet("")
		s.push("unused")
		holdFor(s, 58*time.Minute)
		s.sync(lifecycle.Confirmed)
		s.wantRestart(true)
		s.wantWarning(warning, false)
	})
	runRenewal(t, "the obstacle ends too late, and the request is repeated", func(s renewalSite) {
		holdFor(s, 62*time.Minute)
		s.wantWarning(warning, true)
		time.Sleep(72 * time.Hour)
		s.sync(lifecycle.Unchanged)
		s.wantRestart(false)
		s.wantWarning("the restart is waiting because it changes Pod", true)
		if pending := s.Status().LastSync.Restart; pending != nil {
			s.t.Errorf("the status still shows %+v", pending)
		}
		s.requestRestart()
		s.sync(lifecycle.Confirmed)
		s.wantWarning(warning, false)
	})
	runRenewal(t, "the agent was stopped, and the request is dismissed", func(s renewalSite) {
		s.requestRestart()
		time.Sleep(72 * time.Hour)
		s.sync(lifecycle.Unchanged)
		s.wantWarning(warning, true)
		if result, err := (control.Node{Dir: s.state()}).CancelRestart(); err != nil || !strings.HasPrefix(result.Message, "dismissed") {
			s.t.Errorf("CancelRestart() = %q, %v", result.Message, err)
		}
		s.sync(lifecycle.Unchanged)
		s.wantRestart(false)
		s.wantWarning(warning, false)
	})
	runRenewal(t, "a request that cannot be ended keeps no renewal waiting", func(s renewalSite) {
		s.requestRestart()
		s.must(os.MkdirAll(filepath.Join(s.state(), "restart-expired.json", "obstacle"), 0o700))
		time.Sleep(time.Hour)
		s.sync(lifecycle.Unchanged)
		s.wantRestart(false)
		s.renew()
		s.sync(lifecycle.Confirmed)
	})
}
