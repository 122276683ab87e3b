package agent_test

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestAgent_WarnsAboutRenewalProblems(t *testing.T) {
	s := newSite(t)
	s.RenewalDir = t.TempDir()
	s.rebuild()
	s.push("etcd:3.6.8")
	s.sync(lifecycle.Confirmed)
	syncWith := func(problems ...certificates.RenewalProblem) []state.Warning {
		if err := certificates.RenewalProblems(problems).Save(s.RenewalDir); err != nil {
			t.Fatal(err)
		}
		s.sync(lifecycle.Unchanged)
		return s.Store.LastSync().Warnings
	}
	got := syncWith(certificates.NewRenewalProblem("", certificates.RenewalFailed, "the disk is full"))
	if len(got) != 1 || got[0].Kind != state.WarningCertificates || !strings.Contains(got[0].Message, "the disk is full") {
		t.Errorf("got the warnings %v", got)
	}
	if got := syncWith(); len(got) != 0 {
		t.Errorf("after a successful renewal, got the warnings %v", got)
	}
}

// The agent polls Git only at its start, so the periodic tasks must find the warning and its end.
func TestAgent_PublishesAnExpiringCertificateBetweenPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "kubelet.crt")
		writeCertificate(t, file)
		time.Sleep(335*24*time.Hour + 12*time.Hour)

		s := newSite(t)
		s.OtherCertificates = []certificates.ExtraFile{{UsedBy: "kubelet", File: file}}
		s.forAgent.Node, s.forAgent.DirWatcher = &observedNode{}, neverChanges
		fleet := s.others()
		var published [][]state.Warning
		s.Publish = func(current status.Node, synced bool) {
			if synced {
				published = append(published, current.LastSync.Warnings)
			}
		}
		s.push("etcd:3.6.8")
		stop := wait.Go(t.Context(), func(ctx context.Context) { s.Run(ctx, agent.PollSchedule{Schedule: cron.Every(1000 * time.Hour)}, nil) })
		time.Sleep(14 * time.Hour)
		writeCertificate(t, file)
		time.Sleep(time.Hour)
		stop()

		if len(published) != 3 || len(published[0]) != 0 || len(published[1]) != 1 || len(published[2]) != 0 {
			t.Fatalf("the syncs have the warnings %v, want none, one and none", published)
		}
		if warning := published[1][0]; warning.Kind != state.WarningCertificates || !strings.Contains(warning.Summary(), file) {
			t.Errorf("warning = %v, want one about %s", warning, file)
		}
		if !slices.ContainsFunc(fleet.told, func(node status.Node) bool { return len(node.LastSync.Warnings) == 1 }) {
			t.Error("the fleet has not received the warning")
		}
	})
}

func TestAgent_AdvisesOnAnInvalidKubeletCertificate(t *testing.T) {
	for advice, years := range map[string]int{"timedatectl": 1, certificates.ExpiredKubeletAdvice: -2} {
		file := filepath.Join(t.TempDir(), "kubelet-client-current.pem")
		writeCertificateFor(t, file, time.Now().AddDate(years, 0, 0), time.Now().AddDate(years+1, 0, 0))
		s := newSite(t)
		s.OtherCertificates = []certificates.ExtraFile{{UsedBy: "kubelet", File: file}}
		s.forAgent.Node = &observedNode{}
		s.rebuild()
		s.push("etcd:3.6.8")
		s.sync(lifecycle.Confirmed)
		if message := s.wantWarning(state.WarningCertificates, true); !strings.Contains(message, advice) {
			t.Errorf("the warning is %q, want %q in it", message, advice)
		}
	}
}
