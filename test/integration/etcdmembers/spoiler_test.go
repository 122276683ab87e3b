//go:build e2e

package etcdmembers

import (
	"context"
	"net"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// A server that lies between spoils what etcd sends.
type spoiler struct {
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedClusterServer
	member *member
	spoil  func(part *pb.SnapshotResponse) bool // whether it goes on
}

// spoil serves on loopback until the test ends, and returns where.
func spoil(t *testing.T, s *spoiler) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterMaintenanceServer(server, s)
	pb.RegisterClusterServer(server, s)
	done := make(chan struct{})
	go func() { defer close(done); _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Stop(); <-done })
	return "http://" + listener.Addr().String()
}

func (s *spoiler) Status(_ context.Context, r *pb.StatusRequest) (answer *pb.StatusResponse, err error) {
	err = s.member.do(func(ctx context.Context, conn *grpc.ClientConn) error {
		answer, err = pb.NewMaintenanceClient(conn).Status(ctx, r)
		return err
	})
	return answer, err
}

func (s *spoiler) MemberList(_ context.Context, r *pb.MemberListRequest) (answer *pb.MemberListResponse, err error) {
	err = s.member.do(func(ctx context.Context, conn *grpc.ClientConn) error {
		answer, err = pb.NewClusterClient(conn).MemberList(ctx, r)
		return err
	})
	return answer, err
}

func (s *spoiler) Snapshot(r *pb.SnapshotRequest, to pb.Maintenance_SnapshotServer) error {
	return s.member.do(func(ctx context.Context, conn *grpc.ClientConn) error {
		from, err := pb.NewMaintenanceClient(conn).Snapshot(ctx, r)
		for err == nil {
			var part *pb.SnapshotResponse
			if part, err = from.Recv(); err != nil || !s.spoil(part) {
				return nil
			}
			err = to.Send(part)
		}
		return err
	})
}
