package maintenance

import (
	"context"
	"fmt"
	"slices"

	"github.com/perch-gitops/perch/sync/etcd"
)

// readComparedStatus returns the status, with the members' hashes if etcd has found damaged data.
func (c Cluster) readComparedStatus(ctx context.Context) (etcd.ClusterStatus, error) {
	status, err := c.Etcd.Status(ctx, c.Member.Pod)
	if err == nil {
		status.CompareHashes(ctx)
	}
	return status, err
}

// hasLeftAlarm reports whether an alarm names a member with this ID that has already been removed.
func hasLeftAlarm(status etcd.ClusterStatus, id string) bool {
	return id != "" && slices.ContainsFunc(status.MemberAlarms, func(a etcd.Alarm) bool { return a.MemberID == id && a.Member == "" })
}

// disarmAlarms ends the alarms that a removed member has caused, which would keep its successor from joining, and explains the others.
func (c Cluster) disarmAlarms(ctx context.Context, id string, wasDamaged bool) error {
	var status etcd.ClusterStatus
	// The removal of the leader causes an election.
	err := c.Operator.Await(ctx, removalTimeout, func() (err error) {
		if status, err = c.readComparedStatus(ctx); err != nil {
			return err
		}
		status.MemberAlarms, err = c.disarmResolvedAlarms(ctx, status, id, wasDamaged)
		return err
	})
	if err != nil {
		return fmt.Errorf("the member is removed, but: %w; if `perch etcd status` shows an alarm, follow its advice", err)
	}
	c.Operator.PrintField("Hashes now", status.DescribeHashes())
	for _, alarm := range status.MemberAlarms {
		advice := status.AdviseOnCorruption()
		if alarm.Name == etcd.AlarmNoSpace {
			advice = "run `perch etcd defrag`"
		}
		c.Operator.PrintField("Warning", fmt.Sprintf("the alarm %s still stops all writes, and with them a join; %s", alarm, advice))
	}
	return nil
}

// disarmResolvedAlarms ends the alarms that the removal of a member has resolved, and returns the others.
func (c Cluster) disarmResolvedAlarms(ctx context.Context, status etcd.ClusterStatus, id string, wasDamaged bool) ([]etcd.Alarm, error) {
	remaining := slices.Clone(status.MemberAlarms)
	if status.Hashes.Result == etcd.HashesDiffer { // A damaged member remains, and clients would write its data back.
		return remaining, nil
	}
	if wasDamaged && status.Hashes.Result == etcd.HashesAgree {
		if err := c.Etcd.DisarmCorruption(ctx, c.Member.Pod, status.Members); err != nil {
			return nil, err
		}
		c.Operator.Reportf("Disarmed the alarm CORRUPT that member %s has caused.", id)
		remaining = slices.DeleteFunc(remaining, etcd.Alarm.IsCorruption)
	}
	count, err := c.Etcd.DisarmAlarmsOf(ctx, c.Member.Pod, id)
	if count > 0 {
		c.Operator.Reportf("Disarmed the alarms of member %s.", id)
	}
	return slices.DeleteFunc(remaining, func(a etcd.Alarm) bool { return a.MemberID == id }), err
}
