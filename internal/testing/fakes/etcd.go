package fakes

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// Etcd is a cluster with a member on each node.
type Etcd struct {
	members []*member
	removed atomic.Pointer[member] // nil: none is
}

type member struct {
	etcdserverpb.UnimplementedMaintenanceServer
	etcdserverpb.UnimplementedClusterServer

	etcd    *Etcd
	id      int
	kubelet *Kubelet // that runs it
	file    string   // its Pod's

	mutex  sync.Mutex
	copied time.Time // when somebody took a snapshot last
}

// Add adds the member of the next node, which is the Pod of a file there.
func (e *Etcd) Add(k *Kubelet, file string) {
	e.members = append(e.members, &member{etcd: e, id: len(e.members) + 1, kubelet: k, file: file})
}

// runs returns nil if the member does, and is to go on. One that is being ended answers for another moment.
func (m *member) runs() error { _, err := m.kubelet.Runs(m.file); return err }

func (m *member) answers() error {
	if m.etcd.removed.Load() == m {
		return errors.New("the member has been removed")
	}
	return m.kubelet.Serves(m.file)
}

// Remove removes the member of a node, counted from 0, and reports whether it could: that takes a quorum with and without it. Only one is removed at a time.
func (e *Etcd) Remove(node int) bool {
	return len(e.members) > 1 && e.Led() && !e.RestsOn(node) && e.removed.CompareAndSwap(nil, e.members[node])
}

// Rejoin adds it again, if it was removed.
func (e *Etcd) Rejoin(node int) { e.removed.CompareAndSwap(e.members[node], nil) }

// IsMember reports whether the member of a node, counted from 0, belongs to the cluster.
func (e *Etcd) IsMember(node int) bool { return e.removed.Load() != e.members[node] }

// voters are the members but for one that was removed.
func (e *Etcd) voters() []*member {
	return slices.DeleteFunc(slices.Clone(e.members), func(m *member) bool { return m == e.removed.Load() })
}

// Led reports whether a quorum runs.
func (e *Etcd) Led() bool { return e.leader() != 0 }

// RestsOn reports whether a quorum runs, and none would without the member of a node, counted from 0.
func (e *Etcd) RestsOn(node int) bool {
	up, voters, own := 0, e.voters(), e.members[node]
	for _, m := range voters {
		if m.runs() == nil && m != own {
			up++
		}
	}
	return len(voters) > 1 && slices.Contains(voters, own) && own.runs() == nil && e.Led() && up <= len(voters)/2
}

// Copied is when somebody took a snapshot of the member of a node, counted from 0.
func (e *Etcd) Copied(node int) time.Time {
	m := e.members[node]
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.copied
}

func (e *Etcd) leader() uint64 {
	first, up, voters := 0, 0, e.voters()
	for _, m := range voters {
		if m.answers() == nil {
			up++
			if first == 0 {
				first = m.id
			}
		}
	}
	if up <= len(voters)/2 {
		return 0
	}
	return uint64(first)
}

// Refuse is the network around the members: nothing else listens there.
func Refuse(_ context.Context, network, _ string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

// Connect connects a node, counted from 0, with a member: its own on loopback, the others at their addresses.
func (e *Etcd) Connect(node int) func(address string) (grpc.ClientConnInterface, error) {
	return func(address string) (grpc.ClientConnInterface, error) {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		at := node
		if host != "127.0.0.1" && host != "localhost" {
			if _, err := fmt.Sscanf(host, "192.0.2.%d", &at); err != nil {
				return nil, err
			}
			at--
		}
		if e.members[at].answers() != nil || port != "2379" {
			return nil, syscall.ECONNREFUSED
		}
		return connection{
			{&etcdserverpb.Maintenance_ServiceDesc, e.members[at]},
			{&etcdserverpb.Cluster_ServiceDesc, e.members[at]},
		}, nil
	}
}

func (m *member) header() *etcdserverpb.ResponseHeader {
	return &etcdserverpb.ResponseHeader{ClusterId: 1, MemberId: uint64(m.id)}
}

// Status implements etcd's API.
func (m *member) Status(context.Context, *etcdserverpb.StatusRequest) (*etcdserverpb.StatusResponse, error) {
	return &etcdserverpb.StatusResponse{Header: m.header(), Version: "3.6.16", Leader: m.etcd.leader(), RaftIndex: 100, RaftAppliedIndex: 100, DbSize: database}, m.answers()
}

// MemberList implements etcd's API.
func (m *member) MemberList(_ context.Context, r *etcdserverpb.MemberListRequest) (*etcdserverpb.MemberListResponse, error) {
	if r.Linearizable && !m.etcd.Led() {
		return nil, context.DeadlineExceeded
	}
	answer := &etcdserverpb.MemberListResponse{Header: m.header()}
	for _, other := range m.etcd.voters() {
		answer.Members = append(answer.Members, &etcdserverpb.Member{ID: uint64(other.id), Name: fmt.Sprint("n", other.id),
			ClientURLs: []string{fmt.Sprintf("http://192.0.2.%d:2379", other.id)}, PeerURLs: []string{fmt.Sprintf("http://192.0.2.%d:2380", other.id)}})
	}
	return answer, nil
}

const database = 4096

// Snapshot implements etcd's API.
func (m *member) Snapshot(_ *etcdserverpb.SnapshotRequest, stream etcdserverpb.Maintenance_SnapshotServer) error {
	m.mutex.Lock()
	m.copied = time.Now()
	m.mutex.Unlock()
	data := bytes.Repeat([]byte{0}, database)
	binary.NativeEndian.PutUint32(data[16:], 0xED0CDAED)
	hash := sha256.Sum256(data)
	return stream.Send(&etcdserverpb.SnapshotResponse{Blob: append(data, hash[:]...)})
}
