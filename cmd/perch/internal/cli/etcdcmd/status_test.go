package etcdcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// corruptMember belongs to a cluster whose leader, member 3, is damaged, and has raised an alarm for member 2.
type corruptMember struct {
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedClusterServer
	header *pb.ResponseHeader
	list   *pb.MemberListResponse
}

func (m *corruptMember) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return m.list, nil
}

func (m *corruptMember) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{Header: m.header, Leader: 3, Errors: []string{"memberID:2 alarm:CORRUPT"}}, nil
}

func (m *corruptMember) HashKV(context.Context, *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	return &pb.HashKVResponse{Header: m.header, Hash: map[uint64]uint32{3: 1}[m.header.MemberId]}, nil
}

// startCorruptCluster returns the client URL of the first member.
func startCorruptCluster(t *testing.T) string {
	t.Helper()
	list := &pb.MemberListResponse{}
	var servers sync.WaitGroup
	t.Cleanup(servers.Wait)
	for _, id := range []uint64{1, 2, 3} {
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		list.Members = append(list.Members, &pb.Member{ID: id, Name: fmt.Sprint("cp-", id), ClientURLs: []string{"http://" + listener.Addr().String()}})
		member := &corruptMember{header: &pb.ResponseHeader{MemberId: id, Revision: 7}, list: list}
		server := grpc.NewServer()
		pb.RegisterMaintenanceServer(server, member)
		pb.RegisterClusterServer(server, member)
		servers.Go(func() { _ = server.Serve(listener) })
		t.Cleanup(server.Stop)
	}
	return list.Members[0].ClientURLs[0]
}

func TestStatusCommand_NamesTheDamagedMember(t *testing.T) {
	const (
		kubelet = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nstaticPodPath: manifests\n"
		pod     = `apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: kube-system}
spec: {hostNetwork: true, containers: [{name: %[1]s, image: "registry.k8s.io/%[1]s", command: [%[1]s, "%[2]s=%[3]s"]}]}
`
		config = agenttest.Header + `source: {url: %[1]s/fleet}
node: {name: cp-1}
kubelet: {config: %[1]s/kubelet.yaml, flags: [], rootDir: %[1]s}
runtime: {endpoint: "unix://%[1]s/runtime.sock"}
state: {dir: %[1]s/state, volumes: %[1]s/volumes}
socket: %[1]s/s
`
	)
	for program, flag := range map[string]string{"etcd": "--listen-client-urls", "kube-apiserver": "--etcd-servers"} {
		dir := t.TempDir()
		if err := errors.Join(
			os.Mkdir(dir+"/manifests", 0o700),
			os.WriteFile(dir+"/manifests/pod.yaml", fmt.Appendf(nil, pod, program, flag, startCorruptCluster(t)), 0o600),
			os.WriteFile(dir+"/kubelet.yaml", []byte(kubelet), 0o600),
			os.WriteFile(dir+"/perch.yaml", fmt.Appendf(nil, config, dir), 0o600),
		); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		cmd := newStatusCommand(&cli.Options{ConfigPath: dir + "/perch.yaml"})
		cmd.SetOut(&out)
		cmd.SetArgs([]string{})
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Fatal(err)
		}
		for text, want := range map[string]bool{
			"the data of cp-3 differs from that of cp-1 and cp-2 at revision 7": true,
			"`perch etcd remove-member 3`":                                      true,
			"on an etcd host":                                                   program != "etcd",
			"run `perch etcd status`":                                           false,
		} {
			if strings.Contains(out.String(), text) != want {
				t.Errorf("beside %s, got\n%s\nwant it to contain %q: %t", program, &out, text, want)
			}
		}
	}
}
