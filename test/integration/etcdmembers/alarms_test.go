//go:build e2e

package etcdmembers

import (
	"context"
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/sync/etcd"
)

func TestClient_DisarmsTheAlarmsOfOneMember(t *testing.T) {
	c := newCluster(t, "3.6", "3.6", "3.6")
	local, client := c.members[0], c.perch()
	var ids []string
	for _, m := range c.members[1:] {
		id := m.status(t).Header.MemberId
		ids = append(ids, fmt.Sprintf("%x", id))
		local.must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := pb.NewMaintenanceClient(conn).Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_CORRUPT, MemberID: id})
			return err
		})
	}
	if count, err := client.DisarmAlarmsOf(t.Context(), local.pod(), ids[0]); count != 1 || err != nil {
		t.Fatalf("disarmed %d alarms: %v", count, err)
	}
	eventually(t, "only the other member's alarm remains", func() error {
		status, err := client.Status(t.Context(), local.pod())
		if want := []etcd.Alarm{{Name: "CORRUPT", MemberID: ids[1], Member: c.members[2].name}}; err == nil && !slices.Equal(status.MemberAlarms, want) {
			return fmt.Errorf("the alarms are %v, want %v", status.MemberAlarms, want)
		}
		return err
	})
}
