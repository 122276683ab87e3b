// Package peers prevents the API servers of a cluster from restarting at the same time, without credentials or any
// other setup.
//
// The peers of a node are the other members of its etcd cluster, each of which is expected to run an API server on the
// same port. A node stops its API server or etcd only at the start of its member's time slice, and only while every
// peer's API server is ready. The slices are far enough apart for the next node to observe the restart. A peer that has
// been unready for UnreadyTimeout is ignored, so that a dead node does not block the others indefinitely. That must
// not cost the cluster its last API server, so a Verdict also says if no other one is ready.
//
// Every stop also takes the restart lock in etcd. Among agents that all do so, the lock can replace the time slices.
//
// A node without an etcd member needs an identity in the cluster. Its peers are the other control-plane Nodes, and it takes no lock.
package peers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/health"
)

const (
	// UnreadyTimeout is how long to wait for a peer's API server. It exceeds the default duration of a failed change
	// and its rollback.
	UnreadyTimeout = 10 * time.Minute

	// observeInterval is the minimum time between two observations of the peers while no change is waiting for them.
	observeInterval = 50 * time.Second

	// localUnreadyTimeout is how long the local API server must fail its readiness check to be considered down. All API
	// servers fail that check briefly during an etcd leader election, which must not allow them to restart at once.
	localUnreadyTimeout = 15 * time.Second
)

// Config specifies how a Tracker finds and reaches the peers.
type Config struct {
	// Etcd lists the members. If it is nil, etcd is not queried and no peers are found.
	Etcd *etcd.Client
	// APIServer is the URL of this node's API server. It is used only if the URL cannot be derived from the Pod.
	APIServer string
	// HasSlots is true if this node uses rollout slots.
	HasSlots bool
	// ListNodes, if not nil, returns the IP addresses of the Nodes with an API server, by name. Only a node without an etcd
	// member calls it.
	ListNodes func(context.Context) (map[string][]string, error)
	// ListEtcdHosts, if not nil, returns the addresses of the Nodes that have etcd, but no API server.
	ListEtcdHosts func(context.Context) ([]string, error)
	// NodeName is the name of this node's Node.
	NodeName string

	// File persists the observations across restarts.
	File string
	// ReadOnly prevents writes to File, so that the Tracker can run alongside an agent.
	ReadOnly bool

	// Transport sends the readiness probes. If it is nil, the network is used.
	Transport http.RoundTripper
	// Heartbeat, if not nil, is called before each round of requests to reset the watchdog.
	Heartbeat func()
}

// Tracker observes the API servers of a node's peers. It is not safe for concurrent use.
type Tracker struct {
	config Config
	client *http.Client
	record record

	observedAt   time.Time
	discoveryErr error // discoveryErr is set if the last observation failed to discover the peers.

	nodesListedAt     time.Time
	nodesErr          error // nodesErr is set if the last request for the Nodes failed.
	etcdHostsListedAt time.Time

	lastProbe probeSettings
	probedAt  time.Time // probedAt is zero until lastProbe is set.

	localUnreadySince time.Time
	localCheckedAt    time.Time

	soleDownSince time.Time // soleDownSince is zero unless the only API server of the cluster is down.
	soleCheckedAt time.Time

	registration registration
	// lockedUntil is the earliest time at which this node's restart lock expires.
	lockedUntil time.Time
	etcdRank    atomic.Int64
	isMemberOut atomic.Bool
}

// New returns a Tracker that continues from the observations in its file.
func New(config Config) *Tracker {
	if config.Heartbeat == nil {
		config.Heartbeat = func() {}
	}
	return &Tracker{config: config, client: newProbeClient(config.Transport), record: loadRecord(config.File)}
}

// Verdict is the result of Check. A node may stop its API server or etcd if Unready is empty and Wait is zero.
// Lost is left to the caller, because a repair may stop even the last API server.
type Verdict struct {
	// Unready describes each peer that has to become ready first.
	Unready []string
	// Wait is the time until this node's next time slice. It is zero during the slice.
	Wait time.Duration
	// Gone names the peers that have been unready for UnreadyTimeout.
	Gone []string
	// Lost names the peers that have once been ready, provided that no peer is ready now. This node then has the last
	// working API server.
	Lost []string
	// OverlapRisk explains why the restart may overlap with that of another API server. It is empty if all peers are
	// accounted for.
	OverlapRisk string
}

// Check determines whether this node may stop its API server or etcd now. installed holds the Pods in the manifest
// directory, and next holds their replacements. A node whose API server is absent or down cannot reduce availability,
// so it may always proceed.
func (t *Tracker) Check(ctx context.Context, installed, next []*corev1.Pod) Verdict {
	if findPod(installed, controlplane.APIServer) == nil {
		t.observeEtcdOnly(ctx, installed)
		return Verdict{}
	}
	// The time slice is evaluated before the requests. Otherwise, timeouts could make this node miss its slice every
	// time.
	start := time.Now()
	localURL := t.observe(ctx, installed, next, checkNodesInterval)
	if t.discoveryErr != nil {
		return Verdict{OverlapRisk: "cannot discover the API servers of other nodes: " + t.discoveryErr.Error()}
	}
	if len(t.record.Peers) == 0 {
		return Verdict{}
	}

	var verdict Verdict
	if wait := t.record.apiServerNodes().TimeSliceDelay(start); wait > 0 {
		verdict.Wait = max(wait-time.Since(start), time.Millisecond)
	}
	for _, p := range t.record.Peers {
		if p.isGone() {
			verdict.Gone = append(verdict.Gone, p.Name)
		} else if !p.isReady() {
			verdict.Unready = append(verdict.Unready, fmt.Sprintf("the API server of %s is not ready (%s)", p.Name, p.Problem))
		}
	}
	if len(verdict.Gone) > 0 {
		verdict.OverlapRisk = describeGone(verdict.Gone...)
	}
	verdict.Lost = t.record.listLostPeers()
	mayWait := len(verdict.Unready) > 0 || len(verdict.Lost) > 0 || verdict.Wait > 0
	if mayWait && t.isLocalDown(ctx, localURL) {
		verdict = Verdict{}
	}
	t.record.HasWaiter = len(verdict.Unready) > 0
	t.save()
	return verdict
}

// Observe probes the peers unless they were probed within observeInterval. Calling it regularly lets a change skip the
// wait for a peer that has been down for a long time, and keeps this agent registered for the restart lock.
func (t *Tracker) Observe(ctx context.Context, installed []*corev1.Pod) {
	if time.Since(t.observedAt).Abs() < observeInterval {
		return
	}
	if findPod(installed, controlplane.APIServer) == nil {
		t.observeEtcdOnly(ctx, installed)
		return
	}
	t.observe(ctx, installed, nil, idleNodesInterval)
	t.save()
	if t.config.HasSlots {
		t.ObserveSoleAPIServer(ctx, installed)
	}
}

// observeEtcdOnly updates the membership on a node without an API server.
func (t *Tracker) observeEtcdOnly(ctx context.Context, installed []*corev1.Pod) {
	t.observedAt = time.Now()
	_ = t.updateMembership(ctx, findPod(installed, controlplane.Etcd)) // There are no peers to report the error about.
}

// observe updates the list of peers and probes each. It returns the URL of the local API server.
func (t *Tracker) observe(ctx context.Context, installed, next []*corev1.Pod, nodesInterval time.Duration) string {
	t.config.Heartbeat()
	t.observedAt = time.Now()
	member := findPod(installed, controlplane.Etcd)
	localURL, err := t.locateAPIServer(installed)
	if err == nil {
		err = t.discoverPeers(ctx, member, nodesInterval)
	}
	t.discoveryErr = err
	if err != nil {
		t.record.Peers = nil
		return ""
	}
	// A peer that is one revision ahead may already listen on the next port.
	nextURL, _ := health.LocateAPIServerAmong(next)
	t.lastProbe = probeSettings{localMember: member, ports: uniquePorts(localURL, nextURL)}
	t.probedAt = time.Now()
	results := t.dropEtcdHosts(ctx, t.probePeers(ctx, t.lastProbe), nodesInterval)
	if ctx.Err() == nil {
		t.record.update(results, time.Now())
	}
	return localURL
}

func (t *Tracker) locateAPIServer(installed []*corev1.Pod) (string, error) {
	url, err := health.LocateAPIServerAmong(installed)
	if err == nil {
		return url, nil
	}
	if t.config.APIServer != "" {
		return t.config.APIServer, nil
	}
	return "", fmt.Errorf("the port of the API server is unknown: %w; set health.apiServer in the agent configuration", err)
}

var (
	errEtcdChecksDisabled = errors.New("health.mode or etcd.mode is none")
	errNoLocalEtcd        = errors.New("this node does not run an etcd member")
	errEtcdDown           = errors.New("the etcd member on this node has not responded yet")
)

// updateMembership requests the member list and the rank of the local member, and renews the registration. While that
// member is down, the last known list remains in use, because an API server that is configured with all members keeps
// serving.
func (t *Tracker) updateMembership(ctx context.Context, member *corev1.Pod) error {
	rank := 0
	defer func() { t.etcdRank.Store(int64(rank)) }()
	if t.config.Etcd == nil {
		return errEtcdChecksDisabled
	}
	if member == nil {
		return errNoLocalEtcd
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	membership, err := t.config.Etcd.Membership(timeoutCtx, member)
	switch {
	case err == nil:
		t.record.Membership = membership
		if rank = t.config.Etcd.RolloutRank(timeoutCtx, member, membership); rank > 0 {
			t.register(ctx, member)
		}
	case len(t.record.Membership.Members) > 0:
	case errors.Is(err, etcd.ErrNoEndpoint):
		return err
	default:
		return errEtcdDown
	}
	t.isMemberOut.Store(rank == 0 && len(t.record.Membership.Members) > 1)
	return nil
}

// isLocalDown reports whether this node's API server is not listening or has been unready for localUnreadyTimeout. It
// may block for that long.
func (t *Tracker) isLocalDown(ctx context.Context, url string) bool {
	if time.Since(t.localCheckedAt).Abs() > localUnreadyTimeout {
		t.localUnreadySince = time.Time{}
	}
	for {
		t.config.Heartbeat()
		result := t.probe(ctx, url)
		if ctx.Err() != nil {
			return false
		}
		t.localCheckedAt = time.Now()
		switch result.readiness {
		case ready, unauthorized:
			t.localUnreadySince = time.Time{}
			return false
		case notListening:
			return true
		}
		if t.localUnreadySince.IsZero() {
			t.localUnreadySince = time.Now()
		}
		if time.Since(t.localUnreadySince) >= localUnreadyTimeout {
			return true
		}
		if !wait.Sleep(ctx, time.Second) {
			return false
		}
	}
}

// findPod returns the Pod that runs a component, or nil. A Pod whose script might run it, such as a job that uses the
// etcd image, is returned only if there is no other candidate.
func findPod(pods []*corev1.Pod, component string) *corev1.Pod {
	var scripted *corev1.Pod
	for _, pod := range slices.Backward(pods) {
		found, runs := controlplane.Find(pod, component)
		if runs && found.IncompleteReason == "" {
			return pod
		}
		if runs {
			scripted = pod
		}
	}
	return scripted
}
