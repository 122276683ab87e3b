package rollout_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect/window"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// opensIn is a revision with a window of an hour that opens in so many hours; 0: it is open.
func opensIn(t *testing.T, hours int, r state.Revision) state.Revision {
	t.Helper()
	at := time.Now().UTC().Add(time.Duration(hours) * time.Hour)
	if hours == 0 {
		at = at.Add(-10 * time.Minute)
	}
	var err error
	r.Windows, err = window.New(window.Window{Schedule: fmt.Sprintf("%d %d * * *", at.Minute(), at.Hour()), Duration: "1h"})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestARevisionWaitsForItsWindow(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	next := revision("c2", "etcd=etcd:2")
	err := m.apply(opensIn(t, 5, next), lifecycle.Held)
	has(t, err, "is waiting for a maintenance window", next.Short(), "UTC")
	if again := m.apply(opensIn(t, 5, next), lifecycle.Held); again.Error() != err.Error() {
		t.Errorf("it is told anew each time: %v", again)
	}
	if m.files() != "etcd.yaml=etcd:1" {
		t.Error(m.files())
	}
	m.apply(opensIn(t, 0, next), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
}

func TestWhatMendsANodeDoesNotWaitForAWindow(t *testing.T) {
	t.Run("a node that runs nothing", func(t *testing.T) {
		newMachine(t).apply(opensIn(t, 5, revision("c1", "etcd=etcd:1")), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	})
	t.Run("a change by hand", func(t *testing.T) {
		m := newMachine(t)
		first := opensIn(t, 5, revision("c1", "etcd=etcd:1"))
		m.apply(first, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
		m.write("etcd.yaml", pod("etcd", "edited:1"))
		m.apply(first, lifecycle.Confirmed) //nolint:errcheck // the outcome tells
		if m.files() != "etcd.yaml=etcd:1" {
			t.Error(m.files())
		}
	})
	t.Run("a fix of a node that is degraded", func(t *testing.T) {
		m := newMachine(t)
		m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
		m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "no disk"} }
		m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Degraded) //nolint:errcheck // the outcome tells
		m.judge = func(context.Context, health.DesiredState) error { return nil }
		m.apply(opensIn(t, 5, revision("c3", "etcd=etcd:3")), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	})
	t.Run("but manifests that were found are no bootstrap", func(t *testing.T) {
		m := newMachine(t)
		m.write("etcd.yaml", pod("etcd", "found:1"))
		m.apply(opensIn(t, 5, revision("c1", "etcd=etcd:1")), lifecycle.Held) //nolint:errcheck // the outcome tells
	})
}

func TestAWayBackDoesNotWaitForAWindow(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed) //nolint:errcheck // the outcome tells
	m.judge = unhealthyWith("etcd:2")
	m.apply(opensIn(t, 0, revision("c2", "etcd=etcd:2")), lifecycle.RolledBack) //nolint:errcheck // the outcome tells
}
