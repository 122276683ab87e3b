package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// updating is a node whose kubelet would update a Pod in place, under this UID.
type updating struct {
	node
	uid func(render.Manifest) (string, error)
}

func (u updating) UpdatableUID(_ context.Context, inPlace render.Manifest) (string, error) {
	return u.uid(inPlace)
}

// newUpdating is a machine that updates, and runs web:1 and dns:1.
func newUpdating(t *testing.T) (m *machine, ended *int) {
	t.Helper()
	m = newMachine(t)
	ended = m.updates()
	m.apply(revision("c1", "web=web:1", "dns=dns:1"), lifecycle.Confirmed)
	return m, ended
}

// updates gives a machine a kubelet that would update any Pod in place. It counts how often somebody waits for an old Pod to end.
func (m *machine) updates() (ended *int) {
	ended = new(int)
	m.Node = updating{node{of: m}, func(render.Manifest) (string, error) { return "u1", nil }}
	m.rebuild()
	m.Mirrors = rollout.NoMirrors{}
	m.rebuild()
	m.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
		*ended++
		return false, write()
	}
	return ended
}

func TestAnotherImageGoesInPlaceForwardAndBack(t *testing.T) {
	m, ended := newUpdating(t)
	var asked []string
	m.Node = updating{node{of: m}, func(inPlace render.Manifest) (string, error) {
		asked = append(asked, image(inPlace)+" "+inPlace.Stamp.UID)
		return "u1", nil
	}}
	m.rebuild()
	m.apply(revision("c2", "web=web:2", "dns=dns:1"), lifecycle.Confirmed)
	if stamp := m.read("web.yaml").Stamp; stamp.UID != "u1" || stamp.Digest != m.read("web.yaml").Digest {
		t.Errorf("the kubelet is not told which Pod to update: %+v", stamp)
	}
	m.judge = unhealthyWith("web:3")
	m.apply(revision("c3", "web=web:3", "dns=dns:1"), lifecycle.RolledBack)
	if found := m.read("web.yaml"); image(found) != "web:2" || found.Stamp.UID != "u1" {
		t.Errorf("%s of Pod %q is in place", image(found), found.Stamp.UID)
	}
	if got, want := fmt.Sprint(asked), "[web:1  web:2 u1 web:3 u1]"; got != want || *ended != 0 {
		t.Errorf("asked about %s, want %s; waited for the end of %d Pods", got, want, *ended)
	}
	if m.read("dns.yaml").Stamp.UID != "" {
		t.Error("a Pod that does not change has got a UID")
	}
}

func TestWhatDoesNotGoInPlaceGetsANewPod(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*machine)
		next    []string
	}{
		"where the mirror Pod could not be renewed": {func(m *machine) { m.Mirrors = &mirrors{unreadable: errors.New("no such file")}; m.rebuild() }, []string{"web=web:2", "dns=dns:1"}},
		"where nobody knows how to":                 {func(m *machine) { m.Mirrors = rollout.UnknownMirrors{}; m.rebuild() }, []string{"web=web:2", "dns=dns:1"}},
		"where the kubelet would not update it": {func(m *machine) {
			m.Node = updating{node{of: m}, func(render.Manifest) (string, error) { return "", errors.New("it is Pending") }}
			m.rebuild()
		}, []string{"web=web:2", "dns=dns:1"}},
		"an edit by hand that is undone": {func(m *machine) {
			m.write("web.yaml", strings.Replace(string(m.read("web.yaml").Data), "web:1", "web:hand", 1))
		}, []string{"web=web:1", "dns=dns:1"}},
		"an older manifest that somebody has put back": {func(m *machine) {
			before := m.read("web.yaml")
			m.apply(revision("c2", "web=web:2", "dns=dns:1"), lifecycle.Confirmed)
			m.write("web.yaml", string(before.Bytes(90)))
		}, []string{"web=web:2", "dns=dns:1"}},
	} {
		t.Run(name, func(t *testing.T) {
			m, ended := newUpdating(t)
			c.prepare(m)
			m.apply(revision("c3", c.next...), lifecycle.Confirmed)
			if stamp := m.read("web.yaml").Stamp; stamp.UID != "" || *ended != 1 {
				t.Errorf("stamp %+v, waited for the end of %d Pods", stamp, *ended)
			}
		})
	}
}

// A crash between the write and the result costs nothing but the time: what is in place says all.
func TestAnUpdateThatWasInterruptedIsSeenToItsEnd(t *testing.T) {
	m, _ := newUpdating(t)
	ctx, cancel := context.WithCancel(t.Context())
	judge := m.judge
	m.judge = func(ctx context.Context, _ health.DesiredState) error { cancel(); return context.Cause(ctx) }
	if outcome, _ := m.Rollout.Apply(ctx, revision("c2", "web=web:2", "dns=dns:1"), m.options()); outcome != lifecycle.Interrupted {
		t.Fatal(outcome)
	}
	before := m.read("web.yaml").Stamp
	m.stop()
	m.start()
	m.judge, m.Mirrors = judge, rollout.NoMirrors{}
	m.rebuild()
	if outcome, err := m.Resume(t.Context()); outcome != lifecycle.Confirmed || m.read("web.yaml").Stamp != before || before.UID != "u1" {
		t.Errorf("%s, %v; stamp %+v, was %+v", outcome, err, m.read("web.yaml").Stamp, before)
	}
}

// mirrors is an API server that shows Pods as the kubelet tells it, and the kubelet that does: it makes a mirror that is missing when the manifest has changed, but hears late that one was deleted.
type mirrors struct {
	dir        string
	unreadable error             // the credential for it
	away       error             // the API server
	shown      map[string]string // the digest that is shown, by UID
	late       int               // how many changes of the manifest come before the kubelet has heard
	deleted    []string
	seen       int // perch/attempt
}

func (s *mirrors) CheckRenewable() error { return s.unreadable }

func (s *mirrors) Find(_ context.Context, manifest render.Manifest) (uid, digest string, err error) {
	data, err := os.ReadFile(filepath.Join(s.dir, manifest.File))
	if err != nil || s.away != nil {
		return "", "", errors.Join(err, s.away)
	}
	inPlace, err := render.Parse(manifest.File, data)
	if err != nil {
		return "", "", err
	}
	if inPlace.Stamp.Attempt != s.seen && len(s.shown) == 0 {
		if s.late--; s.late < 0 {
			s.shown = map[string]string{fmt.Sprint("m", inPlace.Stamp.Attempt): inPlace.Digest}
		}
	}
	s.seen = inPlace.Stamp.Attempt
	for uid, digest := range s.shown {
		return uid, digest, nil
	}
	return "", "", fs.ErrPermission
}

func (s *mirrors) Delete(_ context.Context, _ render.Manifest, uid string) error {
	delete(s.shown, uid)
	s.deleted = append(s.deleted, uid)
	return nil
}

func TestMirrorPodsAreRenewedAfterAnUpdate(t *testing.T) {
	for _, late := range []int{0, 2} {
		m, _ := newUpdating(t)
		server := &mirrors{dir: m.dir, late: late, shown: map[string]string{"old": m.read("web.yaml").Digest}, away: errors.New("connection refused")}
		m.Mirrors = server
		m.rebuild()
		m.apply(revision("c2", "web=web:2", "dns=dns:1"), lifecycle.Confirmed)
		written := m.read("web.yaml")
		m.renew() // in vain: the change does not wait for it
		if m.read("web.yaml").Stamp != written.Stamp {
			t.Fatal("the manifest was written again for nothing")
		}
		server.away = nil
		m.renew()
		now := m.read("web.yaml")
		if uid, digest, err := server.Find(t.Context(), now); err != nil || uid == "old" || digest != now.Digest {
			t.Errorf("the API server shows %q of mirror %q, %v; want %s", digest, uid, err, now.Digest)
		}
		if now.Digest != written.Digest || now.Stamp.UID != "u1" || now.Stamp.Attempt <= written.Stamp.Attempt || len(server.deleted) != 1 {
			t.Errorf("stamp %+v, was %+v; deleted %q", now.Stamp, written.Stamp, server.deleted)
		}
		m.renew()
		if again := m.read("web.yaml"); again.Stamp != now.Stamp || len(server.deleted) != 1 {
			t.Errorf("a mirror that is right is renewed")
		}
	}
}

// A way back updates it in place, and does not make it perch's: no revision names it.
func TestTheMirrorOfAPodThatWasOnlyFoundIsRenewedToo(t *testing.T) {
	m, _ := newUpdating(t)
	server := &mirrors{dir: m.dir, shown: map[string]string{"old": m.read("web.yaml").Digest}}
	m.Mirrors = server
	m.rebuild()
	m.apply(revision("c2", "web=web:2", "dns=dns:1"), lifecycle.Confirmed)
	only := revision("c3", "dns=dns:1")
	stored := m.Store.State()
	stored.Confirmed = &only.Origin
	if err := errors.Join(m.Store.Stage(only), m.Store.Confirm(stored, state.Ownership{Files: []string{"dns.yaml"}})); err != nil {
		t.Fatal(err)
	}
	if m.renew(); len(server.deleted) != 1 {
		t.Errorf("deleted are %q", server.deleted)
	}
}

func TestAHoldEndsTheRenewalOfMirrors(t *testing.T) {
	m, _ := newUpdating(t)
	m.Mirrors = &mirrors{dir: m.dir, late: 100, shown: map[string]string{"old": m.read("web.yaml").Digest}}
	m.rebuild()
	m.apply(revision("c2", "web=web:2", "dns=dns:1"), lifecycle.Confirmed)
	synctest.Test(t, func(t *testing.T) {
		var renewal sync.WaitGroup
		renewal.Go(func() { m.Rollout.Mirrors().RenewMirrors(t.Context()) })
		synctest.Wait()
		m.hold(func(h *state.Holds) { h.Node = &state.Hold{} })
		held := m.read("web.yaml").Stamp
		renewal.Wait()
		if now := m.read("web.yaml").Stamp; now != held {
			t.Errorf("the manifest was written on a held node: %+v, was %+v", now, held)
		}
	})
}

func (m *machine) renew() {
	synctest.Test(m.t, func(t *testing.T) { m.Rollout.Mirrors().RenewMirrors(t.Context()) })
}
