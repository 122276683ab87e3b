package etcd

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Not every change holds a rollout slot, so each member is also assigned a wall-clock time slice and may begin a change
// only at its start. That start window ends long before the next member's slice, by which time a stopped member is
// observed to be down. The clock skew between members must be less than startWindow.
const (
	timeSliceDuration = 15 * time.Second
	startWindow       = 5 * time.Second
)

// TimeSliceDelay returns the time until the time slice of Pod old's member. Without this delay, agents that receive the
// same command at once would all pass the quorum check and break the quorum together. The delay is less than 15 seconds
// per member. It is 0 for a single member, and for a member that does not respond and is therefore not part of a
// quorum.
func (e *Client) TimeSliceDelay(ctx context.Context, old *corev1.Pod) time.Duration {
	a, err := e.locateMember(old)
	if err != nil {
		return 0
	}
	status, members, _, err := e.queryLocalMember(ctx, a)
	if err != nil {
		return 0
	}
	var ids []uint64
	for _, m := range members {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return timeSliceDelay(time.Now(), slices.Index(ids, status.Header.GetMemberId()), len(ids))
}

func timeSliceDelay(now time.Time, index, memberCount int) time.Duration {
	if index < 0 || memberCount < 2 {
		return 0
	}
	cycle := timeSliceDuration * time.Duration(memberCount)
	elapsed := (time.Duration(now.UnixNano())%cycle - timeSliceDuration*time.Duration(index) + cycle) % cycle
	if elapsed < startWindow {
		return 0
	}
	return cycle - elapsed
}
