package agent_test

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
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
