package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestAGoodRevisionIsConfirmedAndStamped(t *testing.T) {
	m := newMachine(t)
	next := revision("c1", "etcd=etcd:1", "kube-apiserver=api:1")
	m.apply(next, lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 kube-apiserver.yaml=api:1" {
		t.Error(got)
	}
	if stamp := m.read("etcd.yaml").Stamp; stamp.Digest != next.Manifests[0].Digest || stamp.Attempt == 0 {
		t.Errorf("stamp %+v", stamp)
	}
	if state := m.Store.State(); state.Confirmed.Commit != "c1" || state.InProgress != nil {
		t.Errorf("state %+v", state)
	}
	m.apply(next, lifecycle.Unchanged)
}

func TestPodsChangeOneAtATimeInTheOrderOfTheirWaves(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "web=web:1", "old=old:1"), lifecycle.Confirmed)
	var looks []string
	m.judge = func(_ context.Context, want health.DesiredState) error {
		var gone []string
		for _, manifest := range want.Removed {
			gone = append(gone, manifest.Name)
		}
		looks = append(looks, fmt.Sprintf("%s / %d wanted, gone %v", m.files(), len(want.Running), gone))
		return nil
	}
	m.apply(revision("c2", "web=web:1", "kube-scheduler=s:1", "kube-apiserver=api:1", "etcd=etcd:1", "a=a:1"), lifecycle.Confirmed)
	want := []string{
		"etcd.yaml=etcd:1 old.yaml=old:1 web.yaml=web:1 / 1 wanted, gone []",
		"etcd.yaml=etcd:1 kube-apiserver.yaml=api:1 old.yaml=old:1 web.yaml=web:1 / 2 wanted, gone []",
		"etcd.yaml=etcd:1 kube-apiserver.yaml=api:1 kube-scheduler.yaml=s:1 old.yaml=old:1 web.yaml=web:1 / 3 wanted, gone []",
		"a.yaml=a:1 etcd.yaml=etcd:1 kube-apiserver.yaml=api:1 kube-scheduler.yaml=s:1 old.yaml=old:1 web.yaml=web:1 / 5 wanted, gone []",
		"a.yaml=a:1 etcd.yaml=etcd:1 kube-apiserver.yaml=api:1 kube-scheduler.yaml=s:1 web.yaml=web:1 / 5 wanted, gone [old]",
	}
	if !slices.Equal(looks, want) {
		t.Errorf("looked at\n%s\nwant\n%s", strings.Join(looks, "\n"), strings.Join(want, "\n"))
	}
}

func TestPodsOfLaterWavesAreNotJudgedBeforeTheirTime(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "kube-apiserver=api:1", "kube-scheduler=s:1"), lifecycle.Confirmed)
	var looks []int
	m.judge = func(_ context.Context, want health.DesiredState) error {
		looks = append(looks, len(want.Running))
		return nil
	}
	m.apply(revision("c2", "kube-apiserver=api:2", "kube-scheduler=s:1"), lifecycle.Confirmed)
	if !slices.Equal(looks, []int{1, 2}) { // the scheduler exits while the API server is away, and must not be blamed on it
		t.Errorf("looked at %v Pods", looks)
	}
}

func TestABadRevisionIsRolledBackAndNotTriedAgain(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1", "kube-apiserver=api:1"), lifecycle.Confirmed)
	before := m.read("kube-apiserver.yaml").Stamp.Attempt
	m.judge = unhealthyWith("api:bad")
	bad := revision("c2", "etcd=etcd:2", "kube-apiserver=api:bad", "new=new:1")
	m.apply(bad, lifecycle.RolledBack)
	if got := m.files(); got != "etcd.yaml=etcd:1 kube-apiserver.yaml=api:1" {
		t.Error(got)
	}
	if after := m.read("kube-apiserver.yaml").Stamp.Attempt; after <= before {
		t.Errorf("attempt %d after %d: the kubelet would see a UID that it has seen before", after, before)
	}
	err := m.apply(bad, lifecycle.Refused)
	if !strings.Contains(err.Error(), "api:bad does not start") {
		t.Errorf("the refusal does not give the reason: %v", err)
	}
	if got := m.Store.State().Confirmed.Commit; got != "c1" {
		t.Errorf("confirmed %s", got)
	}
	m.apply(revision("c3", "etcd=etcd:2", "kube-apiserver=api:2"), lifecycle.Confirmed)
}

func TestIfTheOldRevisionIsUnhealthyTooTheNewOneIsNotBlamed(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	unhealthy := &health.UnhealthyError{Reason: "the disk is slow"}
	m.judge = func(context.Context, health.DesiredState) error { return unhealthy }
	next := revision("c2", "etcd=etcd:2")
	m.apply(next, lifecycle.Degraded)
	if got := m.files(); got != "etcd.yaml=etcd:1" {
		t.Error(got)
	}
	if state := m.Store.State(); state.Phase() != "Degraded" || len(state.Rejected) != 0 {
		t.Errorf("state %+v", state)
	}
	m.apply(next, lifecycle.Degraded) // nothing new to try
	m.judge = func(context.Context, health.DesiredState) error { return nil }
	if outcome, _ := m.Resume(t.Context()); outcome != lifecycle.RolledBack {
		t.Errorf("outcome %s once the node is healthy again", outcome)
	}
	if state := m.Store.State(); len(state.Rejected) != 0 || state.InProgress != nil {
		t.Errorf("state %+v", state)
	}
	m.apply(next, lifecycle.Refused) // not at once: each try is an outage
}

func TestAFixReplacesAChangeThatLeftTheNodeDegraded(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	m.judge = func(_ context.Context, want health.DesiredState) error {
		if image(want.Running[0]) == "etcd:3" {
			return nil
		}
		return errors.New("unhealthy")
	}
	m.apply(revision("c2", "etcd=etcd:2", "web=web:1"), lifecycle.Degraded)
	m.apply(revision("c3", "etcd=etcd:3"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:3" {
		t.Error(got)
	}
}

func TestTheFirstRevisionOfAnEmptyNodeStaysAndAFixCleansUpAfterIt(t *testing.T) {
	m := newMachine(t)
	m.judge = unhealthyWith("etcd:bad")
	first := revision("c1", "etcd=etcd:bad", "web=web:1")
	m.apply(first, lifecycle.Degraded)
	if got := m.files(); got != "etcd.yaml=etcd:bad" {
		t.Errorf("the folder has %q: nothing should be removed, and web comes after etcd", got)
	}
	m.judge = unhealthyWith("no image")
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed || err != nil {
		t.Errorf("%s, %v once it is healthy", outcome, err)
	}

	m = newMachine(t)
	m.judge = unhealthyWith("web:bad")
	m.apply(revision("c1", "etcd=etcd:1", "web=web:bad"), lifecycle.Degraded)
	m.apply(revision("c2", "etcd=etcd:1"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1" {
		t.Errorf("the folder has %q, also what the replaced revision left", got)
	}
}

func TestManifestsThatWereInPlaceAreAdoptedAndLeftAloneIfEqual(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", "# written by hand\n"+pod("etcd", "etcd:1")+"status: {}\n")
	m.write("kube-apiserver.yaml", pod("kube-apiserver", "api:1"))
	m.write("haproxy.yaml", pod("haproxy", "haproxy:1"))
	before := m.stat("etcd.yaml")
	m.judge = unhealthyWith("api:bad")
	m.apply(revision("c1", "etcd=etcd:1", "kube-apiserver=api:bad"), lifecycle.RolledBack)
	if got := m.files(); got != "etcd.yaml=etcd:1 haproxy.yaml=haproxy:1 kube-apiserver.yaml=api:1" {
		t.Error(got)
	}
	m.apply(revision("c2", "etcd=etcd:1", "kube-apiserver=api:2"), lifecycle.Confirmed)
	if !os.SameFile(before, m.stat("etcd.yaml")) {
		t.Error("an equal Pod was written again, so it restarted")
	}
	m.apply(revision("c3", "kube-apiserver=api:2"), lifecycle.Confirmed) // what was adopted is ours by now; the rest never is
	if got := m.files(); got != "haproxy.yaml=haproxy:1 kube-apiserver.yaml=api:2" {
		t.Error(got)
	}
}

func (m *machine) stat(file string) os.FileInfo {
	m.t.Helper()
	info, err := os.Stat(filepath.Join(m.dir, file))
	if err != nil {
		m.t.Fatal(err)
	}
	return info
}

func TestAForeignFileThatDefinesAPodOfOursStopsTheSync(t *testing.T) {
	for name, file := range map[string]string{"a backup": "etcd.yaml.bak", "another name": "a.yaml"} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.write(file, pod("etcd", "etcd:0"))
			err := m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Refused)
			if !strings.Contains(err.Error(), filepath.Join(m.dir, file)) || m.files() != file+"=etcd:0" {
				t.Errorf("%v; the folder has %s", err, m.files())
			}
		})
	}
}

func TestNothingIsBegunWhileHealthCannotBeChecked(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	m.answers = func(context.Context) error { return errors.New("the kubelet does not answer") }
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Refused)
	m.answers = func(context.Context) error { return fmt.Errorf("ask: %w", health.ErrKubeletInitializing) }
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Refused) // the kubelet would not stop the old Pod
	m.apply(revision("c3", "etcd=etcd:1", "kube-apiserver=api:1"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 kube-apiserver.yaml=api:1" {
		t.Error(got)
	}
}

func TestACommitThatChangesNothingHereIsNoted(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "etcd=etcd:1"), lifecycle.Confirmed)
	m.apply(revision("c2", "etcd=etcd:1"), lifecycle.Unchanged)
	if got := m.Store.State().Confirmed.Commit; got != "c2" {
		t.Errorf("confirmed commit %s", got)
	}
}

func TestAnEditByHandIsPutRight(t *testing.T) {
	m := newMachine(t)
	next := revision("c1", "etcd=etcd:1", "web=web:1")
	m.apply(next, lifecycle.Confirmed)
	m.write("etcd.yaml", "not yaml: [")
	if err := os.Remove(filepath.Join(m.dir, "web.yaml")); err != nil {
		t.Fatal(err)
	}
	m.apply(next, lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 web.yaml=web:1" {
		t.Error(got)
	}
}
