package etcd

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Not each change has a rollout slot that says who is first, so each member has a time of its own by the clock, in which it may begin. It ends long before the next member's, so that a
// member that was taken down is seen to be down by then. Clocks of one etcd cluster may be apart by less than beginWithin.
const (
	ownTime     = 15 * time.Second
	beginWithin = 5 * time.Second
)

// Stagger is for how long to wait before the member whose Pod is old is changed. Agents that are told the same at the same
// moment would else ask etcd before any of them has done anything, all be allowed it, and take down a quorum together. It is less than 15 s for each
// member there is, and 0 where there is one, or where this one answers nobody: it keeps up no quorum then.
func (e *Etcd) Stagger(ctx context.Context, old *corev1.Pod) time.Duration {
	a, err := e.access(old)
	if err != nil {
		return 0
	}
	own, listed, _, err := e.start(ctx, a)
	if err != nil {
		return 0
	}
	var ids []uint64
	for _, m := range listed {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return untilOwnTime(time.Now(), slices.Index(ids, own.Header.GetMemberId()), len(ids))
}

func untilOwnTime(now time.Time, member, members int) time.Duration {
	if member < 0 || members < 2 {
		return 0
	}
	round := ownTime * time.Duration(members)
	since := (time.Duration(now.UnixNano())%round - ownTime*time.Duration(member) + round) % round
	if since < beginWithin {
		return 0
	}
	return round - since
}
