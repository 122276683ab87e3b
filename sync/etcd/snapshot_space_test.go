package etcd

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/headroom"
)

// statusServer is a member that only reports its status.
type statusServer struct {
	etcdserverpb.UnimplementedMaintenanceServer
	alarms []string
}

func (s *statusServer) Status(context.Context, *etcdserverpb.StatusRequest) (*etcdserverpb.StatusResponse, error) {
	return &etcdserverpb.StatusResponse{DbSize: 1 << 20, Errors: s.alarms}, nil
}

func TestClient_ChecksSnapshotSpaceUnlessTheMemberNeedsRepair(t *testing.T) {
	noSpace := &etcdserverpb.AlarmMember{MemberID: 1, Alarm: etcdserverpb.AlarmType_NOSPACE}
	for name, test := range map[string]struct {
		alarms          []string
		isDown, isShort bool
	}{
		"a healthy member":       {isShort: true},
		"a member with an alarm": {alarms: []string{noSpace.String()}},
		"a member that is down":  {isDown: true},
	} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			server := grpc.NewServer()
			etcdserverpb.RegisterMaintenanceServer(server, &statusServer{alarms: test.alarms})
			go server.Serve(listener) //nolint:errcheck // Stop ends it.
			defer server.Stop()
			if test.isDown {
				server.Stop()
			}
			dir := t.TempDir()
			client := New(Config{Dir: filepath.Join(dir, "etcd"), Endpoint: "http://" + listener.Addr().String()})
			pod := &corev1.Pod{Spec: corev1.PodSpec{HostNetwork: true, Containers: []corev1.Container{{Name: "etcd", Command: []string{"etcd"}}}}}
			err = client.CheckSnapshotSpace(t.Context(), pod, headroom.Disk{Thresholds: []string{"99.9%"}, KubeletDirs: []string{dir}})
			if errors.As(err, new(*headroom.SpaceError)) != test.isShort || (err != nil) != test.isShort {
				t.Errorf("CheckSnapshotSpace() = %v", err)
			}
		})
	}
}
