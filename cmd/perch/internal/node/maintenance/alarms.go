package maintenance

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/sync/etcd"
)

// hasLeftAlarm reports whether an alarm names a member with this ID that has already been removed.
func (c Cluster) hasLeftAlarm(ctx context.Context, id string) bool {
	status, _ := c.Etcd.Status(ctx, c.Member.Pod) // The caller has an error of its own.
	return id != "" && slices.ContainsFunc(status.MemberAlarms, func(a etcd.Alarm) bool { return a.MemberID == id && a.Member == "" })
}

// disarmAlarms ends the alarms of a removed member, which would keep its successor from joining, and explains the others.
func (c Cluster) disarmAlarms(ctx context.Context, id string) error {
	var count int
	// The removal of the leader causes an election.
	err := c.Operator.Await(ctx, removalTimeout, func() (err error) {
		count, err = c.Etcd.DisarmAlarmsOf(ctx, c.Member.Pod, id)
		return err
	})
	if err != nil {
		return fmt.Errorf("the member is removed, but: %w; if `perch etcd status` shows an alarm for it, run `perch etcd remove-member %s`", err, id)
	}
	if count > 0 {
		c.Operator.Reportf("Disarmed the alarms of member %s.", id)
	}
	status, _ := c.Etcd.Status(ctx, c.Member.Pod) // The next steps ask again.
	for _, alarm := range status.MemberAlarms {
		if alarm.MemberID != id {
			c.Operator.PrintField("Warning", fmt.Sprintf("the alarm %s still stops all writes, and with them a join; %s", alarm, adviseOnAlarm(alarm)))
		}
	}
	return nil
}

func adviseOnAlarm(alarm etcd.Alarm) string {
	switch {
	case alarm.Name == etcd.AlarmNoSpace:
		return "run `perch etcd defrag`"
	case alarm.MemberID != "":
		return "run `perch etcd remove-member " + alarm.MemberID + "` on a node that stays"
	default:
		return "it names no member; finish any undo that is running, or else restore a backup"
	}
}
