package agent_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// starvedSite is a node whose Pods are always ready, although its proxy may have run out of memory.
type starvedSite struct {
	twoPodSite
	observedNode
	wasKilled bool
}

func (s *starvedSite) ObservePods(_ context.Context, installed render.Manifests) (observations []health.PodObservation, _ error) {
	for _, m := range installed {
		observations = append(observations, health.PodObservation{Manifest: m, WasOOMKilled: s.wasKilled && m.File == "proxy.yaml"})
	}
	s.wasKilled = false
	return observations, nil
}

// newStarvedSite confirms one commit for each of the Pods, and then kills the proxy.
func newStarvedSite(t *testing.T, pods ...string) *starvedSite {
	t.Helper()
	s := &starvedSite{twoPodSite: newTwoPodSite(t)}
	s.forAgent.Node = s
	for _, pod := range pods {
		s.pushPod(pod, "a:2", pod+"-1")
		s.sync(lifecycle.Confirmed)
	}
	s.wasKilled = true
	s.wantSuspicionAfter(0, true)
	return s
}

// wantSuspicionAfter dates the kill back, and lets a new agent check the Pods.
func (s *starvedSite) wantSuspicionAfter(age time.Duration, want bool) {
	s.t.Helper()
	last := s.Store.LastSync()
	last.Pods.Failing = slices.Clone(last.Pods.Failing)
	for i := range last.Pods.Failing {
		last.Pods.Failing[i].OOMKilledAt = time.Now().Add(-age)
		last.Pods.Failing[i].ReadySince = time.Now().Add(-age)
	}
	if err := s.Store.SaveLastSync(last); err != nil {
		s.t.Fatal(err)
	}
	s.rebuild()
	s.Reconcile(s.t.Context(), agent.TriggerPoll)
	if regression := s.Status().Regression; (regression != nil && !regression.IsPending) != want {
		s.t.Fatalf("after %s, the regression is %+v; want one: %t", age, regression, want)
	}
	s.wantWarning(state.WarningPod, want)
}

func TestAgent_SuspectsACommitAfterOneLackOfMemory(t *testing.T) {
	t.Run("a commit for another Pod is suspect for ten minutes", func(t *testing.T) {
		s := newStarvedSite(t, "etcd")
		s.wantSuspicionAfter(9*time.Minute, true)
		s.wantSuspicionAfter(11*time.Minute, false)
	})
	t.Run("a commit for the Pod stays suspect among unrelated ones, until the Pod's files change", func(t *testing.T) {
		s := newStarvedSite(t, "proxy", "etcd")
		s.wantSuspicionAfter(24*time.Hour, true)
		s.pushPod("etcd", "a:3", "etcd-1")
		s.sync(lifecycle.Confirmed)
		s.wantSuspicionAfter(24*time.Hour, true)
		s.pushPod("proxy", "a:2", "proxy-2")
		s.wantSuspicionAfter(time.Minute, false)
	})
	t.Run("a retry ends that suspicion", func(t *testing.T) {
		s := newStarvedSite(t, "proxy")
		if err := state.RequestRetry(s.Store.Dir(), []string{s.Status().Regression.Digest}); err != nil {
			t.Fatal(err)
		}
		s.wantSuspicionAfter(time.Hour, false)
	})
}
