// Package etcd asks etcd itself whether one of its members may be changed, keeps a snapshot from before, and says when the member is back.
//
// A member is asked through etcd's own API, at the endpoint and with the certificates that its Pod names, so a kubeadm node needs no configuration.
// Three calls are enough: MemberList, Status and Snapshot. Each goes to one member, once, with a timeout. A client that retries or changes endpoints
// would return another member's answer.
//
// Data are never restored from here. A snapshot is for a person who has lost a cluster.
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

// Config says where snapshots go, and how to reach a node's member where its Pod does not say it. The zero value serves a node of kubeadm.
type Config struct {
	Dir  string // of the snapshots
	Keep int    // how many snapshots of a Pod are kept, the newest; 3 if zero

	// Each of these is taken from the Pod if it is empty. Paths are the host's.
	Endpoint             string // like https://127.0.0.1:2379
	CertificateAuthority string // of the servers, in PEM
	ClientCertificate    string
	ClientKey            string

	Timeout time.Duration // for one member's answer, and for how long one has to be seen down; 5 s if zero
	Log     logrus.FieldLogger
	Dial    func(ctx context.Context, network, address string) (net.Conn, error) // nil: net.Dialer's
	Connect func(address string) (grpc.ClientConnInterface, error)               // to a member that is in this process; nil: by gRPC over what Dial reaches
}

// Etcd looks after the members that run on this node.
type Etcd struct{ config Config }

const pace = 500 * time.Millisecond // between two looks

// New makes an Etcd. It asks nothing yet.
func New(c Config) *Etcd {
	c.Keep, c.Timeout = cmp.Or(c.Keep, 3), cmp.Or(c.Timeout, 5*time.Second)
	if c.Dial == nil {
		c.Dial = (&net.Dialer{}).DialContext
	}
	if c.Log == nil {
		c.Log = new(logrus.Logger) // its level lets nothing pass
	}
	return &Etcd{c}
}

// MayChange returns the objections to taking down the member of Pod old now, in a stable order. There are none if all other members are healthy, they
// are a quorum without it, and no member's patch release is too old for next. Next is the Pod that follows, or nil. An error means that the member
// cannot be asked, which is no permission either.
//
// No quorum depends on a member that is down, or on any member while there is no leader. Such a member may be changed, since that may repair it. But it
// has to stay so for Config.Timeout, so that an election or a restart is not mistaken for it. The call takes a few such timeouts at most.
func (e *Etcd) MayChange(ctx context.Context, old, next *corev1.Pod) ([]guard.Objection, error) {
	a, err := e.access(old)
	if err != nil {
		return nil, err
	}
	log := e.config.Log.WithField("pod", podName(old))
	state, err := e.settle(ctx, a)
	switch {
	case err != nil:
		return nil, err
	case state == down:
		log.Info("etcd does not run here, so it keeps up no quorum")
		return nil, nil
	case state == mute:
		log.Info("etcd has no leader here, so it keeps up no quorum")
		return nil, nil
	}
	c, err := e.survey(ctx, a)
	switch {
	case err != nil:
		return nil, err
	case c.leader() != 0:
		follower, _ := controlplane.Find(next, controlplane.Etcd)
		return c.objections(follower.Version()), nil
	case state == unled:
		log.Info("etcd has lost its quorum already")
		return nil, nil
	}
	return objection("", "the members have no leader at this moment; wait until they have elected one"), nil
}

func podName(pod *corev1.Pod) string { return strings.TrimPrefix(pod.Namespace+"/"+pod.Name, "/") }
