// Package fleet asks the cluster whether this node may change now, and reports how it went.
//
// A Cluster acquires a rollout slot, which is one of the Leases of this node's group, before anything new is begun, and releases it when the node is healthy;
// package rule says who may. Without a cluster to ask there is no slot. What repairs a node asks for none: that is for the caller.
//
// It also keeps a few annotations of this node's Node as they should be for people, and creates Events about it. For that the cluster is never
// needed: an API server that is away, slow or unwilling costs a goroutine that waits, and when it is back it hears where the node
// stands now. While nothing changes, nothing is asked.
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
	Random    *rand.Rand        // of what is left to chance, for one user; nil: any
}

// Cluster is a node's cluster, as its agent speaks to it. Report, Acquire and Settle may be called at any time, and who asks waits for who asks already.
// Serve runs once.
//
// While a node holds a slot, others wait; so it is released only when the node is healthy, and never because time has passed. That it may
// hold one is on its own disk before it asks for it, so that an agent that died remembers to release it.
type Cluster struct {
	config Config
	dir    string // the agent's state folder; empty: this node changes without a slot
	pace   pace
	wake   chan struct{} // holds one

	mutex    sync.Mutex // guards what is to be reported
	standing status.Standing
	events   []Event

	busy      chan struct{} // holds one, of who uses the rest
	memory    memory
	published published // nil until it is known what this node's Node says
	late      time.Time // until when a request may arrive that has failed; zero: none can
	looked    bool      // for slots that this process does not know of
	refusals  int       // in a row, to hear where this node stands

	unsure  time.Time // when a write of a slot had no answer, and may be done still; zero once nothing of it can be left
	view    view
	line    line
	lease   *coordinationv1.Lease // that this process took last; nil if it is not known which one the node holds
	asked   time.Time             // whether the blocked commit is to be tried again
	arrives time.Duration         // see arrives
}

// New makes what an agent speaks to its cluster with. Where its node changes by rollout slots, it goes on from what an earlier process has left in the agent's
// state folder. Without that folder the node changes without a slot: it only reports.
func New(c Config, dir string) *Cluster {
	t := &Cluster{config: c, dir: dir, pace: usual, wake: make(chan struct{}, 1), busy: make(chan struct{}, 1), arrives: arrives}
	if c.Random != nil { // what is asked beside each other shares no chance either
		t.line.random = rand.New(rand.NewPCG(c.Random.Uint64(), 1)) //nolint:gosec // it only has to differ from node to node
	}
	if dir != "" {
		t.memory = readMemory(dir)
	}
	if t.memory.MayHoldSlot { // an agent may have died over it
		t.unsure = time.Now()
	}
	return t
}

// arrives is how long a request may be on its way: an API server gives one up after a minute.
const arrives = 90 * time.Second

// pace is how long things take.
type pace struct {
	first, longest time.Duration // before another try: it doubles each time
	request        time.Duration
	goodbye        time.Duration // for what has not been tried yet when the agent stops
}

var usual = pace{first: time.Second, longest: 2 * time.Minute, request: 10 * time.Second, goodbye: time.Second}
