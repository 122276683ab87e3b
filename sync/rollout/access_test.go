package rollout_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
	"github.com/perch-gitops/perch/sync/state"
)

// deniesAgent is an argument that keeps a Pod healthy, but locks the agent out.
const deniesAgent = "--policy=strict"

var errAgentDenied = errors.New("403 Forbidden")

func (c *usedCluster) CheckAccess(context.Context, render.Manifests) (clusterchecks.WriteResults, error) {
	if err := c.checkReads(); err != nil {
		return nil, err
	}
	results := clusterchecks.WriteResults{}
	for _, write := range agentWrites {
		results[write] = nil
		if c.writeErr != nil {
			results[write] = c.writeErr(write)
		}
		if errors.Is(results[write], errNotTried) {
			delete(results, write)
		}
	}
	return results, nil
}

func (c *usedCluster) CheckPeerAccess(context.Context, render.Manifests) []clusterchecks.WriteResults {
	if c.peerWrites == nil {
		return nil
	}
	return c.peerWrites()
}

func (c *usedCluster) checkReads() error {
	c.accessRequests++
	if c.accessErr == nil && c.hasArgument(deniesAgent) {
		return errAgentDenied
	}
	if c.accessErr == nil {
		return nil
	}
	return c.accessErr()
}

func newRevisionWithServerFlag(t *testing.T, argument string) state.Revision {
	t.Helper()
	return newUsedRevision(t, "c2", map[string]string{"kube-apiserver": argument})
}

// denyAgentWhile makes the API server deny the agent regardless of the manifests.
func (c *usedCluster) denyAgentWhile(condition func() bool) {
	c.accessErr = func() error {
		if condition() {
			return errAgentDenied
		}
		return nil
	}
}

// withdrawAccessDuringChange applies a good revision, during which the agent loses its access for another reason.
func (c *usedCluster) withdrawAccessDuringChange(next state.Revision) {
	c.t.Helper()
	c.onHealthCheck = func() { c.denyAgentWhile(func() bool { return true }) }
	c.mustApply(next, lifecycle.RolledBack)
	c.onHealthCheck = func() {}
}

func TestRollout_RollsBackALockoutOfTheAgent(t *testing.T) {
	runUsedCluster(t, "the commit is blocked after two minutes, until the printed override", func(t *testing.T, c *usedCluster) {
		next := newRevisionWithServerFlag(t, deniesAgent)
		started := time.Now()
		c.mustApply(next, lifecycle.RolledBack, "served the agent before the change", errAgentDenied.Error())
		if took := time.Since(started); took < 2*time.Minute || took > 130*time.Second || !c.isBlocked(next) {
			t.Errorf("the rollback came after %s, and has blocked the revision: %t", took, c.isBlocked(next))
		}
		next.Overrides = []nodeselect.Override{guard.AgentAccess.OverrideFor("other"), guard.ControlPlaneEndpoint.OverrideFor(next.ContentID)}
		_, refusal := c.Apply(t.Context(), next)
		next.Overrides = parsePrintedOverride(t, refusal)
		c.mustApply(next, lifecycle.Confirmed)
	})
	runUsedCluster(t, "a denial that begins during the soak counts", func(t *testing.T, c *usedCluster) {
		c.denyAgentWhile(func() bool { return c.accessRequests > 3 })
		c.mustApply(newRevisionWithServerFlag(t, "--v=2"), lifecycle.RolledBack)
	})
	runUsedCluster(t, "one failure before the change does not skip the check", func(t *testing.T, c *usedCluster) {
		c.denyAgentWhile(func() bool { return c.accessRequests == 1 || c.hasArgument(deniesAgent) })
		c.mustApply(newRevisionWithServerFlag(t, deniesAgent), lifecycle.RolledBack)
	})
	runUsedCluster(t, "the check does not depend on that of admission", func(t *testing.T, c *usedCluster) {
		c.webhookErr = errors.New("no endpoints")
		c.mustApply(newRevisionWithServerFlag(t, deniesAgent), lifecycle.RolledBack)
	})
	runUsedCluster(t, "the check outlasts a restart of the agent", func(t *testing.T, c *usedCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		c.onHealthCheck = cancel
		next := newRevisionWithServerFlag(t, deniesAgent)
		if outcome, _ := c.Apply(ctx, next); outcome != lifecycle.Interrupted {
			t.Fatalf("outcome = %s, want an interruption", outcome)
		}
		c.stop()
		c.start()
		c.connect()
		if outcome, err := c.Resume(t.Context()); outcome != lifecycle.RolledBack || !c.isBlocked(next) {
			t.Errorf("outcome = %s, %v; want a rollback that blocks the revision", outcome, err)
		}
	})
	runUsedCluster(t, "another Pod may be the authorizer", func(t *testing.T, c *usedCluster) {
		arguments := map[string]string{"kube-apiserver": "--authorization-config=/authorizers.yaml"}
		c.mustApply(newUsedRevision(t, "c2", arguments), lifecycle.Confirmed)
		c.accessRequests = 0
		arguments["kube-scheduler"] = "--v=2"
		if c.mustApply(newUsedRevision(t, "c3", arguments), lifecycle.Confirmed); c.accessRequests > 0 {
			t.Errorf("a change of the scheduler has sent %d requests", c.accessRequests)
		}
		arguments["vip"] = deniesAgent
		c.mustApply(newUsedRevision(t, "c4", arguments), lifecycle.RolledBack, "served the agent")
	})
	runUsedCluster(t, "removing or adding such a Pod is checked too", func(t *testing.T, c *usedCluster) {
		arguments := map[string]string{"kube-apiserver": "--authorization-config=/authorizers.yaml"}
		c.mustApply(newUsedRevision(t, "c2", arguments), lifecycle.Confirmed)
		c.isNodeAddress = true // The endpoint does not need the Pod.
		removal := newUsedRevision(t, "c3", arguments)
		removal.Manifests = removal.Manifests[:2]
		removal.Digest = removal.Manifests.Digest()
		for _, next := range []state.Revision{removal, newUsedRevision(t, "c4", arguments)} {
			c.accessRequests = 0
			if c.mustApply(next, lifecycle.Confirmed); c.accessRequests == 0 {
				t.Errorf("commit %s was not checked", next.Commit)
			}
		}
	})
	runUsedCluster(t, "a Pod that was unhealthy before does not repeat the check", func(t *testing.T, c *usedCluster) {
		c.UnhealthyPods = func(context.Context, render.Manifests) (map[string]string, error) {
			return map[string]string{"kube-scheduler.yaml": "it is not ready"}, nil
		}
		var deniedAt time.Time // The access outlasts the check without that Pod.
		c.judge = func(ctx context.Context, want health.DesiredState) error {
			if want.IsComplete && deniedAt.IsZero() {
				deniedAt = time.Now()
			}
			return c.checkHealth(ctx, want)
		}
		c.denyAgentWhile(func() bool { return !deniedAt.IsZero() && c.hasArgument("--v=2") })
		c.mustApply(newRevisionWithServerFlag(t, "--v=2"), lifecycle.RolledBack)
		if took := time.Since(deniedAt); took > 130*time.Second {
			t.Errorf("the lockout has lasted for %s", took)
		}
	})
}

func TestRollout_BlamesALockoutOnlyWithEvidence(t *testing.T) {
	runUsedCluster(t, "access may return a minute after the rollback", func(t *testing.T, c *usedCluster) {
		var restartedAt time.Time
		c.onHealthCheck = func() { restartedAt = time.Now() }
		c.denyAgentWhile(func() bool { return c.hasArgument(deniesAgent) || time.Since(restartedAt) < time.Minute })
		next := newRevisionWithServerFlag(t, deniesAgent)
		if c.mustApply(next, lifecycle.RolledBack); !c.isBlocked(next) {
			t.Error("the revision is not blocked")
		}
	})
	runUsedCluster(t, "the second lockout blocks, although no rollback has ended it", func(t *testing.T, c *usedCluster) {
		next := newRevisionWithServerFlag(t, "--v=2")
		for _, wantBlock := range []bool{false, true} {
			c.accessErr = nil
			if c.withdrawAccessDuringChange(next); c.isBlocked(next) != wantBlock {
				t.Errorf("the revision is blocked: %t, want %t", !wantBlock, wantBlock)
			}
			time.Sleep(time.Hour)
		}
	})
	for name, resume := range map[string]func(*usedCluster, *state.Revision){
		"it returns": func(c *usedCluster, _ *state.Revision) { c.accessErr = nil },
		"an operator retries": func(c *usedCluster, next *state.Revision) {
			if retried, err := c.Retry([]string{next.Digest}); err != nil || len(retried) != 1 {
				c.t.Errorf("Retry() = %v, %v", retried, err)
			}
		},
		"the agent gives up its slots": func(c *usedCluster, _ *state.Revision) {
			c.accessErr = func() error { return clusterchecks.ErrAccessNotApplicable }
		},
		"an operator uses --alone": func(c *usedCluster, _ *state.Revision) { c.IsAlone = func() bool { return true } },
		"the fleet file allows the loss": func(_ *usedCluster, next *state.Revision) {
			next.Overrides = []nodeselect.Override{guard.AgentAccess.OverrideFor(next.ContentID)}
		},
	} {
		runUsedCluster(t, "access that stays lost keeps the revision waiting until "+name, func(t *testing.T, c *usedCluster) {
			next := newRevisionWithServerFlag(t, "--v=2")
			c.withdrawAccessDuringChange(next)
			time.Sleep(24 * time.Hour)
			c.mustApply(next, lifecycle.Refused, "is not retried while this node's API server does not serve the agent",
				"agent access for content")
			resume(c, &next)
			c.mustApply(next, lifecycle.Confirmed)
		})
	}
	runUsedCluster(t, "access that is lost again just before the retry refuses it", func(t *testing.T, c *usedCluster) {
		next := newRevisionWithServerFlag(t, "--v=2")
		c.withdrawAccessDuringChange(next)
		time.Sleep(time.Hour)
		c.accessRequests = 0
		c.denyAgentWhile(func() bool { return c.accessRequests > 1 })
		c.mustApply(next, lifecycle.Refused, "is not retried")
	})
}

func TestRollout_ConfirmsAChangeThatKeepsTheAgentsAccess(t *testing.T) {
	runUsedCluster(t, "a good change takes no longer than its soak", func(t *testing.T, c *usedCluster) {
		started := time.Now()
		c.mustApply(newRevisionWithServerFlag(t, "--v=2"), lifecycle.Confirmed)
		if took := time.Since(started); took > clusterSoak+time.Second || c.accessRequests > 6 {
			t.Errorf("the change took %s and %d tries", took, c.accessRequests)
		}
	})
	runUsedCluster(t, "a webhook may fail for almost two minutes after the restart", func(t *testing.T, c *usedCluster) {
		var restartedAt time.Time
		c.onHealthCheck = func() { restartedAt = time.Now() }
		c.denyAgentWhile(func() bool { return time.Since(restartedAt) < 115*time.Second })
		c.mustApply(newRevisionWithServerFlag(t, "--v=2"), lifecycle.Confirmed)
	})
	runUsedCluster(t, "access that was missing before is not required", func(t *testing.T, c *usedCluster) {
		c.denyAgentWhile(func() bool { return true })
		c.mustApply(newRevisionWithServerFlag(t, "--v=2"), lifecycle.Confirmed)
	})
	runUsedCluster(t, "an agent without slots is asked once", func(t *testing.T, c *usedCluster) {
		c.accessErr = func() error { return clusterchecks.ErrAccessNotApplicable }
		if c.mustApply(newRevisionWithServerFlag(t, deniesAgent), lifecycle.Confirmed); c.accessRequests != 1 {
			t.Errorf("there were %d tries, want 1", c.accessRequests)
		}
	})
	runUsedCluster(t, "an agent may give up its slots during the change", func(t *testing.T, c *usedCluster) {
		c.onHealthCheck = func() { c.accessErr = func() error { return clusterchecks.ErrAccessNotApplicable } }
		c.mustApply(newRevisionWithServerFlag(t, deniesAgent), lifecycle.Confirmed)
	})
	runUsedCluster(t, "without a webhook, another Pod's change does not ask", func(t *testing.T, c *usedCluster) {
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"vip": deniesAgent}), lifecycle.Confirmed)
	})
	runUsedCluster(t, "a deliberate lockout of the kubelet includes the agent", func(t *testing.T, c *usedCluster) {
		next := newRevisionWithServerFlag(t, deniesAgent)
		next.Overrides = []nodeselect.Override{guard.RehearsalCheck.OverrideFor(next.ContentID, rehearsal.CheckKubeletCredential)}
		c.mustApply(next, lifecycle.Confirmed)
	})
	runUsedCluster(t, "--alone during the change ends the check", func(t *testing.T, c *usedCluster) {
		c.IsAlone = func() bool { return c.hasArgument(deniesAgent) }
		c.mustApply(newRevisionWithServerFlag(t, deniesAgent), lifecycle.Confirmed)
	})
	runUsedCluster(t, "an irreversible change has no rollback", func(t *testing.T, c *usedCluster) {
		c.mustApply(newUsedRevision(t, "c2", map[string]string{"kube-apiserver": deniesAgent, "version": "v1.37.2"}), lifecycle.Confirmed)
	})
}
