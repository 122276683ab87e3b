package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/clusterchecks"
)

// addsPolicy is an argument whose effect on the agent's writes each test defines.
const addsPolicy = "--admission-control-config-file=/policy.yaml"

var (
	agentWrites = []string{"createLease", "patchNode", "updateLease"}

	errWriteDenied = errors.New("422 denied by a policy")
	errWebhookDown = fmt.Errorf("%w: failed calling webhook", clusterchecks.ErrNoVerdict)
	// errNotTried stands for a write whose object is gone.
	errNotTried = errors.New("not tried")
)

// failWrites sets the results of the agent's writes without and with the argument addsPolicy.
func (c *usedCluster) failWrites(before, after clusterchecks.WriteResults) {
	c.writeErr = func(write string) error {
		if c.hasArgument(addsPolicy) {
			return after[write]
		}
		return before[write]
	}
}

func TestRollout_ChecksEachWriteOfTheAgent(t *testing.T) {
	type results = clusterchecks.WriteResults
	denied := results{"createLease": errWriteDenied}
	down := results{"createLease": errWebhookDown, "updateLease": errWebhookDown}
	for name, test := range map[string]struct {
		before, after results
		peers         []results
		wantRollback  bool
		wantWarning   bool
	}{
		"a policy admits all writes":       {},
		"a policy denies the creation":     {after: denied, wantRollback: true},
		"a policy denies the update":       {after: results{"updateLease": errWriteDenied}, wantRollback: true},
		"a policy denies the patch":        {after: results{"patchNode": errWriteDenied}, wantRollback: true},
		"a write was denied before":        {before: denied, after: denied},
		"the others are still checked":     {before: denied, after: results{"createLease": errWriteDenied, "patchNode": errWriteDenied}, wantRollback: true},
		"the Lease is gone":                {after: results{"updateLease": errNotTried}},
		"a write was not tried before":     {before: results{"updateLease": errNotTried}, after: results{"updateLease": errWriteDenied}},
		"the other servers deny the write": {after: down, peers: []results{denied}, wantRollback: true},
		"a webhook is down everywhere":     {after: down, peers: []results{down, down}, wantWarning: true},
		"one server reaches the webhook":   {after: down, peers: []results{down, {"createLease": nil}}, wantRollback: true},
		"other servers fail other writes":  {after: down, peers: []results{{"createLease": errWebhookDown, "updateLease": nil}}, wantRollback: true},
		"no other server can be asked":     {after: down, wantRollback: true},
		"an outage excuses no denial": {
			after: results{"createLease": errWebhookDown, "patchNode": errWriteDenied}, peers: []results{down}, wantRollback: true,
		},
	} {
		runUsedCluster(t, name, func(t *testing.T, c *usedCluster) {
			c.failWrites(test.before, test.after)
			c.peerWrites = func() []results {
				if !errors.Is(test.after["createLease"], errWebhookDown) {
					t.Error("the other servers were asked about a denial")
				}
				return test.peers
			}
			next := newRevisionWithServerFlag(t, addsPolicy)
			if !test.wantRollback {
				c.mustApply(next, lifecycle.Confirmed)
			} else if c.mustApply(next, lifecycle.RolledBack, "served the agent before the change"); !c.isBlocked(next) {
				t.Error("the revision is not blocked")
			}
			if warnings := clusterchecks.Warnings(c.Store.State()); (len(warnings) > 0) != test.wantWarning {
				t.Errorf("warnings = %v, want one: %t", warnings, test.wantWarning)
			}
		})
	}
}

func TestRollout_ToleratesBriefFailuresOfTheAgentsWrites(t *testing.T) {
	runUsedCluster(t, "failures that take turns before the change exempt no write", func(t *testing.T, c *usedCluster) {
		c.writeErr = func(write string) error {
			failsFirst := write == "createLease" && c.accessRequests == 1
			failsLater := write == "updateLease" && c.accessRequests > 1
			if failsFirst || failsLater {
				return errWriteDenied
			}
			return nil
		}
		c.mustApply(newRevisionWithServerFlag(t, addsPolicy), lifecycle.RolledBack)
	})
	runUsedCluster(t, "one failure before the change does not exempt that write", func(t *testing.T, c *usedCluster) {
		c.writeErr = func(string) error {
			if c.accessRequests == 1 || c.hasArgument(addsPolicy) {
				return errWriteDenied
			}
			return nil
		}
		c.mustApply(newRevisionWithServerFlag(t, addsPolicy), lifecycle.RolledBack)
	})
	runUsedCluster(t, "a brief outage of a webhook causes no warning", func(t *testing.T, c *usedCluster) {
		c.writeErr = func(string) error {
			if c.accessRequests > 1 && c.accessRequests < 10 {
				return errWebhookDown
			}
			return nil
		}
		c.peerWrites = func() []clusterchecks.WriteResults {
			t.Error("the other servers were asked")
			return nil
		}
		c.mustApply(newRevisionWithServerFlag(t, addsPolicy), lifecycle.Confirmed)
	})
	runUsedCluster(t, "a webhook may recover while the other servers are asked", func(t *testing.T, c *usedCluster) {
		c.failWrites(nil, clusterchecks.WriteResults{"patchNode": errWebhookDown})
		c.peerWrites = func() []clusterchecks.WriteResults {
			c.writeErr = nil
			return []clusterchecks.WriteResults{{"patchNode": nil}}
		}
		c.mustApply(newRevisionWithServerFlag(t, addsPolicy), lifecycle.Confirmed)
	})
}

func TestRollout_RemembersTheAgentsWrites(t *testing.T) {
	denied := clusterchecks.WriteResults{"updateLease": errWriteDenied}
	for name, want := range map[string]lifecycle.Outcome{"this release": lifecycle.RolledBack, "0.11.0": lifecycle.Confirmed} {
		runUsedCluster(t, "a change of "+name+" is resumed", func(t *testing.T, c *usedCluster) {
			ctx, cancel := context.WithCancel(t.Context())
			c.onHealthCheck = cancel
			c.failWrites(nil, denied)
			if outcome, _ := c.Apply(ctx, newRevisionWithServerFlag(t, addsPolicy)); outcome != lifecycle.Interrupted {
				t.Fatalf("outcome = %s, want an interruption", outcome)
			}
			if name == "0.11.0" { // That release has not found out whether the write was admitted before.
				stored := c.Store.State()
				stored.InProgress.AgentWrites = nil
				if err := c.Store.Save(stored); err != nil {
					t.Fatal(err)
				}
			}
			c.stop()
			c.start()
			c.connect()
			if outcome, err := c.Resume(t.Context()); outcome != want {
				t.Errorf("outcome = %s, %v; want %s", outcome, err, want)
			}
		})
	}
	runUsedCluster(t, "a denial that outlasts the rollback blames nothing, and delays the retry", func(t *testing.T, c *usedCluster) {
		always := clusterchecks.WriteResults{"createLease": errWriteDenied}
		c.failWrites(always, always)
		c.onHealthCheck = func() { c.failWrites(denied, denied) }
		next := newRevisionWithServerFlag(t, addsPolicy)
		if c.mustApply(next, lifecycle.RolledBack); c.isBlocked(next) {
			t.Error("the revision is blocked")
		}
		c.onHealthCheck = func() {}
		time.Sleep(time.Hour)
		c.mustApply(next, lifecycle.Refused, "is not retried", errWriteDenied.Error())
		c.failWrites(always, always)
		c.mustApply(next, lifecycle.Confirmed)
	})
}
