// Package fleet coordinates changes across nodes through the Kubernetes API, and publishes their results.
//
// A Cluster acquires a rollout slot before a change and releases it once the node is healthy. A slot is one of the
// Leases of the node's group, and package rule decides which node may acquire one. No slot can be acquired without an
// API server. A repair needs no slot, which is up to the caller.
//
// A Cluster also publishes the node's status as annotations and Events. Changes never wait for this: while the API
// server is down, slow or rejecting requests, a goroutine retries and eventually publishes the current status. No
// requests are sent while nothing changes.
//
// The agent acts as the user perch:node:NAME; see examples/cluster. It either has a credential for that user, or
// impersonates it with the kubelet's credential, which package enroll permits. Without impersonation, the kubelet's credential
// is sufficient only for annotations and Events, because NodeRestriction denies it access to any Lease but its own.
package fleet

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/status"
)

// Config specifies how to reach the cluster, and the caller's place in its fleet.
type Config struct {
	apiclient.Access
	// ExpectedPath, if not empty, is the directory that an operator expects the nodes to follow; see Identity.Paths.
	ExpectedPath string
	// LeaderKubeconfig, if not empty, is used only to read the leaders' Leases that Access may not read. The agent never sets it.
	LeaderKubeconfig string
	// ListedNodes holds the nodes in the fleet file of an operator's clone, if there is one.
	ListedNodes []nodeselect.Node
	// Path is the directory of the fleet file in the repository. It is empty for the root.
	Path string
	// Follows is the value for Polling.Follows.
	Follows string
	// ReporterID is the value of LabelReporter. It is empty if this node posts no commit statuses.
	ReporterID string
	// Faults learns of a cluster that keeps rejecting the status. It may be nil.
	Faults *faults.Set
	// EtcdRank, if not nil, returns the value for rule.Node.EtcdRank. It must be safe for concurrent use.
	EtcdRank func() int
	// MayBeEtcdHost keeps an agent without rollout slots from removing LabelEtcdHost.
	MayBeEtcdHost bool
	// IsMemberOut, if not nil, reports whether the node's etcd member is down or has no leader.
	IsMemberOut func() bool
	// DescribeSetup, if not nil, returns the value for Overview.Setup. It must be safe for concurrent use.
	DescribeSetup func() Setup

	// Random is the source of jitter and must not be shared. If it is nil, the global source is used.
	Random *rand.Rand
	Limits Limits
}

// Cluster is an agent's client for its cluster. Report, Acquire and SyncStatus are safe for concurrent use and are
// serialized. Serve must be called only once.
//
// A slot is released only when the node is healthy, never after a timeout. Before requesting a slot, the node records
// on disk that it may hold one, so that the next agent process releases it after a crash.
type Cluster struct {
	config Config
	// stateDir is the agent's state directory. If it is empty, this node does not use rollout slots.
	stateDir string
	timeouts timeouts
	// wake signals Serve that there is something to report. It has a capacity of one.
	wake chan struct{}
	// reporterID, if set, replaces config.ReporterID.
	reporterID atomic.Pointer[string]

	// mutex guards the fields up to the semaphore.
	mutex    sync.Mutex
	standing status.Summary
	events   []Event
	polls    pollTracker
	progress progressQueue

	// semaphore is a cancelable lock that guards the remaining fields.
	semaphore chan struct{}
	record    record
	// published holds the Node's current labels and annotations, or nil if they are unknown.
	published nodeMetadata
	// patchInFlightUntil is the time until which a failed patch may still be applied, or zero.
	patchInFlightUntil time.Time
	// hasScannedSlots is true once all slots have been searched for any that this node holds.
	hasScannedSlots bool
	// rejections counts the consecutive status updates that the API server has rejected.
	rejections int
	mark       unenrolledMark

	// unconfirmedWriteAt is the time of a slot write that got no response. It is reset to zero once that write can no
	// longer be applied.
	unconfirmedWriteAt time.Time
	view               view
	connection         connection
	versions           versionsCache
	// lease is the Lease that this process acquired last. It is nil if the held Lease is unknown.
	lease *coordinationv1.Lease
	// commitWithoutEtcd is the commit of the last request for a slot, unless that commit changes the etcd member.
	commitWithoutEtcd string
	// retryCheckedAt is the last time the control Lease was checked for a retry request.
	retryCheckedAt time.Time
	regression     regressionCheck
	// inFlightTimeout is how long a request may remain in flight.
	inFlightTimeout time.Duration
}

// New returns an agent's Cluster, restoring any state that an earlier process left in stateDir. If stateDir is empty,
// the node only publishes its status and does not use rollout slots.
func New(c Config, stateDir string) *Cluster {
	cluster := &Cluster{config: c, stateDir: stateDir, timeouts: defaultTimeouts, wake: make(chan struct{}, 1), progress: progressQueue{wake: make(chan struct{}, 1)}, semaphore: make(chan struct{}, 1), inFlightTimeout: defaultInFlightTimeout}
	// Goroutines must not share a random source.
	if c.Random != nil {
		cluster.connection.random = rand.New(rand.NewPCG(c.Random.Uint64(), 1)) //nolint:gosec // The jitter only needs to differ between nodes.
	}
	if stateDir != "" {
		cluster.record = loadRecord(stateDir)
	}
	// The previous agent process may have crashed during a write.
	if cluster.record.MayHoldSlot {
		cluster.unconfirmedWriteAt = time.Now()
	}
	return cluster
}

// defaultInFlightTimeout is how long a request may remain in flight. An API server abandons a request after a minute.
const defaultInFlightTimeout = 90 * time.Second

// timeouts holds the retry and request timeouts.
type timeouts struct {
	// initialBackoff and maxBackoff bound the retry delay, which doubles after each failure.
	initialBackoff, maxBackoff time.Duration
	request                    time.Duration
	// shutdown limits the time spent sending pending reports when the agent stops.
	shutdown time.Duration
}

var defaultTimeouts = timeouts{initialBackoff: time.Second, maxBackoff: 2 * time.Minute, request: apiclient.DefaultTimeout, shutdown: time.Second}
