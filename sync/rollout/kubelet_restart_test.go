package rollout_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// A power cut in the middle of a bad API server: the kubelet comes up with it, and would never end it.
func TestAKubeletThatEndsNoPodIsRestartedOnceAllIsPutBack(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "kube-apiserver=api:1"), lifecycle.Confirmed)
	found := filepath.Join(t.TempDir(), "manifests") // by a kubelet that is restarted
	m.RestartKubeletCommand = []string{"cp", "-r", m.dir, found}
	m.rebuild()
	m.judge = func(_ context.Context, want health.DesiredState) error {
		m.answers = func(context.Context) error { return health.ErrKubeletInitializing } // the power came back
		if image(m.read("kube-apiserver.yaml")) == "api:bad" {
			return &health.UnhealthyError{Reason: "it crashes"}
		}
		if _, err := os.Stat(found); err != nil {
			return &health.UnhealthyError{Reason: "an earlier content still runs"}
		}
		return nil
	}
	bad := revision("c2", "etcd=etcd:2", "kube-apiserver=api:bad")
	m.apply(bad, lifecycle.RolledBack)
	m.dir = found // a second copy would lie inside of the first one
	if got, want := m.files(), "etcd.yaml=etcd:1 kube-apiserver.yaml=api:1"; got != want {
		t.Errorf("restarted when the folder had %q, want once with %q", got, want)
	}
	if m.Store.State().Rejection(bad.Digest) == nil {
		t.Error("not blocked")
	}
}

func TestAKubeletIsRestartedOnceAChange(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	restarts := filepath.Join(t.TempDir(), "restarts")
	m.RestartKubeletCommand = []string{"sh", "-c", "echo once >> " + restarts + "; exit 1"}
	m.rebuild()
	m.judge = func(context.Context, health.DesiredState) error {
		m.answers = func(context.Context) error { return health.ErrKubeletInitializing }
		return &health.UnhealthyError{Reason: "it crashes"}
	}
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Degraded)
	for range 3 {
		m.stop()
		m.start()
		m.RestartKubeletCommand = []string{"sh", "-c", "echo again >> " + restarts}
		m.rebuild()
		if outcome, _ := m.Resume(t.Context()); outcome != lifecycle.Degraded {
			t.Fatal(outcome)
		}
	}
	if told, err := os.ReadFile(restarts); string(told) != "once\n" {
		t.Errorf("restarted %q, %v", told, err)
	}
}

// The agent is stopped while it puts the manifests back. The next one has to restart the kubelet: nothing else ends the bad API server.
func TestAnAgentThatIsStoppedLeavesTheKubeletToTheNextOne(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "kube-apiserver=api:1"), lifecycle.Confirmed)
	restarted := filepath.Join(t.TempDir(), "restarted")
	m.RestartKubeletCommand = []string{"touch", restarted}
	m.rebuild()
	ctx, stop := context.WithCancel(t.Context())
	m.judge = func(context.Context, health.DesiredState) error {
		m.answers = func(context.Context) error { return health.ErrKubeletInitializing }
		m.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
			stop()
			return false, write()
		}
		return &health.UnhealthyError{Reason: "it crashes"}
	}
	if outcome, err := m.Apply(ctx, revision("c2", "kube-apiserver=api:bad")); outcome != lifecycle.Interrupted {
		t.Fatal(outcome, err)
	}
	m.stop()
	m.start()
	m.RestartKubeletCommand = []string{"touch", restarted}
	m.rebuild()
	m.Resume(t.Context()) //nolint:errcheck // whether the kubelet is restarted is the question
	if _, err := os.Stat(restarted); err != nil {
		t.Error(err)
	}
}

// A machine that boots: all manifests are back before the kubelet is there to read them.
func TestWhileTheKubeletIsDownAllIsPutBackAtOnce(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "kube-apiserver=api:1"), lifecycle.Confirmed)
	back, looks := false, 0
	m.judge = func(context.Context, health.DesiredState) error {
		if image(m.read("kube-apiserver.yaml")) == "api:bad" {
			back = true
			m.answers = func(context.Context) error { return errors.New("the kubelet does not answer") }
			return &health.UnhealthyError{Reason: "it crashes"}
		}
		if !back {
			return nil
		}
		if looks++; m.files() != "etcd.yaml=etcd:1 kube-apiserver.yaml=api:1" {
			t.Errorf("looked when the folder had %s", m.files())
		}
		return nil
	}
	m.apply(revision("c2", "etcd=etcd:2", "kube-apiserver=api:bad"), lifecycle.RolledBack)
	if looks != 1 {
		t.Errorf("%d looks on the way back, want one of the whole", looks)
	}
}
