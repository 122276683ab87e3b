package fleetview

import (
	"testing"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/guard"
)

func TestReport_Kubernetes(t *testing.T) {
	old := &guard.Kubernetes{Version: "1.36.3", Upgrade: guard.UpgradeFinal}
	emulating := &guard.Kubernetes{Version: "1.37.2", EmulatedVersion: "1.36", Upgrade: guard.UpgradeReversible}
	final := &guard.Kubernetes{Version: "1.37.2", Upgrade: guard.UpgradeFinal}
	for name, tt := range map[string]struct {
		nodes [3]*guard.Kubernetes
		want  *guard.Kubernetes
	}{
		"no node publishes a version":                 {},
		"the first upgraded node makes it reversible": {[3]*guard.Kubernetes{old, emulating, nil}, emulating},
		"the first finalized node makes it final":     {[3]*guard.Kubernetes{emulating, final, emulating}, final},
	} {
		t.Run(name, func(t *testing.T) {
			report := NewReport(three(func(f *fleet.Fleet) {
				for i := range f.Members {
					f.Members[i].Kubernetes = tt.nodes[i]
				}
			}))
			if report.Kubernetes != tt.want {
				t.Errorf("got %v, want %v", report.Kubernetes, tt.want)
			}
		})
	}
}
