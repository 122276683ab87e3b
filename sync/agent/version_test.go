package agent_test

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/upgraderepair"
)

// An operator upgrades a node by hand, reads what perch says of it, and has it put back.
func TestAnUpgradeOnTheNodeIsReportedAndLeftUntilSomebodyHasItPutBack(t *testing.T) {
	s := newSite(t)
	s.push("etcd:3.6.16")
	s.sync(lifecycle.Confirmed)
	s.running(t, "@every 1h")
	s.soon("the first sync is over", func() bool { return s.lastSync().Outcome == "Unchanged" })
	s.edit("etcd.yaml", strings.Replace(s.file("etcd.yaml"), "etcd:3.6.16", "etcd:3.6.17", 1))
	s.soon("it is reported", func() bool { return len(s.lastSync().Drift) == 1 })
	if log := s.log.String(); !strings.Contains(log, "has version 3.6.17 instead of version 3.6.16") || !strings.Contains(log, upgraderepair.Advice[:40]) {
		t.Errorf("the log has\n%s", log)
	}
	if file := s.file("etcd.yaml"); !strings.Contains(file, "etcd:3.6.17") {
		t.Errorf("in place is\n%s", file)
	}
}

func TestWhatIsPutBackIsNoDriftAnyMore(t *testing.T) {
	s := newSite(t)
	s.ReportDrift = true
	s.rebuild()
	s.push("etcd:3.6.16")
	s.sync(lifecycle.Confirmed)
	s.edit("etcd.yaml", strings.Replace(s.file("etcd.yaml"), "etcd:3.6.16", "etcd:3.6.17", 1))
	s.sync(lifecycle.Unchanged)
	if log := s.sync(lifecycle.Unchanged); log != "" || len(s.lastSync().Drift) != 1 {
		t.Errorf("said again: %s; status has %v", log, s.lastSync().Drift)
	}
	s.Requests.ForceDriftRepair()
	s.sync(lifecycle.Confirmed)
	if drift := s.lastSync().Drift; len(drift) != 0 || !strings.Contains(s.file("etcd.yaml"), "etcd:3.6.16") {
		t.Errorf("status has %v, in place is\n%s", drift, s.file("etcd.yaml"))
	}
	s.edit("etcd.yaml", strings.Replace(s.file("etcd.yaml"), "etcd:3.6.16", "etcd:3.6.17", 1))
	s.sync(lifecycle.Unchanged) // it was for that once
}
