package rollout_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// An early Pod that is put back may need a later one to get healthy: the result is about all of them.
func TestTheHealthCheckOfTheWayBackIsAboutTheWholeSet(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "web=web:1"), lifecycle.Confirmed)
	m.judge = func(_ context.Context, want health.DesiredState) error {
		if image(m.read("web.yaml")) == "web:bad" { // it takes etcd's disk
			return &health.UnhealthyError{Reason: "etcd is slow"}
		}
		return nil
	}
	next := revision("c2", "etcd=etcd:2", "web=web:bad")
	m.apply(next, lifecycle.RolledBack)
	if stored := m.Store.State(); stored.Rejection(next.Digest) == nil || m.files() != "etcd.yaml=etcd:1 web.yaml=web:1" {
		t.Errorf("state %+v, files %s", stored, m.files())
	}
}

func TestWhatIsRolledBackWithoutBlameBacksOffLongerEachTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
		m.judge = func(_ context.Context, want health.DesiredState) error {
			if image(want.Running[0]) == "etcd:2" {
				return errors.New("the kubelet does not answer")
			}
			return nil
		}
		next := revision("c2", "etcd=etcd:2")
		for _, wait := range []time.Duration{10 * time.Minute, 20 * time.Minute, 40 * time.Minute} {
			m.apply(next, lifecycle.RolledBack)
			time.Sleep(wait - time.Minute)
			m.apply(next, lifecycle.Refused)
			time.Sleep(2 * time.Minute)
		}
		m.judge = unhealthyWith("none")
		m.apply(next, lifecycle.Confirmed)
		if stored := m.Store.State(); len(stored.Rejected)+len(stored.Deferred) != 0 {
			t.Errorf("state %+v", stored)
		}
	})
}

// What filled the disk may be the bad revision: the way back must not wait for room in the state folder.
func TestAStateThatCannotBeWrittenDoesNotKeepTheBadRevisionInPlace(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	file := filepath.Join(m.state, "state.json")
	kept := filepath.Join(t.TempDir(), "state.json")
	m.judge = func(_ context.Context, want health.DesiredState) error {
		if image(want.Running[0]) != "etcd:bad" {
			return nil
		}
		if err := os.Rename(file, kept); err != nil { // from now on no rename to state.json works
			t.Fatal(err)
		}
		if err := os.MkdirAll(filepath.Join(file, "x"), 0o700); err != nil {
			t.Fatal(err)
		}
		return &health.UnhealthyError{Reason: "it fills the disk"}
	}
	next := revision("c2", "etcd=etcd:bad")
	outcome, err := m.Apply(t.Context(), next)
	if outcome != lifecycle.Interrupted || m.files() != "etcd.yaml=etcd:1" {
		t.Fatalf("%s, %v; the folder has %s", outcome, err, m.files())
	}
	if err := os.RemoveAll(file); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(kept, file); err != nil {
		t.Fatal(err)
	}
	m.judge = unhealthyWith("none")
	if outcome, _ := m.Resume(t.Context()); outcome != lifecycle.RolledBack { // the same process knows what it did
		t.Errorf("outcome %s", outcome)
	}
	m.apply(next, lifecycle.Refused)
}

func TestAFileThatVanishesDuringAChangeIsNoSuccess(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	m.judge = func(_ context.Context, want health.DesiredState) error {
		if image(want.Running[0]) == "etcd:2" {
			return os.Remove(filepath.Join(m.dir, "etcd.yaml"))
		}
		return nil
	}
	err := m.apply(revision("c2", "etcd=etcd:2"), lifecycle.RolledBack)
	if !strings.Contains(err.Error(), "another process removed or edited etcd.yaml") || m.files() != "etcd.yaml=etcd:1" {
		t.Errorf("%v; the folder has %s", err, m.files())
	}
	if rejected := m.Store.State().Rejected; len(rejected) != 0 {
		t.Errorf("blocked for it: %+v", rejected)
	}
}

// A node does not get healthy whose etcd somebody has removed, whatever revision it is changing to.
func TestWhatSomebodyElseRemovesDuringAChangeIsNotHeldAgainstTheRevision(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "web=web:1"), lifecycle.Confirmed)
	next := revision("c2", "etcd=etcd:1", "web=web:2")
	var remove sync.Once
	m.judge = func(context.Context, health.DesiredState) error {
		if image(m.read("web.yaml")) != "web:2" {
			return nil
		}
		remove.Do(func() { os.Remove(filepath.Join(m.dir, "etcd.yaml")) }) //nolint:errcheck // the files are looked at below
		return &health.UnhealthyError{Reason: "etcd does not answer"}
	}
	m.apply(next, lifecycle.RolledBack)
	if stored := m.Store.State(); stored.Rejection(next.Digest) != nil || !stored.Deferred.Has(next.Digest) || m.files() != "etcd.yaml=etcd:1 web.yaml=web:1" {
		t.Errorf("state %+v, files %s", stored, m.files())
	}
}

// Somebody would be told that a revision was refused each time that the agent is restarted while it pulls.
func TestAPullThatIsStoppedRefusesNothing(t *testing.T) {
	m := newMachine(t)
	ctx, stop := context.WithCancel(t.Context())
	m.Images = func(ctx context.Context, _ render.Manifests) error { stop(); return ctx.Err() }
	if outcome, err := m.Apply(ctx, revision("c1", "etcd=etcd:1")); outcome != lifecycle.Failed || !errors.Is(err, context.Canceled) {
		t.Errorf("outcome %s: %v", outcome, err)
	}
}

func TestNoTwoWritesHaveTheSameAttempt(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	m.judge = func(context.Context, health.DesiredState) error { return errors.New("unhealthy") }
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Degraded)
	seen := map[int]bool{m.read("etcd.yaml").Stamp.Attempt: true}
	for range 3 {
		m.write("etcd.yaml", pod("etcd", "edited")) // by somebody who tries to help
		m.Resume(t.Context())                       //nolint:errcheck // it stays degraded
		if attempt := m.read("etcd.yaml").Stamp.Attempt; seen[attempt] || image(m.read("etcd.yaml")) != "etcd:1" {
			t.Errorf("attempt %d again, or not put back", attempt)
		}
		seen[m.read("etcd.yaml").Stamp.Attempt] = true
	}
}

func TestARepairThatDoesNotHelpIsNotCalledRolledBack(t *testing.T) {
	m := newMachine(t)
	next := revision("c1", "etcd=etcd:1")
	m.apply(next, lifecycle.Confirmed)
	m.write("etcd.yaml", pod("etcd", "edited"))
	m.judge = func(context.Context, health.DesiredState) error { return &health.UnhealthyError{Reason: "unhealthy"} }
	m.apply(next, lifecycle.Degraded)
	m.judge = unhealthyWith("none")
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed || err != nil {
		t.Errorf("%s, %v", outcome, err)
	}
}

func TestAnEditIsPutRightAlsoWhileGitNamesABlockedRevision(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	m.judge = unhealthyWith("etcd:bad")
	bad := revision("c2", "etcd=etcd:bad")
	m.apply(bad, lifecycle.RolledBack)
	if err := os.Remove(filepath.Join(m.dir, "etcd.yaml")); err != nil {
		t.Fatal(err)
	}
	m.apply(bad, lifecycle.Confirmed) // the confirmed revision, that is
	if m.files() != "etcd.yaml=etcd:1" || m.Store.State().Confirmed.Commit != "c1" {
		t.Errorf("the folder has %q, confirmed is %s", m.files(), m.Store.State().Confirmed.Commit)
	}
	m.apply(bad, lifecycle.Refused)
}

func TestAChangeWhoseRevisionTheDiskLostIsMendedOrReplaced(t *testing.T) {
	for name, commit := range map[string]string{"the same commit comes again": "etcd:bad", "a fix comes": "etcd:3"} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
			bad := revision("c2", "etcd=etcd:bad")
			ctx, cancel := context.WithCancel(t.Context())
			m.judge = func(context.Context, health.DesiredState) error { cancel(); return context.Cause(ctx) }
			m.Apply(ctx, bad) //nolint:errcheck // it is stopped
			m.stop()
			if err := os.RemoveAll(filepath.Join(m.state, "revisions", bad.Digest)); err != nil {
				t.Fatal(err)
			}
			m.start()
			m.judge = unhealthyWith("etcd:bad")
			if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Degraded || !strings.Contains(err.Error(), "push it again") {
				t.Fatalf("%s, %v", outcome, err)
			}
			want := lifecycle.Confirmed
			if commit == "etcd:bad" {
				want = lifecycle.RolledBack
			}
			m.apply(revision("c3", "etcd="+commit), want)
		})
	}
}

func TestAfterTheStateWasLostNoAttemptIsHandedOutAgain(t *testing.T) {
	m := newMachine(t)
	for _, image := range []string{"etcd:1", "etcd:2", "etcd:3"} {
		m.apply(revision(image, "etcd="+image), lifecycle.Confirmed)
	}
	before := m.read("etcd.yaml").Stamp.Attempt
	m.stop()
	if err := os.Remove(filepath.Join(m.state, "state.json")); err != nil {
		t.Fatal(err)
	}
	m.start()
	m.apply(revision("c4", "etcd=etcd:4"), lifecycle.Confirmed)
	if after := m.read("etcd.yaml").Stamp.Attempt; after <= before {
		t.Errorf("attempt %d after %d", after, before)
	}
}

func TestTheConfirmedRevisionIsNeverBlocked(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", "etcd:1"))
	good := revision("c0", "haproxy=haproxy:1")
	m.apply(good, lifecycle.Confirmed)
	m.judge = func(context.Context, health.DesiredState) error {
		return &health.UnhealthyError{Reason: "the disk is slow"}
	}
	m.apply(revision("c1", "haproxy=haproxy:1", "etcd=etcd:2"), lifecycle.Degraded)
	slow := true
	m.judge = func(context.Context, health.DesiredState) error {
		if slow {
			slow = false
			return &health.UnhealthyError{Reason: "the disk is slow once more"}
		}
		return nil
	}
	m.Apply(t.Context(), good) //nolint:errcheck // whatever it comes to
	if m.Store.State().Rejection(good.Digest) != nil {
		t.Error("the confirmed revision is blocked")
	}
}

// A Pod whose removal frees a port for one of the first waves must not make the later waves count before their time.
func TestARemovalThatFreesAPortBelongsToTheWaveOfWhoTakesIt(t *testing.T) {
	m := newMachine(t)
	port := func(name string) string {
		return strings.Replace(pod(name, name+":1"), "    image:", "    ports: [{hostPort: 6443, containerPort: 6443}]\n    image:", 1)
	}
	set := func(commit string, names ...string) state.Revision {
		r := revision(commit, "kube-scheduler=s:1")
		for _, name := range names {
			manifest, err := render.Parse(name+".yaml", []byte(port(name)))
			if err != nil {
				t.Fatal(err)
			}
			r.Manifests = append(r.Manifests, manifest)
		}
		r.Manifests.Sort()
		r.Digest = r.Manifests.Digest()
		return r
	}
	m.apply(set("c1", "apiserver-old"), lifecycle.Confirmed)
	m.judge = func(_ context.Context, want health.DesiredState) error {
		for _, manifest := range want.Running {
			if _, err := os.Stat(filepath.Join(m.dir, "kube-apiserver.yaml")); manifest.Name == "kube-scheduler" && err != nil {
				return &health.UnhealthyError{Reason: "the scheduler exits without an API server"}
			}
		}
		return nil
	}
	m.apply(set("c2", "kube-apiserver"), lifecycle.Confirmed)
}

func TestAManifestIsWrittenOnceMoreWhenTheOldPodHasEnded(t *testing.T) {
	for ended, more := range map[bool]int{true: 1, false: 0} {
		m := newMachine(t)
		m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
		before, first := m.read("etcd.yaml").Stamp.Attempt, 0
		m.Ending = func(_ context.Context, old render.Manifest, write func() error) (bool, error) {
			if image(old) != "etcd:1" || image(m.read("etcd.yaml")) != "etcd:1" {
				t.Error("the watch does not begin before the write")
			}
			err := write()
			first = m.read("etcd.yaml").Stamp.Attempt
			return ended, err
		}
		m.judge = func(_ context.Context, want health.DesiredState) error {
			if got := want.Running[0].Stamp.Attempt; first <= before || got != first+more {
				t.Errorf("ended %v: attempt %d is wanted, %d was written first, and %d before", ended, got, first, before)
			}
			return nil
		}
		m.apply(revision("c2", "etcd=etcd:2", "new=new:1"), lifecycle.Confirmed)
		if image(m.read("etcd.yaml")) != "etcd:2" {
			t.Error("not written")
		}
	}
}
