package etcd

import (
	"context"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/sync/state"
)

const (
	// AlarmNoSpace is the alarm of a database that has reached its quota.
	AlarmNoSpace = "NOSPACE"
	// AlarmCorrupt is the alarm of members whose data differs. An undo raises it too.
	AlarmCorrupt = "CORRUPT"
	// MinRevisionBump is the least by which a restore raises the revision. It covers a week at 1,500 writes a second
	// (https://etcd.io/docs/v3.7/op-guide/recovery/).
	MinRevisionBump = 1_000_000_000
)

// ClusterStatus is the state of all members. It is the output of `perch etcd status -o json`.
type ClusterStatus struct {
	// ID is the ID of the cluster in hexadecimal, as etcdctl prints it.
	ID string `json:"id"`
	// HasQuorum is true if a majority has confirmed the list of members.
	HasQuorum bool           `json:"quorum"`
	Members   []MemberStatus `json:"members"`
	// Alarms lists the names of the active alarms, such as NOSPACE.
	Alarms []string `json:"alarms"`
	// MemberAlarms lists them again, once for each member that they name.
	MemberAlarms []Alarm `json:"memberAlarms,omitempty"`
	// Hashes is set by CompareHashes.
	Hashes HashComparison `json:"hashes,omitzero"`

	// source is the member that was asked first, and sourceID its ID.
	source   localMember
	sourceID uint64
}

// MemberStatus is the state of one member. If Error is set, only its identity is known.
type MemberStatus struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
	IsLocal    bool     `json:"local"`
	IsLeader   bool     `json:"leader"`
	IsLearner  bool     `json:"learner"`
	// HasLeader is true if the member follows a leader, or is one.
	HasLeader bool   `json:"hasLeader"`
	Version   string `json:"version,omitempty"`
	state.EtcdUsage
	Error string `json:"error,omitempty"`

	id        uint64
	isUnnamed bool
	// endpoint is the client URL at which a remote member has responded.
	endpoint string
}

// OwnName returns the member's --name, which is empty if it has never started. Name is then a description for people.
func (m MemberStatus) OwnName() string {
	if m.isUnnamed {
		return ""
	}
	return m.Name
}

// Status queries every member of a Pod's cluster once. It needs no quorum, but fails if the local member is down.
func (e *Client) Status(ctx context.Context, pod *corev1.Pod) (ClusterStatus, error) {
	local, err := e.locateMember(pod)
	if err != nil {
		return ClusterStatus{}, err
	}
	c, err := e.inspectCluster(ctx, local)
	if err != nil {
		return ClusterStatus{}, err
	}
	return c.describeStatus(), nil
}

func (c cluster) describeStatus() ClusterStatus {
	self, _ := c.findLocalMember()
	status := ClusterStatus{ID: fmt.Sprintf("%x", self.status.GetHeader().GetClusterId()), HasQuorum: c.quorumErr == nil, Alarms: c.listAlarms()}
	status.MemberAlarms = c.listMemberAlarms()
	status.source, status.sourceID = c.source, c.localID
	for _, m := range c.members {
		entry := MemberStatus{
			ID:         fmt.Sprintf("%x", m.id),
			Name:       m.name,
			PeerURLs:   m.peerURLs,
			ClientURLs: m.clientURLs,
			IsLocal:    m.id == c.localID,
			IsLeader:   m.id == c.leaderID(),
			IsLearner:  m.isLearner,
			id:         m.id,
			isUnnamed:  m.isUnnamed,
			endpoint:   m.endpoint,
		}
		switch {
		case m.status != nil:
			entry.HasLeader = m.status.Leader != 0
			entry.Version = m.status.Version
			entry.EtcdUsage = newUsage(m.status)
		case m.err != nil:
			entry.Error = m.err.Error()
		default:
			entry.Error = "it has never started"
		}
		status.Members = append(status.Members, entry)
	}
	return status
}

// Local returns the member on this node.
func (s ClusterStatus) Local() MemberStatus {
	return s.Members[slices.IndexFunc(s.Members, func(m MemberStatus) bool { return m.IsLocal })]
}

// Usage returns the size, the quota and the alarms of a Pod's member. It sends one request, which needs no quorum.
func (e *Client) Usage(ctx context.Context, pod *corev1.Pod) (state.EtcdUsage, error) {
	local, err := e.locateMember(pod)
	if err != nil {
		return state.EtcdUsage{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	status, err := local.dialer.getStatus(ctx, local.endpoint)
	if err != nil {
		return state.EtcdUsage{}, fmt.Errorf("query etcd: %w", err)
	}
	if status.DbSizeQuota == 0 { // etcd reports its quota only in version 3.6 and later.
		status.DbSizeQuota = local.quotaBytes
	}
	return newUsage(status), nil
}

func newUsage(status *etcdserverpb.StatusResponse) state.EtcdUsage {
	return state.EtcdUsage{Revision: status.GetHeader().GetRevision(), SizeBytes: status.DbSize, InUseBytes: status.DbSizeInUse, QuotaBytes: max(0, status.DbSizeQuota), Alarms: parseAlarms(status)}
}
