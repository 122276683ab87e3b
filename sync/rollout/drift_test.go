package rollout_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestRepairDrift_FollowsAManifestThatIsMovedBack(t *testing.T) {
	m, _ := withEtcd(t)
	const file = "kube-scheduler.yaml"
	original := m.read(file)
	if err := os.Remove(filepath.Join(m.dir, file)); err != nil {
		t.Fatal(err)
	}
	m.judge = func(ctx context.Context, want health.DesiredState) error {
		awaited := want.Running.Of(file)
		if awaited == nil || awaited.Stamp == original.Stamp {
			return nil
		}
		m.write(file, string(original.Data))
		err := want.OnUnhealthy(ctx)
		if err == nil {
			t.Error("the health check keeps waiting for a Pod that cannot appear")
		}
		return err
	}
	if outcome, err := m.Heal(t.Context()); outcome != lifecycle.Confirmed || m.read(file).Stamp != original.Stamp {
		t.Errorf("want the operator's file to be confirmed; got %s with %+v: %v", outcome, m.read(file).Stamp, err)
	}
}
