package cluster

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
)

// EtcdStatus is an etcd member's view of the leadership.
type EtcdStatus struct {
	Header struct {
		MemberID uint64 `json:"member_id,string"`
	} `json:"header"`
	Leader uint64 `json:"leader,string"`
	// RaftTerm increases with every election.
	RaftTerm uint64 `json:"raftTerm,string"`
}

// EtcdLeader returns the node whose member leads the etcd cluster, and its status.
func (c *Cluster) EtcdLeader(ctx context.Context) (*Member, EtcdStatus, error) {
	for _, m := range c.Nodes {
		status, err := m.ReadEtcdStatus(ctx)
		if err != nil {
			return nil, status, err
		}
		if status.Leader == status.Header.MemberID {
			return m, status, nil
		}
	}
	return nil, EtcdStatus{}, fmt.Errorf("none of the %d etcd members is the leader", len(c.Nodes))
}

// ReadEtcdStatus returns the status of the node's etcd member, which answers even without a quorum.
func (m *Member) ReadEtcdStatus(ctx context.Context) (status EtcdStatus, err error) {
	err = m.callEtcd(ctx, "/v3/maintenance/status", struct{}{}, &status)
	return status, err
}

// callEtcd sends an empty request to the JSON gateway of the node's etcd member.
func (m *Member) callEtcd(ctx context.Context, path string, request, response any) error {
	pair := filepath.Join(m.PKI, "etcd", "healthcheck-client")
	certificate, err := tls.LoadX509KeyPair(pair+".crt", pair+".key")
	if err != nil {
		return err
	}
	gateway := admin{url: "https://" + m.IP + ":2379", client: patientClient(certificate)}
	defer gateway.client.CloseIdleConnections()
	return gateway.do(ctx, http.MethodPost, path, request, response)
}

// RaiseNoSpace raises the alarm with which a full etcd rejects all writes.
func (m *Member) RaiseNoSpace(ctx context.Context) error {
	var status struct {
		Header struct {
			MemberID string `json:"member_id"`
		}
	}
	if err := m.callEtcd(ctx, "/v3/maintenance/status", struct{}{}, &status); err != nil {
		return err
	}
	return m.callEtcd(ctx, "/v3/maintenance/alarm", map[string]string{"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": status.Header.MemberID}, &struct{}{})
}
