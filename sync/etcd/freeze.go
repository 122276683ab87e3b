package etcd

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
)

// A frozen cluster has the same data on all members, so that each can be restored from its own snapshot.
//
// The alarm CORRUPT passes through the log like a write. After it, a member applies no write, and not even the expiration of
// a lease (server/etcdserver/apply/corrupt.go). An alarm is stored in the database with a member ID that etcd does not check
// (server/etcdserver/api/v3alarm). perch's own alarm has a marker there, followed by the revision for the restored cluster.
const (
	freezeMarker       = 0x7065
	freezeRevisionBits = 48
)

// Freeze stops all changes to the data of a Pod's cluster until its alarms are disarmed. Every member then reports the
// revision as its FrozenRevision.
func (e *Client) Freeze(ctx context.Context, pod *corev1.Pod, revision int64) error {
	if revision <= 0 || revision >= 1<<freezeRevisionBits {
		return fmt.Errorf("freeze etcd: revision %d is out of range", revision)
	}
	memberID := freezeMarker<<freezeRevisionBits | uint64(revision)
	err := e.callMember(ctx, pod, nil, e.config.Timeout, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := etcdserverpb.NewMaintenanceClient(conn).Alarm(ctx, &etcdserverpb.AlarmRequest{
			Action: etcdserverpb.AlarmRequest_ACTIVATE, Alarm: etcdserverpb.AlarmType_CORRUPT, MemberID: memberID,
		})
		return err
	})
	if err != nil {
		return fmt.Errorf("freeze etcd: %w", err)
	}
	return nil
}

// decodeFrozenRevision returns the revision in the member ID of perch's own alarm, and zero for any other ID.
func decodeFrozenRevision(memberID uint64) int64 {
	if memberID>>freezeRevisionBits != freezeMarker {
		return 0
	}
	return int64(memberID & (1<<freezeRevisionBits - 1))
}

// corruptAlarmPattern matches the text of an alarm among the errors of a status (server/etcdserver/api/v3rpc/maintenance.go).
var corruptAlarmPattern = regexp.MustCompile(`memberID:\s*(\d+)\s+alarm:\s*CORRUPT`)

func findFrozenRevision(status *etcdserverpb.StatusResponse) (revision int64) {
	for _, text := range status.GetErrors() {
		if match := corruptAlarmPattern.FindStringSubmatch(text); match != nil {
			memberID, _ := strconv.ParseUint(match[1], 10, 64) // A number that is too large has no marker.
			revision = max(revision, decodeFrozenRevision(memberID))
		}
	}
	return revision
}

// readFrozenRevision reads the keys of the alarm bucket, which are encoded AlarmMembers (server/storage/schema/alarm.go).
func readFrozenRevision(alarms *bbolt.Bucket) (revision int64) {
	cursor := alarms.Cursor()
	for key, _ := cursor.First(); key != nil; key, _ = cursor.Next() {
		if fields, _ := decodeFields(key); fields[2] == uint64(etcdserverpb.AlarmType_CORRUPT) {
			revision = max(revision, decodeFrozenRevision(fields[1]))
		}
	}
	return revision
}
