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
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// Etcd is a fake etcd cluster with one member on each node. Nodes are identified by their index, starting at 0.
type Etcd struct {
	// Database, if not nil, is the content of a snapshot.
	Database []byte
	// OnSnapshot, if not nil, is called while a node's member streams a snapshot. The stream fails with its error.
	OnSnapshot func(ctx context.Context, node int) error
	// HasPeerPorts enables WrongPeerPort, which makes every request slower.
	HasPeerPorts atomic.Bool

	members []*member
	// removed is the member that has been removed from the cluster, or nil.
	removed atomic.Pointer[member]
	// preferredLeader is the member to which the leadership was last transferred, or nil. It leads whenever it serves.
	preferredLeader atomic.Pointer[member]
	transfers       atomic.Int32
	leases          *leaseStore
}

type member struct {
	etcdserverpb.UnimplementedMaintenanceServer
	etcdserverpb.UnimplementedClusterServer

	etcd *Etcd
	id   int
	// kubelet runs the member's Pod, whose manifest is in file.
	kubelet *Kubelet
	file    string

	mutex          sync.Mutex
	lastSnapshotAt time.Time
	// fragmentedAt is when Fragment was last called.
	fragmentedAt time.Time
	// partitionedUntil is the end of the time in which the member reaches no other one.
	partitionedUntil time.Time
}

// Add adds the member of the next node. The member runs as the Pod in the given file.
func (e *Etcd) Add(k *Kubelet, file string) {
	if e.leases == nil {
		e.leases = &leaseStore{etcd: e, leases: map[int64]lease{}}
	}
	e.members = append(e.members, &member{etcd: e, id: len(e.members) + 1, kubelet: k, file: file})
}

// checkRunning returns nil if the member is running and not terminating. A terminating member still serves briefly.
func (m *member) checkRunning() error { _, err := m.kubelet.RunningManifest(m.file); return err }

func (m *member) checkServing() error {
	if m.etcd.removed.Load() == m {
		return errors.New("the member has been removed")
	}
	return m.kubelet.CheckServing(m.file)
}

// Partition cuts a node off from the others for the given time. Its member keeps running without a leader.
func (e *Etcd) Partition(node int, duration time.Duration) {
	m := e.members[node]
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.partitionedUntil = time.Now().Add(duration)
}

// IsPartitioned reports whether a node is cut off from the others.
func (e *Etcd) IsPartitioned(node int) bool { return e.members[node].isPartitioned() }

func (m *member) isPartitioned() bool {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return time.Now().Before(m.partitionedUntil)
}

// WrongPeerPort is the behavior of a member that accepts no connection from the others. It works as long as it can connect to
// the leader, and so until the leadership is transferred to another such member.
const WrongPeerPort = "peerport"

func (m *member) hasWrongPeerPort() bool {
	running, err := m.kubelet.RunningManifest(m.file)
	return err == nil && behaviorOf(running.Pod.Spec.Containers[0]) == WrongPeerPort
}

// IsCutOff reports whether a node's member cannot reach the leader, because of a partition or of WrongPeerPort.
func (e *Etcd) IsCutOff(node int) bool { return e.members[node].isCutOff() }

func (m *member) isCutOff() bool {
	leader := m.etcd.preferredLeader.Load()
	isFollower := leader != nil && leader != m
	return m.isPartitioned() || (m.etcd.HasPeerPorts.Load() && isFollower && m.hasWrongPeerPort() && leader.hasWrongPeerPort())
}

// SetLeader transfers the leadership to a node's member.
func (e *Etcd) SetLeader(node int) { e.preferredLeader.Store(e.members[node]) }

// findLeader returns the leader that the member follows, or zero.
func (m *member) findLeader() uint64 {
	if m.isCutOff() {
		return 0
	}
	return m.etcd.findLeader()
}

// CountVoters returns the number of members.
func (e *Etcd) CountVoters() int { return len(e.listVoters()) }

// Remove removes a node's member, and reports whether that succeeded. It requires a quorum both with and without the
// member. Only one member can be removed at a time.
func (e *Etcd) Remove(node int) bool {
	keepsQuorum := len(e.members) > 1 && e.HasLeader() && !e.IsNeededForQuorum(node)
	return keepsQuorum && e.removed.CompareAndSwap(nil, e.members[node])
}

// Rejoin adds a node's member again if it has been removed.
func (e *Etcd) Rejoin(node int) { e.removed.CompareAndSwap(e.members[node], nil) }

// IsMember reports whether a node's member belongs to the cluster.
func (e *Etcd) IsMember(node int) bool { return e.removed.Load() != e.members[node] }

// listVoters returns the members that have not been removed.
func (e *Etcd) listVoters() []*member {
	return slices.DeleteFunc(slices.Clone(e.members), func(m *member) bool { return m == e.removed.Load() })
}

// HasLeader reports whether a quorum of members is serving.
func (e *Etcd) HasLeader() bool { return e.findLeader() != 0 }

// IsNeededForQuorum reports whether the cluster has a quorum and would lose it without a node's member.
func (e *Etcd) IsNeededForQuorum(node int) bool {
	voters := e.listVoters()
	own := e.members[node]
	running := 0
	for _, m := range voters {
		if m.checkRunning() == nil && m != own && !m.isCutOff() {
			running++
		}
	}
	isRunningVoter := len(voters) > 1 && slices.Contains(voters, own) && own.checkRunning() == nil && !own.isCutOff()
	othersHaveQuorum := running > len(voters)/2
	return isRunningVoter && e.HasLeader() && !othersHaveQuorum
}

// LastSnapshotTime returns when the last snapshot of a node's member was taken.
func (e *Etcd) LastSnapshotTime(node int) time.Time {
	m := e.members[node]
	m.mutex.Lock()
	defer m.mutex.Unlock()
	return m.lastSnapshotAt
}

func (e *Etcd) findLeader() uint64 {
	var first, running int
	voters := e.listVoters()
	for _, m := range voters {
		if m.checkServing() == nil && !m.isCutOff() {
			running++
			if first == 0 || m == e.preferredLeader.Load() {
				first = m.id
			}
		}
	}
	if running <= len(voters)/2 {
		return 0
	}
	return uint64(first)
}

// Leader returns the node whose member is the leader, or -1.
func (e *Etcd) Leader() int { return int(e.findLeader()) - 1 }

// CountTransfers returns how often the leadership has been transferred on request.
func (e *Etcd) CountTransfers() int { return int(e.transfers.Load()) }

// RefuseConnection is a dial function that refuses every connection, because the fake members have no sockets.
func RefuseConnection(_ context.Context, network, _ string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

// Connect returns the function with which a node connects to members. A loopback address reaches the node's own member.
func (e *Etcd) Connect(node int) func(address string) (grpc.ClientConnInterface, error) {
	return e.connect(node, true)
}

// ConnectWithoutLeases is like Connect, but all requests for leases fail. The node's agent then neither registers nor
// takes the restart lock, like one with `coordination: none`.
func (e *Etcd) ConnectWithoutLeases(node int) func(address string) (grpc.ClientConnInterface, error) {
	return e.connect(node, false)
}

func (e *Etcd) connect(node int, hasLeases bool) func(address string) (grpc.ClientConnInterface, error) {
	return func(address string) (grpc.ClientConnInterface, error) {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		index := node
		if host != "127.0.0.1" && host != "localhost" {
			if _, err := fmt.Sscanf(host, "192.0.2.%d", &index); err != nil {
				return nil, err
			}
			index--
		}
		if index != node && (e.IsPartitioned(node) || e.IsPartitioned(index)) {
			return nil, syscall.EHOSTUNREACH
		}
		if e.members[index].checkServing() != nil || port != "2379" {
			return nil, syscall.ECONNREFUSED
		}
		services := connection{
			{&etcdserverpb.Maintenance_ServiceDesc, e.members[index]},
			{&etcdserverpb.Cluster_ServiceDesc, e.members[index]},
		}
		if hasLeases && !e.IsCutOff(index) {
			services = append(services, connection{{&etcdserverpb.Lease_ServiceDesc, e.leases}}...)
		}
		return services, nil
	}
}

func (m *member) newHeader() *etcdserverpb.ResponseHeader {
	return &etcdserverpb.ResponseHeader{ClusterId: 1, MemberId: uint64(m.id)}
}

// Status implements etcdserverpb.MaintenanceServer.
func (m *member) Status(context.Context, *etcdserverpb.StatusRequest) (*etcdserverpb.StatusResponse, error) {
	response := &etcdserverpb.StatusResponse{Header: m.newHeader(), Version: "3.6.16", Leader: m.findLeader(), RaftIndex: 100, RaftAppliedIndex: 100}
	response.DbSize, response.DbSizeInUse = databaseSizeBytes, databaseSizeBytes
	if m.etcd.IsFragmented(m.id - 1) {
		response.DbSize = fragmentedSizeBytes
	}
	return response, m.checkServing()
}

// MemberList implements etcdserverpb.ClusterServer.
func (m *member) MemberList(_ context.Context, r *etcdserverpb.MemberListRequest) (*etcdserverpb.MemberListResponse, error) {
	if r.Linearizable && m.findLeader() == 0 {
		return nil, context.DeadlineExceeded
	}
	response := &etcdserverpb.MemberListResponse{Header: m.newHeader()}
	for _, other := range m.etcd.listVoters() {
		response.Members = append(response.Members, &etcdserverpb.Member{ID: uint64(other.id), Name: fmt.Sprint("n", other.id),
			ClientURLs: []string{fmt.Sprintf("http://192.0.2.%d:2379", other.id)}, PeerURLs: []string{fmt.Sprintf("http://192.0.2.%d:2380", other.id)}})
	}
	return response, nil
}

// MoveLeader implements etcdserverpb.MaintenanceServer.
func (m *member) MoveLeader(_ context.Context, r *etcdserverpb.MoveLeaderRequest) (*etcdserverpb.MoveLeaderResponse, error) {
	if m.etcd.findLeader() != uint64(m.id) {
		return nil, rpctypes.ErrGRPCNotLeader
	}
	m.etcd.preferredLeader.Store(m.etcd.members[r.TargetID-1])
	m.etcd.transfers.Add(1)
	m.etcd.leases.renewAll()
	return &etcdserverpb.MoveLeaderResponse{}, nil
}

const (
	databaseSizeBytes   = 4096
	fragmentedSizeBytes = 100 << 20
)

// Fragment fills the database of a node's member with unused space, until the member next starts.
func (e *Etcd) Fragment(node int) {
	m := e.members[node]
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.fragmentedAt = time.Now()
}

// IsFragmented reports whether a node's member has not started since Fragment.
func (e *Etcd) IsFragmented(node int) bool {
	m := e.members[node]
	m.mutex.Lock()
	fragmentedAt := m.fragmentedAt
	m.mutex.Unlock()
	if fragmentedAt.IsZero() {
		return false
	}
	startedAt, _ := m.kubelet.InspectContainer(m.file)
	return startedAt.Before(fragmentedAt)
}

// Snapshot implements etcdserverpb.MaintenanceServer.
func (m *member) Snapshot(_ *etcdserverpb.SnapshotRequest, stream etcdserverpb.Maintenance_SnapshotServer) error {
	if m.etcd.OnSnapshot != nil {
		if err := m.etcd.OnSnapshot(stream.Context(), m.id-1); err != nil {
			return err
		}
	}
	m.mutex.Lock()
	m.lastSnapshotAt = time.Now()
	m.mutex.Unlock()
	data := bytes.Repeat([]byte{0}, databaseSizeBytes)
	binary.NativeEndian.PutUint32(data[16:], 0xED0CDAED)
	if m.etcd.Database != nil {
		data = slices.Clone(m.etcd.Database)
	}
	hash := sha256.Sum256(data)
	return stream.Send(&etcdserverpb.SnapshotResponse{Blob: append(data, hash[:]...)})
}
