package etcd

import (
	"context"
	"net"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// oldMember answers as an etcd 3.5 that is alone, and whose data have met the default quota once.
type oldMember struct {
	etcdserverpb.UnimplementedMaintenanceServer
	etcdserverpb.UnimplementedClusterServer
}

func (oldMember) Status(context.Context, *etcdserverpb.StatusRequest) (*etcdserverpb.StatusResponse, error) {
	return &etcdserverpb.StatusResponse{Header: &etcdserverpb.ResponseHeader{MemberId: 1}, Version: "3.5.21", Leader: 1, DbSize: 2 << 30,
		Errors: []string{"memberID:1 alarm:NOSPACE "}}, nil
}

func (oldMember) MemberList(context.Context, *etcdserverpb.MemberListRequest) (*etcdserverpb.MemberListResponse, error) {
	return &etcdserverpb.MemberListResponse{Members: []*etcdserverpb.Member{{ID: 1, Name: "a", ClientURLs: []string{"http://127.0.0.1"}}}}, nil
}

func TestARaisedQuotaHealsAMemberThatDoesNotTellIt(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	etcdserverpb.RegisterMaintenanceServer(server, oldMember{})
	etcdserverpb.RegisterClusterServer(server, oldMember{})
	go server.Serve(listener) //nolint:errcheck // ended by Stop
	t.Cleanup(server.Stop)
	for name, tt := range map[string]struct {
		quota string
		heals bool
	}{
		"the default":         {"--name=a", false},
		"the default, as 0":   {"--quota-backend-bytes=0", false},
		"too little":          {"--quota-backend-bytes=2200000000", false},
		"enough":              {"--quota-backend-bytes=8589934592", true},
		"no quota":            {"--quota-backend-bytes=-1", true},
		"one that is unknown": {"--quota-backend-bytes=$(QUOTA)", false},
	} {
		t.Run(name, func(t *testing.T) {
			pod := etcdPod(t.TempDir(), "etcd", "--listen-client-urls=http://"+listener.Addr().String(), tt.quota)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			e := New(Config{Timeout: time.Minute})
			a, err := e.locateMember(pod)
			if err != nil {
				t.Fatal(err)
			}
			c, err := e.inspectCluster(ctx, a)
			if err != nil {
				t.Fatal(err)
			}
			if err := c.checkInQuorum(); (err == nil) != tt.heals {
				t.Error(err)
			}
		})
	}
}
