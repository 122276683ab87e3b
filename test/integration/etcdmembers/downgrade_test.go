//go:build e2e

package etcdmembers

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
)

func (m *member) dataFormat(t *testing.T) etcd.DataFormat {
	return m.cluster.perch().DataFormat(t.Context(), render.Manifest{Pod: m.pod()})
}

func (m *member) wantDataFormat(t *testing.T, storageVersion string, isDowngradeEnabled bool) {
	t.Helper()
	m.awaitStorageVersion(t, storageVersion)
	got := m.dataFormat(t)
	if got.StorageVersion.String() != storageVersion+".0" || got.IsDowngradeEnabled != isDowngradeEnabled {
		t.Fatalf("DataFormat() = %+v, want version %s and an enabled downgrade = %t", got, storageVersion, isDowngradeEnabled)
	}
}

// replaceBinary restarts a member with another version of etcd.
func (m *member) replaceBinary(t *testing.T, version string) {
	t.Helper()
	m.stop(t)
	m.version = version
	m.start(t)
}

func TestDataFormat_PredictsWhetherAnOlderEtcdStarts(t *testing.T) {
	t.Run("it starts only once the downgrade is enabled", func(t *testing.T) {
		m := newCluster(t, "3.7").members[0]
		m.wantDataFormat(t, "3.7", false)
		m.replaceBinary(t, "3.6")
		eventually(t, "etcd 3.6 rejects the data", func() error {
			log, err := os.ReadFile(m.data() + ".log")
			if err == nil && !strings.Contains(string(log), "is not supported") {
				err = fmt.Errorf("its log has no such error:\n%s", log)
			}
			return err
		})
		m.kill()
		if got := m.dataFormat(t); got.StorageVersion != nil {
			t.Errorf("DataFormat() = %+v for a member that is down", got)
		}

		m.version = "3.7"
		m.start(t)
		m.ready(t)
		m.must(t, func(ctx context.Context, conn *grpc.ClientConn) error {
			request := &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.6"}
			_, err := pb.NewMaintenanceClient(conn).Downgrade(ctx, request)
			return err
		})
		m.wantDataFormat(t, "3.6", true)
		m.replaceBinary(t, "3.6")
		m.ready(t)
	})
	t.Run("it starts while an upgrade is half done", func(t *testing.T) {
		m := newCluster(t, "3.6", "3.6").members[0]
		u := m.startUpgrade(t)
		m.ready(t)
		m.wantDataFormat(t, "3.6", false)
		// The advice for a revert therefore must not ask for this request.
		err := m.do(func(ctx context.Context, conn *grpc.ClientConn) error {
			request := &pb.DowngradeRequest{Action: pb.DowngradeRequest_ENABLE, Version: "3.6"}
			_, err := pb.NewMaintenanceClient(conn).Downgrade(ctx, request)
			return err
		})
		if err == nil || !strings.Contains(err.Error(), "invalid downgrade target version") {
			t.Errorf("enabling the downgrade returned %v, want an invalid target", err)
		}
		u.wantOldBinaryToStart(t)
	})
}
