package rollout_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// What perch only found must never be removed because of a revision that was not confirmed.
func TestARevertAfterAnAdoptionThatFailedRemovesNothing(t *testing.T) {
	for name, tried := range map[string]bool{"rolled back": true, "never tried": false} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.write("etcd.yaml", pod("etcd", "etcd:1"))
			m.apply(revision("c0", "haproxy=haproxy:1"), lifecycle.Confirmed)
			next := revision("c1", "haproxy=haproxy:1", "etcd=etcd:bad")
			m.judge = unhealthyWith("etcd:bad")
			if tried {
				m.apply(next, lifecycle.RolledBack)
			} else {
				m.answers = func(context.Context) error { return errors.New("the kubelet does not answer") }
				m.apply(next, lifecycle.Refused)
				m.answers = func(context.Context) error { return nil }
			}
			m.apply(revision("c2", "haproxy=haproxy:1"), lifecycle.Unchanged)
			if got := m.files(); got != "etcd.yaml=etcd:1 haproxy.yaml=haproxy:1" {
				t.Error(got)
			}
			m.apply(revision("c3", "haproxy=haproxy:2"), lifecycle.Confirmed)
			if got := m.files(); got != "etcd.yaml=etcd:1 haproxy.yaml=haproxy:2" {
				t.Error(got)
			}
		})
	}
}

func TestARevertOfADegradedAdoptionRemovesNothing(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", "etcd:1"))
	m.apply(revision("c0", "haproxy=haproxy:1"), lifecycle.Confirmed)
	unhealthy := errors.New("the disk is slow")
	m.judge = func(context.Context, health.DesiredState) error { return unhealthy }
	m.apply(revision("c1", "haproxy=haproxy:2", "etcd=etcd:2"), lifecycle.Degraded)
	m.judge = unhealthyWith("none")
	m.apply(revision("c2", "haproxy=haproxy:3"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 haproxy.yaml=haproxy:3" {
		t.Error(got)
	}
	m.apply(revision("c3", "haproxy=haproxy:4"), lifecycle.Confirmed)
	if got := m.files(); got != "etcd.yaml=etcd:1 haproxy.yaml=haproxy:4" {
		t.Error(got)
	}
}

func TestTheFirstRevisionIsRolledBackWhereOtherPodsRun(t *testing.T) {
	m := newMachine(t)
	m.write("etcd.yaml", pod("etcd", "etcd:1"))
	m.judge = unhealthyWith("vip:bad")
	m.apply(revision("c1", "vip=vip:bad"), lifecycle.RolledBack)
	if got := m.files(); got != "etcd.yaml=etcd:1" {
		t.Error(got)
	}
}

func TestAConfirmedRevisionThatTheDiskLostIsMendedFromGit(t *testing.T) {
	m := newMachine(t)
	next := revision("c1", "etcd=etcd:1")
	m.apply(next, lifecycle.Confirmed)
	if err := os.RemoveAll(filepath.Join(m.state, "revisions")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(m.state, "revisions"), 0o700); err != nil {
		t.Fatal(err)
	}
	m.apply(next, lifecycle.Unchanged)
	m.apply(revision("c2", "etcd=etcd:2"), lifecycle.Confirmed)
}

func TestWhatIsNoPodIsNothingToReturnTo(t *testing.T) {
	m := newMachine(t)
	if err := os.Mkdir(filepath.Join(m.dir, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	m.judge = unhealthyWith("etcd:slow")
	m.apply(revision("c1", "etcd=etcd:slow"), lifecycle.Degraded)
	if image(m.read("etcd.yaml")) != "etcd:slow" {
		t.Error("the only Pod was removed")
	}
}

func TestWhereNothingIsPutBackNothingIsCompared(t *testing.T) {
	m := newMachine(t)
	m.write("vip.yaml", pod("vip", "vip:1"))
	m.judge = unhealthyWith("etcd:slow")
	next := revision("c1", "etcd=etcd:slow")
	m.apply(next, lifecycle.RolledBack)
	if m.Store.State().Rejection(next.Digest) != nil {
		t.Error("blocked, although no old Pod was seen healthy in its place")
	}
	m.apply(next, lifecycle.Refused)
}

func TestAPodThatSomebodyPutsThereMeanwhileStays(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "api=a:1"), lifecycle.Confirmed)
	m.judge = func(context.Context, health.DesiredState) error {
		if _, err := os.Stat(filepath.Join(m.dir, "web.yaml")); err != nil {
			m.write("web.yaml", pod("his", "h:1"))
		}
		return nil
	}
	err := m.apply(revision("c2", "api=a:2", "web=w:1"), lifecycle.RolledBack)
	if got := m.files(); got != "api.yaml=a:1 web.yaml=h:1" || !strings.Contains(err.Error(), "Pod kube-system/his was added to "+filepath.Join(m.dir, "web.yaml")) {
		t.Errorf("in place %s: %v", got, err)
	}
	if len(m.Store.State().Rejected) > 0 {
		t.Error("the revision is blocked for it")
	}
}

// A change that failed has named the file, and its rollback has removed it. The change is still in progress, since the node is degraded.
func TestAPodStaysThatSomebodyPutsWhereAFailedChangeHadOne(t *testing.T) {
	for name, c := range map[string]struct {
		late bool // he does so once the next change is begun
		want lifecycle.Outcome
		says string
	}{
		"before the fix": {false, lifecycle.Failed, "web.yaml conflicts with Pod kube-system/web: it defines Pod kube-system/his"},
		"during the fix": {true, lifecycle.RolledBack, "Pod kube-system/his was added to "},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.apply(revision("c1", "api=a:1"), lifecycle.Confirmed)
			m.judge = func(context.Context, health.DesiredState) error {
				return &health.UnhealthyError{Reason: "the disk hangs"}
			}
			m.apply(revision("c2", "api=a:2", "web=w:1"), lifecycle.Degraded)
			puts := func(context.Context, health.DesiredState) error {
				if _, err := os.Stat(filepath.Join(m.dir, "web.yaml")); err != nil {
					m.write("web.yaml", pod("his", "h:1"))
				}
				return nil
			}
			if m.judge = puts; !c.late {
				m.write("web.yaml", pod("his", "h:1"))
			}
			has(t, m.apply(revision("c3", "api=a:3", "web=w:2"), c.want), c.says)
			if got := m.files(); got != "api.yaml=a:1 web.yaml=h:1" {
				t.Errorf("in place %s", got)
			}
		})
	}
}

func TestAPodThatSomebodyPutsThereWhileTheDiskWritesStays(t *testing.T) {
	m := newMachine(t)
	m.apply(revision("c1", "api=a:1"), lifecycle.Confirmed)
	t.Cleanup(func() { durable.FaultHook = nil })
	durable.FaultHook = func(path string) error {
		if path == filepath.Join(m.dir, "web.yaml") {
			m.write("web.yaml", pod("his", "h:1"))
		}
		return nil
	}
	err := m.apply(revision("c2", "api=a:1", "web=w:1"), lifecycle.RolledBack)
	if got := m.files(); got != "api.yaml=a:1 web.yaml=h:1" {
		t.Errorf("in place %s: %v", got, err)
	}
}
