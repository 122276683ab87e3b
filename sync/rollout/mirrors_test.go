package rollout_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestMirrorRenewer_WaitsForALateKubelet(t *testing.T) {
	// run deletes a mirror that the kubelet recreates only after some touches. isTouched renews it after a delay.
	run := func(name string, ignoredTouches int, check func(t *testing.T, server *mirrors, isTouched func(delay time.Duration) bool)) {
		t.Run(name, func(t *testing.T) {
			m, _ := newUpdating(t)
			server := &mirrors{dir: m.dir, late: ignoredTouches, shown: map[string]string{"old": m.read("web.yaml").Digest}}
			m.Mirrors = server
			m.rebuild()
			m.apply(revision("c2", "web=web:2", "dns=dns:1"), lifecycle.Confirmed)
			synctest.Test(t, func(t *testing.T) {
				m.Rollout.Mirrors().RenewMirrors(t.Context())
				check(t, server, func(delay time.Duration) bool {
					before := m.read("web.yaml").Stamp
					time.Sleep(delay)
					m.Rollout.Mirrors().RenewMirrors(t.Context())
					return m.read("web.yaml").Stamp != before
				})
			})
		})
	}
	const pollInterval = 30 * time.Second
	run("the manifest is touched until the mirror is back", 5, func(t *testing.T, server *mirrors, isTouched func(time.Duration) bool) {
		if !isTouched(pollInterval) || isTouched(pollInterval) || len(server.shown) != 1 || len(server.deleted) != 1 {
			t.Errorf("the mirrors are %v after deleting %q, want a new one after exactly one more touch", server.shown, server.deleted)
		}
	})
	run("a touch does not cause the next one", 100, func(t *testing.T, _ *mirrors, isTouched func(time.Duration) bool) {
		if !isTouched(pollInterval) || isTouched(time.Second) {
			t.Error("want one touch, and none a second later")
		}
	})
	run("a mirror that never returns is given up", 100, func(t *testing.T, _ *mirrors, isTouched func(time.Duration) bool) {
		if isTouched(3 * time.Minute) {
			t.Error("the manifest is still touched after three minutes")
		}
	})
	run("nothing is touched without an API server", 100, func(t *testing.T, server *mirrors, isTouched func(time.Duration) bool) {
		server.away = errors.New("connection refused")
		if isTouched(pollInterval) {
			t.Error("the manifest was touched")
		}
	})
}
