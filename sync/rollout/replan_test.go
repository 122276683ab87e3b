package rollout_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestRollout_ReplansABoundedNumberOfTimes(t *testing.T) {
	for edits, want := range map[int]lifecycle.Outcome{3: lifecycle.Confirmed, 100: lifecycle.Held} {
		t.Run(fmt.Sprintf("after %d edits during the checks, the outcome is %s", edits, want), func(t *testing.T) {
			m := newMachine(t)
			pulls := 0
			m.Images = func(context.Context, render.Manifests) error {
				if pulls++; pulls <= edits {
					m.write("other.yaml", pod("other", fmt.Sprintf("other:%d", pulls)))
				}
				return nil
			}
			if err := m.apply(revision("c1", "web=web:1"), want); want == lifecycle.Held {
				has(t, err, "another process keeps editing")
			}
			if pulls != 4 {
				t.Errorf("the change was planned %d times, want 4", pulls)
			}
		})
	}
}
