package rollout_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRestart_OccupiesNoSlotWhileItWaits(t *testing.T) {
	for _, check := range []string{lifecycle.CheckEtcd, lifecycle.CheckPeers, lifecycle.CheckHold} {
		runStacked(t, check, func(t *testing.T, n *stackedNode) {
			obstacles[check](n)
			n.wantWait(n.restartPods(rollout.Restart{}, lifecycle.Held), check)
			n.fleet.were(t, "")
		})
	}
}

func TestRestart_LetsAnotherNodeGoFirstWithoutSlots(t *testing.T) {
	runStacked(t, "a peer stops during the wait for the time slice", func(_ *testing.T, n *stackedNode) {
		n.AcquireSlot = nil
		n.duringTimeSlice(func() { n.isPeerDown = true })
		n.wantWait(n.restartPods(rollout.Restart{}, lifecycle.Held), lifecycle.CheckPeers)
	})
}

func TestRestart_NeverStopsWaitingForAPeer(t *testing.T) {
	runStacked(t, "unless it is alone or concerns another Pod", func(t *testing.T, n *stackedNode) {
		_ = n.restartPods(rollout.Restart{}, lifecycle.Confirmed)
		n.isPeerDown = true
		for range 30 {
			n.ObservePeers(t.Context())
			time.Sleep(30 * time.Second)
		}
		wantErrorText(t, n.restartPods(rollout.Restart{}, lifecycle.Held), "perch restart --alone")
		_ = n.restartPods(rollout.Restart{Pods: []string{"kube-system/dns"}}, lifecycle.Confirmed)
		n.IsAlone = alwaysAlone
		_ = n.restartPods(rollout.Restart{}, lifecycle.Confirmed)
	})
}

func TestRestart_StopsNoPodThatMightNotReturn(t *testing.T) {
	for name, test := range map[string]struct {
		prepare func(*restartMachine)
		want    lifecycle.Outcome
		text    string
	}{
		"the kubelet is down": {func(m *restartMachine) {
			m.answers = func(context.Context) error { return errors.New("connection refused") }
		}, lifecycle.Refused, "could not verify"},
		"a stray copy of its manifest would take over": {func(m *restartMachine) {
			m.write("web.yaml.bak", pod("web", "w:0"))
		}, lifecycle.Refused, "web.yaml.bak"},
		"an operator edits it during the wait for the slot": {func(m *restartMachine) {
			m.AcquireSlot = func(context.Context, state.Revision, bool) error {
				m.write("web.yaml", pod("web", "w:edited"))
				return nil
			}
		}, lifecycle.Failed, "has changed since"},
		"its Secret and the key are lost": {func(m *restartMachine) {
			confirmed := newUndecryptableRevision(m.t)
			m.write("dns.yaml", string(confirmed.Manifests[0].Data))
			stored := m.Store.State()
			stored.Confirmed = &confirmed.Origin
			if err := errors.Join(m.Store.Stage(confirmed), m.Store.Confirm(stored, state.Ownership{Files: []string{"dns.yaml"}})); err != nil {
				m.t.Fatal(err)
			}
		}, lifecycle.Refused, "cannot decrypt a Secret"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newRestartMachine(t)
			test.prepare(m)
			wantErrorText(t, m.restartPods(rollout.Restart{}, test.want), test.text)
			m.wantReplaced()
		})
	}
}
