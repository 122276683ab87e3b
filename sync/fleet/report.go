package fleet

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/status"
)

// Event is a notable occurrence on the node, to be published as a Kubernetes Event.
type Event struct {
	ID      string // ID is stable across repeated reports of the same event.
	Reason  string // Reason is a short identifier such as RolledBack or Degraded.
	Warning bool
	Message string
	Time    time.Time
}

const (
	// maxQueuedEvents limits the number of events that are waiting to be sent.
	maxQueuedEvents = 32
	// maxEventAge matches the time for which the API server retains Events.
	maxEventAge = time.Hour
)

// Report queues the node's status summary and events, and returns immediately. A newer summary replaces a queued one,
// and a full queue drops its oldest event. With rollout slots, the next SyncStatus publishes the summary in the same
// request as the rest of the status.
func (c *Cluster) Report(standing status.Summary, events ...Event) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.standing = standing
	c.events = append(c.events, events...)
	c.events = slices.Clone(c.events[max(0, len(c.events)-cmp.Or(c.config.Limits.QueuedEvents, maxQueuedEvents)):])
	wait.Wake(c.wake)
}

// Serve sends the reports that Report has queued until ctx is done. It then spends up to one more second on reports that
// it has not attempted yet. No background work continues after it returns.
func (c *Cluster) Serve(ctx context.Context) {
	if usesSlots := c.stateDir != ""; usesSlots {
		stopProgress := wait.Go(ctx, c.serveProgress)
		defer stopProgress()
	}
	sendCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(c.timeouts.shutdown, cancel) })()
	retryBackoff := backoff.ExponentialBackOff{InitialInterval: c.timeouts.initialBackoff, MaxInterval: c.timeouts.maxBackoff, Multiplier: 2}
	rejections := 0
	for {
		next, events := c.pendingReports()
		if next == nil && len(events) == 0 {
			c.config.Faults.Record(reportFault, nil) // The rejected events may have expired.
			rejections = 0
			select {
			case <-ctx.Done():
				// Check again, because select chooses at random if both channels are ready.
				if next, events := c.pendingReports(); next == nil && len(events) == 0 {
					return
				}
			case <-c.wake:
			}
			continue
		}
		err := c.sendReports(sendCtx, next, events)
		if err == nil {
			retryBackoff.Reset()
			if rejections >= rejectionWarningThreshold {
				c.config.Log.Info("resumed publishing the node status to the cluster")
			}
			rejections = 0
			continue
		}
		isPermanent := apiclient.IsPermanent(err)
		if isPermanent {
			rejections++
		}
		if isPermanent && rejections == rejectionWarningThreshold {
			c.config.Faults.Record(reportFault, err)
			c.config.Log.WithError(err).Warn("failed to publish the node status to the cluster; syncing is not affected")
		} else {
			c.config.Log.WithError(err).Debug("failed to publish the node status to the cluster; retrying")
		}
		delay := retryBackoff.NextBackOff()
		if !wait.Sleep(ctx, max(delay/2+wait.Jitter(c.config.Random, delay), apiclient.RetryAfter(err))) {
			return
		}
	}
}

// rejectionWarningThreshold is the number of consecutive rejections that triggers a warning. An API server rejects all
// clients for a few seconds after it starts.
const rejectionWarningThreshold = 3

// These are the faults of SyncStatus and of Serve. Their delay outlasts the longest backoff.
var (
	statusFault = faults.Fault{Summary: "the cluster rejects the node's status, so other nodes may wait for it", Fix: "run `perch check`", Delay: 5 * time.Minute}
	reportFault = faults.Fault{Summary: "the cluster rejects the node's Events or annotations", Fix: "run `perch check`", Delay: 5 * time.Minute}
)

// pendingReports returns the annotations and events that need to be sent. It drops events that the API server would no
// longer retain.
func (c *Cluster) pendingReports() (nodeMetadata, []Event) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.events = slices.DeleteFunc(c.events, func(e Event) bool { return time.Since(e.Time) > maxEventAge })
	if usesSlots := c.stateDir != ""; usesSlots || c.standing.Outcome == "" {
		return nil, slices.Clone(c.events)
	}
	next := c.buildMetadataWithoutSlots(c.standing)
	if c.isPublished(next) {
		next = nil
	}
	return next, slices.Clone(c.events)
}

// sendReports sends the annotations and events over a single connection, and then closes it.
func (c *Cluster) sendReports(ctx context.Context, next nodeMetadata, events []Event) error {
	client, err := newAPIClient(c.config, c.timeouts.request)
	if err != nil {
		return err
	}
	defer client.Close()
	if next != nil {
		if err := c.patchNode(ctx, client, next); err != nil {
			return err
		}
	}
	for _, e := range events {
		if err := client.createEvent(ctx, e); err != nil {
			return err
		}
		c.mutex.Lock()
		c.events = slices.DeleteFunc(c.events, func(other Event) bool { return other.ID == e.ID })
		c.mutex.Unlock()
	}
	return nil
}
