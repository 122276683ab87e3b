// Package fleet asks the cluster whether this node may change now, and reports how it went.
//
// A Cluster acquires a rollout slot before a change, and releases it when the node is healthy. A slot is one of the Leases of the node's group; package
// rule decides who may take one. Without an API server there is no slot. A repair needs none, which is the caller's decision.
//
// It also publishes the node's status as annotations and Events. No change waits for that: while the API server is down, slow or refusing, a goroutine
// retries, and then publishes the current status. While nothing changes, no request is sent.
//
// The credential is the agent's own, perch:node:NAME; see examples/cluster. The kubelet's will do for the annotations and Events alone: NodeRestriction
// keeps it from Leases other than the kubelet's.
package fleet

import (
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/perch-gitops/perch/sync/status"
)

// Config says how to reach the cluster.
type Config struct {
	Kubeconfig string // an absolute path, or a bare name in $CREDENTIALS_DIRECTORY; read anew for each report
	Operator   bool   // the kubeconfig is a person's: a list as in $KUBECONFIG, read as kubectl reads it
	Node       string // the name of this node's Node
	Namespace  string // of the fleet's Leases
	Version    string // perch's
	Log        logrus.FieldLogger

	Transport http.RoundTripper // reaches the API server without a kubeconfig; nil: the kubeconfig says how
	Random    *rand.Rand        // for jitter, not shared with others; nil: the global source
	Limits    Limits
}

// Cluster is an agent's client of its cluster. Report, Acquire and Settle are safe for concurrent use, and run one at a time. Serve is called once.
//
// A slot is released only when the node is healthy, never after a timeout. The node records on its disk that it may hold one before it asks, so that the
// next agent releases it after a crash.
type Cluster struct {
	config Config
	dir    string // the agent's state folder; empty: this node changes without a slot
	pace   pace
	wake   chan struct{} // holds one

	mutex    sync.Mutex // guards what is to be reported
	standing status.Standing
	events   []Event

	busy      chan struct{} // a lock that can be cancelled; guards the rest
	memory    memory
	published published // what the Node's labels and annotations are; nil: not known
	late      time.Time // until when a failed patch may still be applied; zero: none can
	looked    bool      // the slots have been searched for any that this node holds
	refusals  int       // status updates in a row that the API server has refused

	unsure     time.Time // when a write to a slot went unanswered; zero once it cannot be applied any more
	view       view
	connection connection
	lease      *coordinationv1.Lease // that this process took last; nil if it is not known which one the node holds
	asked      time.Time             // when the control Lease was last read for a retry
	arrives    time.Duration         // see arrives
}

// New returns an agent's Cluster. It reads what an earlier process has left in the state folder. Without a folder the node takes no slots, and only
// reports.
func New(c Config, dir string) *Cluster {
	t := &Cluster{config: c, dir: dir, pace: usual, wake: make(chan struct{}, 1), busy: make(chan struct{}, 1), arrives: arrives}
	if c.Random != nil { // the goroutines must not share a source
		t.connection.random = rand.New(rand.NewPCG(c.Random.Uint64(), 1)) //nolint:gosec // it only has to differ from node to node
	}
	if dir != "" {
		t.memory = readMemory(dir)
	}
	if t.memory.MayHoldSlot { // the previous agent may have died during a write
		t.unsure = time.Now()
	}
	return t
}

// arrives is how long a request may stay in flight: an API server gives one up after a minute.
const arrives = 90 * time.Second

// pace is how long things take.
type pace struct {
	first, longest time.Duration // before another try: it doubles each time
	request        time.Duration
	goodbye        time.Duration // for what has not been tried yet when the agent stops
}

var usual = pace{first: time.Second, longest: 2 * time.Minute, request: 10 * time.Second, goodbye: time.Second}
