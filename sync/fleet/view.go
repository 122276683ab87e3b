package fleet

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// view caches the fleet state that an agent has read for one commit. The agent reads only as much as the decision
// requires, since a thousand nodes may be waiting. Parts that did not stop the node are reread only just before it
// proceeds.
type view struct {
	rule.Fleet
	// commit is the requested commit, and group is the node's own group.
	commit, group string
	// firstRequestAt is the time of the first request for the commit.
	firstRequestAt time.Time
	// lastDecision is the result of the previous request.
	lastDecision rule.Decision

	// membersReadAt is the time at which the group's members were last read.
	membersReadAt time.Time
	// laggingCount is the number of lagging nodes that were found in the preceding group.
	laggingCount int
	// progressedAt is the time at which laggingCount last changed.
	progressedAt time.Time
}

// maxMembersAge is how long the cached members of a full group remain valid.
const maxMembersAge = 30 * time.Second

// decide reads parts of the fleet's state until rule.Decide reaches a decision. Along the way, it publishes the commit
// that this node is requesting.
func (c *Cluster) decide(ctx context.Context, client *apiClient, want rule.Request, next nodeMetadata) (rule.Decision, error) {
	v := &c.view
	v.invalidate(want, time.Now())
	want.Since = v.firstRequestAt
	// If a request fails, the next call resumes from this group.
	v.lastDecision = rule.Decision{Group: v.lastDecision.Group}
	if v.Loaded&rule.PartMembers != 0 {
		// No other part is relevant until a slot has been released.
		holders := v.listHolders()
		if err := c.readPart(ctx, client, want, rule.PartSlots); err != nil {
			return v.lastDecision, err
		}
		// The cached members still have the previous holder in the queue, so a server would not know that it is next.
		hasOutdatedQueue := want.IsControlPlane && !slices.Equal(holders, v.listHolders())
		if d := rule.Decide(want, &v.Fleet); d.IsFull && !hasOutdatedQueue {
			v.lastDecision = d
			return d, nil
		}
		v.Loaded &^= rule.PartControl | rule.PartBlocked | rule.PartMembers
	}
	for {
		d := rule.Decide(want, &v.Fleet)
		if d.Missing == 0 {
			v.lastDecision = d
			v.adjustRetryDelay(want)
			if d.Group != "" {
				// No node in this group was eligible while an earlier group was unfinished.
				clear(v.EligibleSince)
			}
			for _, name := range d.Ahead {
				if _, known := v.EligibleSince[name]; !known {
					v.EligibleSince[name] = v.Now
				}
			}
			return d, nil
		}
		// Publish only after the block checks have passed, so that a refused request is not published.
		if d.Missing > rule.PartRollbacks && !want.IsFix {
			if err := c.patchNode(ctx, client, next); apiclient.HasStatusCode(err, http.StatusNotFound) {
				return d, &rule.RetryAfterError{After: missingNodeRetryInterval, Reason: fmt.Sprintf("commit %.12s is waiting: Node %s does not exist, so it cannot acquire a rollout slot; the kubelet "+
					"registers the Node at startup, and node.name must match the kubelet's node name",
					want.Commit, want.Node)}
			} else if err != nil {
				return d, err
			}
		}
		if err := c.readPart(ctx, client, want, d.Missing); err != nil {
			return d, err
		}
	}
}

func (v *view) listHolders() []string {
	return lists.Map(v.Groups[v.group].Slots, func(slot rule.Slot) string { return slot.Holder })
}

// invalidate discards the part that last stopped the node, and the parts that must be fresh before it may proceed.
func (v *view) invalidate(want rule.Request, now time.Time) {
	if v.commit != want.Commit || v.group != want.Place.Group.Name {
		*v = view{commit: want.Commit, group: want.Place.Group.Name, firstRequestAt: now}
		v.Groups = map[string]rule.Group{}
		v.DeletedHolders = map[string]bool{}
		v.EligibleSince = map[string]time.Time{}
	}
	v.Now = now
	// The blocks of deleted Nodes are reread from the slots, because the commit may have succeeded there since.
	v.Departed = nil
	var wait *rule.RetryAfterError
	switch {
	case want.IsFix: // Fixes are rare, so nothing is cached.
		v.Loaded = 0
	case v.lastDecision.IsFull && now.Sub(v.membersReadAt) < maxMembersAge:
		v.Loaded &^= rule.PartSlots | rule.PartOtherGroups | rule.PartRecheck
	case v.lastDecision.Part == rule.PartMembers, v.lastDecision.Err == nil: // Another node may have acquired the slot first.
		v.Loaded &= rule.PartRollbacks | rule.PartLagging | rule.PartNearestGroups
	case errors.As(v.lastDecision.Err, &wait) && wait.IsSoaking: // Only a new fleet file can shorten a soak.
		v.Loaded &= rule.PartRollbacks | rule.PartNearestGroups
	case v.lastDecision.Part > rule.PartRollbacks:
		v.Loaded &= rule.PartRollbacks
	default:
		v.Loaded = 0
	}
}

// These are the intervals for rechecking earlier groups. They are checked rarely unless the immediately preceding group
// is changing. In that case, the interval grows with the time since that group last made progress.
const (
	distantGroupInterval      = 30 * time.Second
	minPrecedingGroupInterval = 3 * time.Second
	maxPrecedingGroupInterval = 20 * time.Second
)

// adjustRetryDelay sets the retry delay for a node that is waiting for lagging nodes in an earlier group.
func (v *view) adjustRetryDelay(want rule.Request) {
	var wait *rule.RetryAfterError
	if v.lastDecision.Part != rule.PartLagging || !errors.As(v.lastDecision.Err, &wait) {
		return
	}
	wait.After = distantGroupInterval
	if earlier := want.Place.Before; v.lastDecision.Group != earlier[len(earlier)-1].Name {
		return
	}
	if lagging := len(v.Lagging); lagging != v.laggingCount {
		v.laggingCount = lagging
		v.progressedAt = v.Now
	}
	wait.After = min(max(v.Now.Sub(v.progressedAt)/4, minPrecedingGroupInterval), maxPrecedingGroupInterval)
	if want.IsControlPlane && v.Now.Sub(v.progressedAt) < rule.EagerTimeout {
		wait.After = minPrecedingGroupInterval
	}
}
