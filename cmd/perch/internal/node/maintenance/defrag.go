package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/etcd"
)

const (
	// minUnusedPercent is the share of a database below which a defragmentation is not worth its stall.
	minUnusedPercent = 10
	// maxSizePercent is the share of its quota above which a database would soon raise the alarm again.
	maxSizePercent = 90
	// readyTimeout limits the wait for a backup to end, and for a member to respond again.
	readyTimeout = 10 * time.Minute
	// settleDelay lets a member catch up after its defragmentation, and lets all members finish a compaction.
	settleDelay = 2 * time.Second
)

// Defragment defragments the members one at a time, with the leader last. If the database is full, it compacts first and
// disarms the alarms afterward.
func (c Cluster) Defragment(ctx context.Context) error {
	status, err := c.readHealthyStatus(ctx)
	if err != nil {
		return operator.Refuse("%v; a member serves nothing while it is defragmented, so all others must be healthy; %s", err, adviseOnUnhealthyCluster(status))
	}
	isFull := len(status.Alarms) > 0
	if !isFull && c.findNext(status, nil) == nil {
		c.Operator.Reportf("No member has more than %d%% of its database unused. Nothing was changed.", minUnusedPercent)
		return nil
	}
	if !isFull { // With a full database, the compaction comes first, because a restart needs it too.
		if err := c.checkVersions(status); err != nil {
			return err
		}
	}
	c.showDefragmentation(status)
	if isConfirmed, err := c.Operator.Approve("Defragment now? Requests to each member stall meanwhile."); !isConfirmed {
		return err
	}
	if isFull {
		// The API server cannot compact, because it starts each compaction with a write.
		c.Operator.Reportf("Compacting up to revision %d.", status.Local().Revision)
		if err := c.Etcd.Compact(ctx, c.Member.Pod, status.Local().Revision); err != nil {
			return err
		}
	}
	for done := []string{}; ; {
		if isFull || len(done) > 0 {
			wait.Sleep(ctx, settleDelay)
		}
		var next *etcd.MemberStatus
		if status, next, err = c.awaitTurn(ctx, done); err != nil {
			return err
		}
		if next == nil {
			break
		}
		if err := c.defragmentMember(ctx, status, *next); err != nil {
			return err
		}
		done = append(done, next.ID)
	}
	return c.finishDefragmentation(ctx, status)
}

// readHealthyStatus returns an error unless every member responds and follows a leader.
func (c Cluster) readHealthyStatus(ctx context.Context) (etcd.ClusterStatus, error) {
	status, err := c.Etcd.Status(ctx, c.Member.Pod)
	if err != nil {
		return status, err
	}
	for _, m := range status.Members {
		if m.Error != "" || !m.HasLeader || m.IsLearner {
			return status, fmt.Errorf("member %s is down, has no leader or is a learner", m.Name)
		}
	}
	if i := slices.IndexFunc(status.Alarms, func(alarm string) bool { return alarm != etcd.AlarmNoSpace }); i >= 0 {
		return status, fmt.Errorf("etcd has the alarm %s", status.Alarms[i])
	}
	return status, nil
}

// adviseOnUnhealthyCluster returns the next step for a cluster that cannot be defragmented. etcd changes its members even
// while its database is full.
func adviseOnUnhealthyCluster(status etcd.ClusterStatus) string {
	i := slices.IndexFunc(status.Members, func(m etcd.MemberStatus) bool { return m.Error != "" || m.IsLearner })
	switch {
	case len(status.Members) > 0 && !status.HasQuorum:
		return "start the members that are down, or run `perch etcd restore --from-member`"
	case i >= 0:
		return fmt.Sprintf("repair that member, or run `perch etcd remove-member %s` and then this command again", cmp.Or(status.Members[i].Name, status.Members[i].ID))
	default:
		return "see `perch etcd status`"
	}
}

// findNext returns the member to defragment next, or nil.
func (c Cluster) findNext(status etcd.ClusterStatus, done []string) (next *etcd.MemberStatus) {
	for _, m := range status.Members {
		isWorthwhile := m.SizeBytes-m.InUseBytes > m.SizeBytes/100*minUnusedPercent
		isNeeded := c.DefragmentsAll || isWorthwhile || (len(status.Alarms) > 0 && isNearQuota(m))
		if isNeeded && !slices.Contains(done, m.ID) && (next == nil || next.IsLeader) {
			next = &m
		}
	}
	return next
}

func isNearQuota(m etcd.MemberStatus) bool {
	return m.QuotaBytes > 0 && m.SizeBytes > m.QuotaBytes/100*maxSizePercent
}

func (c Cluster) checkVersions(status etcd.ClusterStatus) error {
	for _, m := range status.Members {
		if !etcd.CanDefragmentOnline(m.Version, len(status.Members) == 1) {
			v, _ := version.ParseGeneric(m.Version) // Without a version, the flag is that of the newest.
			return operator.Refuse("member %s runs etcd %s, which can be damaged if it is defragmented while it runs; add %s to etcd's manifests instead, "+
				"so that each member defragments whenever it restarts, as docs/disaster.md describes", m.Name, m.Version, etcd.StartupDefragmentationFlag(v))
		}
	}
	return nil
}

func (c Cluster) showDefragmentation(status etcd.ClusterStatus) {
	var members []string
	for _, m := range status.Members {
		members = append(members, fmt.Sprintf("%s (%s, of which %s in use)", m.Name, explain.FormatSize(m.SizeBytes), explain.FormatSize(m.InUseBytes)))
	}
	if len(status.Alarms) > 0 {
		c.Operator.PrintField("Full", "the history is compacted first, which makes watchers list again, and the alarms are disarmed afterward")
	}
	c.Operator.PrintField("Members", strings.Join(members, ", ")+"; one at a time, and the leader last")
	if len(status.Members) > 1 {
		c.Operator.PrintField("Disks", "each member needs its size in use as free space; perch can check that only on this node")
	}
}

// awaitTurn waits until all members are healthy, no snapshot of the next one is being taken, and no agent is about to stop a
// member. It returns a nil member if none is left.
func (c Cluster) awaitTurn(ctx context.Context, done []string) (status etcd.ClusterStatus, next *etcd.MemberStatus, err error) {
	var hasWarned bool
	check := func() error {
		if status, err = c.readHealthyStatus(ctx); err != nil {
			return err
		}
		if next = c.findNext(status, done); next == nil {
			return nil
		}
		isStreaming, err := c.Etcd.IsStreamingSnapshot(ctx, c.Member.Pod, *next)
		if err != nil && !hasWarned {
			hasWarned = true
			c.Operator.Reportf("Warning: perch cannot tell whether a backup is running: %v.", err)
		}
		if isStreaming {
			return fmt.Errorf("a snapshot of member %s is being taken", next.Name)
		}
		// A full database grants no lock, but then no agent changes a member either.
		if err := c.Etcd.TryLock(ctx, c.Member.Pod, nil); errors.Is(err, etcd.ErrLocked) || errors.Is(err, etcd.ErrLockUnknown) {
			return errors.New("the restart lock is still held")
		}
		return nil
	}
	if err := c.Operator.Await(ctx, readyTimeout, check); err != nil {
		return status, nil, fmt.Errorf("stopped waiting: %w; run the command again to continue", err)
	}
	return status, next, nil
}

func (c Cluster) defragmentMember(ctx context.Context, status etcd.ClusterStatus, m etcd.MemberStatus) error {
	if err := c.checkVersions(status); err != nil {
		return err
	}
	// Members usually have equal disks, so this node's stands for the others until it has gained room itself.
	if err := etcd.LocateData(c.Member).CheckRoomToDefragment(m.InUseBytes); err != nil {
		return operator.Refuse("%v; free up space first", err)
	}
	c.Operator.Reportf("Defragmenting %s.", m.Name)
	return c.Etcd.Defragment(ctx, c.Member.Pod, m)
}

func (c Cluster) finishDefragmentation(ctx context.Context, status etcd.ClusterStatus) error {
	for _, m := range status.Members {
		c.Operator.Reportf("%s now has %s.", m.Name, explain.FormatSize(m.SizeBytes))
	}
	if len(status.Alarms) == 0 {
		return nil
	}
	if i := slices.IndexFunc(status.Members, isNearQuota); i >= 0 {
		return fmt.Errorf("member %s still has more than %d%% of its quota, so the alarm stays; delete objects or raise --quota-backend-bytes, and run the command again",
			status.Members[i].Name, maxSizePercent)
	}
	if _, err := c.Etcd.DisarmAlarms(ctx, c.Member.Pod); err != nil {
		return err
	}
	c.Operator.Reportf("Disarmed the alarms. etcd accepts writes again.")
	return nil
}
