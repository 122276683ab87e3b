//go:build scale

package scale

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// push is what Git has.
type push struct {
	commit  atomic.Pointer[string]
	upgrade time.Duration // how long a node takes for it
}

func newPush() *push {
	p := &push{}
	p.is(0)
	return p
}

func (p *push) is(number int) string {
	commit := fmt.Sprintf("%040x", number+0xabc0)
	p.commit.Store(&commit)
	return commit
}

// poll is how often an agent polls Git, by default.
const poll = 30 * time.Second

// node is an agent without a kubelet, files and Git: it asks sync/fleet what cmd/perch asks, at the moments at which sync/agent does.
type node struct {
	name, dir, kubeconfig string
	number                int
	place                 nodeselect.Place
	push                  *push
	log                   logrus.FieldLogger
	stop                  context.CancelFunc
	ended                 sync.WaitGroup

	// What is on its disk; the agent's goroutine writes it, and others read.
	running  atomic.Pointer[string]
	changing atomic.Bool
	past     state.State
	refused  atomic.Pointer[string]
}

func (n *node) begin(ctx context.Context) {
	ctx, n.stop = context.WithCancel(ctx)
	config := fleet.Config{Access: apiclient.Access{Kubeconfig: n.kubeconfig, Node: n.name, Namespace: "perch-system", Version: "v0", Log: n.log}}
	cluster := fleet.New(config, n.dir)
	n.ended.Go(func() { cluster.Serve(ctx) })
	n.ended.Go(func() { n.run(ctx, cluster) })
}

// kill leaves what is on the disk.
func (n *node) kill() {
	if n.stop != nil {
		n.stop()
		n.ended.Wait()
	}
}

func (n *node) runs(commit string) bool {
	running := n.running.Load()
	return running != nil && *running == commit
}

func (n *node) run(ctx context.Context, cluster *fleet.Cluster) {
	sleep(ctx, rand.N(poll/3)) // agents do not start, or poll Git, in step
	for ctx.Err() == nil {
		looked := time.Now()
		wanted := *n.push.commit.Load()
		for ctx.Err() == nil {
			again := n.sync(ctx, cluster, wanted)
			left := poll - time.Since(looked)
			if again == 0 || again >= left {
				sleep(ctx, max(left, 0)+rand.N(poll/10))
				break
			}
			sleep(ctx, max(again, 100*time.Millisecond))
		}
	}
}

// sync returns when to ask again, if before the next poll of Git.
func (n *node) sync(ctx context.Context, cluster *fleet.Cluster, wanted string) time.Duration {
	now := status.Node{Place: &n.place, Desired: revision(wanted), Records: n.past.Records, Facts: n.past.Facts}
	if running := n.running.Load(); running != nil {
		now.Confirmed = revision(*running)
	} else { // who runs nothing yet asks nobody
		n.changing.Store(true)
	}
	var again time.Duration
	if !now.IsDesiredConfirmed() || n.changing.Load() {
		again = n.change(ctx, cluster, &now)
	}
	if ctx.Err() != nil || n.changing.Load() {
		return again
	}
	if settles := cluster.SyncStatus(ctx, now); settles != 0 && (again == 0 || settles < again) {
		again = settles
	}
	return again
}

func revision(commit string) *state.Origin {
	return &state.Origin{Commit: commit, Digest: commit}
}

// change is a short sleep instead of an upgrade.
func (n *node) change(ctx context.Context, cluster *fleet.Cluster, now *status.Node) time.Duration {
	began := time.Now()
	if !n.changing.Load() {
		now.Wait = &state.Wait{Check: lifecycle.CheckSlot}
		err := cluster.Acquire(ctx, *now, false)
		var wait *rule.RetryAfterError
		if errors.As(err, &wait) {
			return wait.After
		}
		if err != nil {
			if ctx.Err() == nil {
				n.refused.Store(new(err.Error()))
			}
			return 0
		}
		n.changing.Store(true)
	}
	now.Wait = nil
	if now.Confirmed != nil && !sleep(ctx, n.push.upgrade*9/10+rand.N(n.push.upgrade/5)) {
		return 0
	}
	if now.Confirmed != nil && n.number%10 == 3 { // is not healthy at first
		unhealthy := *now
		unhealthy.InProgress = &state.Transaction{}
		cluster.SyncStatus(ctx, unhealthy)
		if !sleep(ctx, n.push.upgrade) {
			return 0
		}
	}
	n.running.Store(&now.Desired.Commit)
	ended := time.Now().UTC().Truncate(time.Second) // as an agent records it; a later one would count as another change, after which the node soaks anew
	n.past.AddRecord(state.Record{Origin: *now.Desired, Outcome: lifecycle.Confirmed, Started: began.UTC(), Ended: ended})
	n.changing.Store(false)
	now.Confirmed, now.Records, now.Facts = now.Desired, n.past.Records, n.past.Facts
	commit := now.Desired.Commit
	cluster.Report(status.Summary{Outcome: lifecycle.Confirmed, Confirmed: *now.Desired, Since: time.Now()},
		fleet.Event{ID: n.name + commit, Reason: string(lifecycle.Confirmed), Message: "commit " + commit[:12] + " runs", Time: time.Now()})
	return 0
}

// sleep returns false if the context ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
