package etcd

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Not every change has a rollout slot, so each member also has a time slice by the clock in which it may begin. That ends long before the next member's,
// so a member that was taken down is seen as down by then. The members' clocks must differ by less than beginWithin.
const (
	ownTime     = 15 * time.Second
	beginWithin = 5 * time.Second
)

// Stagger returns the wait until the time slice of Pod old's member. Without it, agents that get the same order at once would all be allowed to go, and
// take down the quorum together. The wait is under 15 s for each member. It is 0 for a single member, or for one that does not answer and so is in no
// quorum.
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
