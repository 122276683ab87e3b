// Package etcd checks whether an etcd member can be safely restarted, takes a snapshot beforehand, and waits for the
// member to rejoin its cluster.
//
// Requests use etcd's own API, with the endpoint and certificates from the member's Pod, so a kubeadm node needs no
// configuration. Each request is sent once, to a single member, with a timeout. A client that retries or switches
// endpoints could return another member's response. If any member can answer a read, wait.First asks several, so that one
// which hangs does not decide the result.
//
// The agent changes only the leadership and the leases of the restart lock. The requests in maintenance.go are for an
// operator's commands. Nothing here writes a key to the cluster.
package etcd

import (
	"cmp"
	"context"
	"net"
	"strings"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/guard"
)

// Config specifies where snapshots are stored, and how to reach the local member if that cannot be derived from its
// Pod. The zero value works for a kubeadm node.
type Config struct {
	// Dir is the snapshot directory.
	Dir string
	// MaxSnapshots is the number of snapshots to keep for each Pod. It defaults to 3.
	MaxSnapshots int

	// Endpoint is the local member's client URL, such as https://127.0.0.1:2379. If empty, it is derived from the Pod.
	Endpoint string
	// CertificateAuthority, ClientCertificate and ClientKey are the host paths of PEM files. If empty, they are derived
	// from the Pod.
	CertificateAuthority string
	ClientCertificate    string
	ClientKey            string

	// Timeout limits each request. It is also how long a member must be observed to be down. It defaults to 5 seconds.
	Timeout time.Duration
	Log     logrus.FieldLogger
	// Dial opens network connections. It defaults to the DialContext method of net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Connect, if set, connects to an in-process member instead of using gRPC over Dial.
	Connect func(address string) (grpc.ClientConnInterface, error)
}

// Client inspects and snapshots the etcd members that run on this node.
type Client struct {
	config Config
	pool   *connectionPool
}

// pollInterval is the time between two status checks.
const pollInterval = 500 * time.Millisecond

// New returns a Client. It does not connect to etcd.
func New(c Config) *Client {
	c.MaxSnapshots = cmp.Or(c.MaxSnapshots, 3)
	c.Timeout = cmp.Or(c.Timeout, 5*time.Second)
	if c.Dial == nil {
		c.Dial = (&net.Dialer{}).DialContext
	}
	if c.Log == nil {
		c.Log = new(logrus.Logger) // The zero log level discards all messages.
	}
	return &Client{config: c, pool: &connectionPool{timeout: c.Timeout, idle: map[route]*pooledConnection{}}}
}

// CheckRestart returns the objections to stopping the member of Pod old now, in a stable order. There are none if all
// other members are healthy and form a quorum without it, and no member's patch release is too old for next, the
// replacement Pod, which may be nil. An error means that the member cannot be queried and must not be stopped.
//
// No quorum depends on a member that is down or cut off, or on any member while there is no leader. Such a member may be changed,
// since the change may repair it. However, that state must last for Config.Timeout, so that it is not confused with an
// election or a restart. The call takes at most a few such timeouts.
func (e *Client) CheckRestart(ctx context.Context, old, next *corev1.Pod) ([]guard.Objection, error) {
	a, err := e.locateMember(old)
	if err != nil {
		return nil, err
	}
	log := e.config.Log.WithField("pod", podName(old))
	state, err := e.waitForStableState(ctx, a)
	switch {
	case err != nil:
		return nil, err
	case state == stateDown:
		log.Info("the local etcd member is not running, so no quorum depends on it")
		return nil, nil
	case state == stateNotServing:
		log.Info("the local etcd member has no leader, so no quorum depends on it")
		return nil, nil
	}
	c, err := e.inspectCluster(ctx, a)
	if err != nil {
		return nil, err
	}
	successor, _ := controlplane.Find(next, controlplane.Etcd)
	if state == stateNoLeader {
		if confirmed, isCutOff := e.inspectWithoutMember(ctx, a, c); isCutOff {
			log.Info("the local etcd member has no leader, and the others have a quorum without it")
			return append(confirmed.checkData(successor.Version()), confirmed.checkForcedCluster(next)...), nil
		}
	}
	switch {
	case c.leaderID() != 0:
		return append(c.checkRestart(successor.Version()), c.checkForcedCluster(next)...), nil
	case state == stateNoLeader:
		log.Info("etcd has already lost its quorum")
		return nil, nil
	}
	return newObjection("the etcd cluster currently has no leader; wait for the election to finish"), nil
}

func podName(pod *corev1.Pod) string { return strings.TrimPrefix(pod.Namespace+"/"+pod.Name, "/") }
