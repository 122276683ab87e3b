package etcd

import (
	"net"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

func TestEtcd_RunningVersion(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	etcdserverpb.RegisterMaintenanceServer(server, oldMember{})
	go server.Serve(listener) //nolint:errcheck // Stop ends it.
	t.Cleanup(server.Stop)
	pod := etcdPod(t.TempDir(), "etcd", "--listen-client-urls=http://"+listener.Addr().String())
	got, err := New(Config{Timeout: time.Minute}).RunningVersion(t.Context(), pod)
	if got != "3.5.21" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
