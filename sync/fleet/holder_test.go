package fleet

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/status"
)

// asServer returns the status of a node with an API server. Its Node has no role label.
func asServer(s self) status.Node {
	node := s.node(true)
	node.ControlPlane = &status.ControlPlane{}
	node.Kubernetes = &guard.Kubernetes{Version: "1.37.2"}
	return node
}

func (a agent) waitAsServer(t *testing.T, s self) *rule.RetryAfterError {
	t.Helper()
	wait, isWaiting := errors.AsType[*rule.RetryAfterError](a.Cluster.Acquire(t.Context(), asServer(s), false))
	if !isWaiting {
		t.Fatalf("node %s does not wait", a.config.Node)
	}
	return wait
}

func (c *cluster) annotate(node, key, value string) {
	c.patch(nodesPath+"/"+node, fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, key, value))
}

// publishStep publishes a step of the Pod etcd in the format of release 0.11.0.
func (c *cluster) publishStep(node, step string, at time.Time) {
	const format = `{"step": %q, "pods": [{"name": "etcd", "health": "Healthy"}], "time": %q}`
	c.annotate(node, AnnotationProgress, fmt.Sprintf(format, step, at.Format(time.RFC3339Nano)))
}

func TestCluster_SeesOnlyTheSoakOfTheSameChange(t *testing.T) {
	for name, tt := range map[string]struct {
		held, pod string
		edit      func(*cluster)
		want      bool
	}{
		"the holder soaks the Pod":           {c1, "etcd", func(*cluster) {}, true},
		"it has yet to replace the Pod":      {c1, "kube-apiserver", func(*cluster) {}, false},
		"it soaks another commit":            {c2, "etcd", func(*cluster) {}, false},
		"it is restarting the Pod":           {c1, "etcd", func(c *cluster) { c.publishStep("a", "restarting etcd", time.Now()) }, false},
		"its soak predates its slot":         {c1, "etcd", func(c *cluster) { c.publishStep("a", "soaking", time.Now().Add(-time.Hour)) }, false},
		"it publishes no step":               {c1, "etcd", func(c *cluster) { c.annotate("a", AnnotationProgress, "") }, false},
		"it soaks a rollback":                {c1, "etcd", func(c *cluster) { c.annotate("a", AnnotationOutcome, "TurningBack") }, false},
		"it is degraded":                     {c1, "etcd", func(c *cluster) { c.annotate("a", AnnotationOutcome, "Degraded") }, false},
		"it soaks a fix under the same slot": {c1, "etcd", func(c *cluster) { c.annotate("a", AnnotationDesired, c2) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "a", "b")
			a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
			goes(t, a.Cluster.Acquire(t.Context(), asServer(in(cp, tt.held)), false))
			_ = b.waitAsServer(t, in(cp, c1)) // Only the request matters.
			c.publishStep("a", "soaking", time.Now())
			tt.edit(c)
			if got := b.IsHolderSoaking(t.Context(), []string{tt.pod}); got != tt.want {
				t.Errorf("IsHolderSoaking() = %t, want %t", got, tt.want)
			}
		})
	}
}

func TestCluster_ReadsThePauseAgainBeforeAnEarlyRehearsal(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	goes(t, a.Cluster.Acquire(t.Context(), asServer(in(cp, c1)), false))
	if !b.waitAsServer(t, in(cp, c1)).IsNextInQueue {
		t.Fatal("node b is not next")
	}
	c.publishStep("a", "soaking", time.Now())
	if _, err := Pause(t.Context(), a.config, "", rule.OperatorAction{By: "olga", Time: time.Now()}); err != nil {
		t.Fatal(err)
	}
	if !b.IsHolderSoaking(t.Context(), nil) {
		t.Fatal("node a is not soaking")
	}
	if wait := b.waitAsServer(t, in(cp, c1)); wait.IsNextInQueue {
		t.Errorf("node b has missed the pause: %v", wait)
	}
}

func TestCluster_NoticesThatItHasBecomeNext(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "w")
	a, b := c.agent("a", t.TempDir()), c.agent("b", t.TempDir())
	last, worker := c.agent("c", t.TempDir()), c.agent("w", t.TempDir())
	goes(t, a.Cluster.Acquire(t.Context(), asServer(in(cp, c1)), false))
	_ = b.waitAsServer(t, in(cp, c1)) // Only the request matters.
	if last.waitAsServer(t, in(cp, c1)).IsNextInQueue {
		t.Error("node c is next, although node b is ahead")
	}
	waits(t, worker.Acquire(t.Context(), in(cp, c1)))
	a.SyncStatus(t.Context(), asServer(in(cp, c1).ran()))
	goes(t, b.Cluster.Acquire(t.Context(), asServer(in(cp, c1)), false))
	if !last.waitAsServer(t, in(cp, c1)).IsNextInQueue {
		t.Error("node c is not next after the slot has changed hands")
	}
	c.requests()
	waits(t, worker.Acquire(t.Context(), in(cp, c1)))
	if requests := c.requests(); len(requests) != 1 {
		t.Errorf("a waiting worker has sent %q, want only the request for the slots", requests)
	}
}

func TestCluster_LetsOnlyServersFollowAnEarlierGroupClosely(t *testing.T) {
	canary := nodeselect.Group{Name: "canary"}
	for _, tt := range []struct {
		isServer  bool
		stalled   time.Duration
		wantEager bool
	}{{true, 4 * time.Minute, true}, {true, 6 * time.Minute, false}, {false, 4 * time.Minute, false}} {
		c := newCluster(t, "a", "x")
		c.agent("x", t.TempDir()).Settle(t.Context(), in(canary, c1), true)
		a, node := c.agent("a", t.TempDir()), in(cp, c1, canary).node(true)
		if tt.isServer {
			node = asServer(in(cp, c1, canary))
		}
		waits(t, a.Cluster.Acquire(t.Context(), node, false))
		a.view.progressedAt = time.Now().Add(-tt.stalled)
		wait, isWaiting := errors.AsType[*rule.RetryAfterError](a.Cluster.Acquire(t.Context(), node, false))
		if !isWaiting || (wait.After < maxPrecedingGroupInterval) != tt.wantEager {
			t.Errorf("%+v: the wait is %+v", tt, wait)
		}
	}
}
