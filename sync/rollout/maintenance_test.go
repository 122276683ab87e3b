package rollout_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollout_WaitsForTheKubeletAfterAMaintenance(t *testing.T) {
	for name, kubeletErr := range map[string]error{"initializing": health.ErrKubeletInitializing, "not started": errors.New("connection refused")} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // apply checks the outcome.
			m.answers = func(context.Context) error { return kubeletErr }
			next := revision("c2", "etcd=etcd:2")
			next.ContentID = "3f2a9c1d0b7e"
			refusal := m.apply(next, lifecycle.Refused)

			if err := state.UpdateHolds(m.Store.Dir(), func(h *state.Holds) { h.Maintenance = &state.Maintenance{Reason: "reboot"} }); err != nil {
				t.Fatal(err)
			}
			_, advice, _ := strings.Cut(refusal.Error(), "\n")
			if err := m.apply(next, lifecycle.Held); !strings.HasSuffix(err.Error(), advice) || strings.Contains(err.Error(), "refused, nothing") {
				t.Errorf("got %q, want a wait with the advice %q", err, advice)
			}

			m.answers = func(context.Context) error { return nil }
			m.apply(next, lifecycle.Confirmed) //nolint:errcheck // apply checks the outcome.
		})
	}
}
