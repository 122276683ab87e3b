// Package peers keeps the API servers of one cluster from restarting at the same time, without credentials or any other setup.
//
// The peers of a node are the other members of its etcd cluster, each of which is expected to run an API server on the same port. A node stops its API
// server or its etcd only at the start of its member's time slice, and only while the API server of every peer is ready. The slices are far enough apart
// that the next node sees the restart. A peer that has not been ready for GoneAfter is no longer waited for, so that a dead node does not stop the others
// for good.
package peers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/health"
)

const (
	// GoneAfter is how long the API server of a peer is waited for. It exceeds the default time that a failed change and its rollback take.
	GoneAfter = 10 * time.Minute

	// observeInterval is the shortest time between two observations of the peers while no change waits for them.
	observeInterval = 50 * time.Second

	// localDownAfter is how long the local API server has to fail its readiness check before it counts as down. All API servers fail that check for a
	// moment when etcd elects a leader, and must not conclude from it that they have nothing to lose.
	localDownAfter = 15 * time.Second
)

// Config says how a Tracker finds and reaches the peers.
type Config struct {
	// Etcd lists the members. Nil means that etcd must not be asked, so no peers are found.
	Etcd *etcd.Etcd
	// APIServer is the URL of this node's API server. It is used only if the Pod does not reveal the URL.
	APIServer string
	// HasSlots is true if this node takes rollout slots.
	HasSlots bool

	// File keeps the observations across restarts. A ReadOnly Tracker, which may run beside an agent, does not write it.
	File     string
	ReadOnly bool

	// Transport carries the readiness probes. Nil selects the network.
	Transport http.RoundTripper
	// Alive, if not nil, feeds the watchdog before each round of requests.
	Alive func()
}

// Tracker observes the API servers of a node's peers. It is not safe for concurrent use.
type Tracker struct {
	config Config
	client *http.Client
	record record

	observedAt   time.Time
	discoveryErr error // why the last observation could not look for peers

	localUnreadySince time.Time
	localCheckedAt    time.Time
}

// New returns a Tracker that continues from the observations in its file.
func New(config Config) *Tracker {
	if config.Alive == nil {
		config.Alive = func() {}
	}
	return &Tracker{config: config, client: newProbeClient(config.Transport), record: loadRecord(config.File)}
}

// Verdict says whether a node may stop its API server or its etcd. It may if Unready is empty and Wait is zero.
type Verdict struct {
	// Unready describes each peer that has to become ready first.
	Unready []string
	// Wait is the time until this node's next time slice. It is zero during the slice.
	Wait time.Duration
	// Unprotected says why the restart may overlap with that of another API server. It is empty if all peers are accounted for.
	Unprotected string
}

// Check decides whether this node may stop its API server or its etcd now. InPlace holds the manifests in staticPodPath, and next those that replace
// them. A node without an API server, or whose API server is down, has nothing to lose and may always proceed.
func (t *Tracker) Check(ctx context.Context, inPlace, next render.Manifests) Verdict {
	if findPod(inPlace, controlplane.APIServer) == nil {
		return Verdict{}
	}
	// The slice is judged before the requests. Otherwise, timeouts could keep this node from ever being within it.
	start := time.Now()
	localURL := t.observe(ctx, inPlace, next)
	if t.discoveryErr != nil {
		return Verdict{Unprotected: "the API servers of other nodes cannot be found: " + t.discoveryErr.Error()}
	}
	if len(t.record.Peers) == 0 {
		return Verdict{}
	}

	var verdict Verdict
	if wait := t.record.Membership.UntilTimeSlice(start); wait > 0 {
		verdict.Wait = max(wait-time.Since(start), time.Millisecond)
	}
	var gone []string
	for _, p := range t.record.Peers {
		if p.isGone() {
			gone = append(gone, p.Name)
		} else if !p.isReady() {
			verdict.Unready = append(verdict.Unready, fmt.Sprintf("the API server of %s is not ready (%s)", p.Name, p.Problem))
		}
	}
	if len(gone) > 0 {
		verdict.Unprotected = describeGone(gone...)
	}
	mustWait := len(verdict.Unready) > 0 || verdict.Wait > 0
	if mustWait && t.isLocalDown(ctx, localURL) {
		verdict = Verdict{}
	}
	t.record.HasWaiter = len(verdict.Unready) > 0
	t.save()
	return verdict
}

// Observe probes the peers unless that was done within the last minute. Calling it regularly lets a change skip the wait for a peer that is long gone.
func (t *Tracker) Observe(ctx context.Context, inPlace render.Manifests) {
	if findPod(inPlace, controlplane.APIServer) == nil || time.Since(t.observedAt).Abs() < observeInterval {
		return
	}
	t.observe(ctx, inPlace, nil)
	t.save()
}

// observe updates the list of peers and probes each. It returns the URL of the local API server.
func (t *Tracker) observe(ctx context.Context, inPlace, next render.Manifests) string {
	t.config.Alive()
	t.observedAt = time.Now()
	member := findPod(inPlace, controlplane.Etcd)
	localURL, err := t.locateAPIServer(inPlace)
	if err == nil {
		err = t.updateMembership(ctx, member)
	}
	t.discoveryErr = err
	if err != nil {
		t.record.Peers = nil
		return ""
	}
	// A peer that is one revision ahead may already listen on the next port.
	nextURL, _ := health.LocateAPIServer(next)
	results := t.probePeers(ctx, member, portsOf(localURL, nextURL))
	if ctx.Err() == nil {
		t.record.update(results, time.Now())
	}
	return localURL
}

func (t *Tracker) locateAPIServer(inPlace render.Manifests) (string, error) {
	url, err := health.LocateAPIServer(inPlace)
	if err == nil {
		return url, nil
	}
	if t.config.APIServer != "" {
		return t.config.APIServer, nil
	}
	return "", fmt.Errorf("the port of the API server is unknown: %w; set health.apiServer in the agent's configuration", err)
}

var (
	errEtcdNotAsked = errors.New("health.mode or etcd.mode is none")
	errNoLocalEtcd  = errors.New("this node runs no etcd member")
	errEtcdDown     = errors.New("the etcd member on this node has not responded yet")
)

// updateMembership asks the local member for the members of its cluster. While that member is down, the last known list stays in use: an API server
// that knows all members keeps serving.
func (t *Tracker) updateMembership(ctx context.Context, member *corev1.Pod) error {
	if t.config.Etcd == nil {
		return errEtcdNotAsked
	}
	if member == nil {
		return errNoLocalEtcd
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	membership, err := t.config.Etcd.Membership(ctx, member)
	switch {
	case err == nil:
		t.record.Membership = membership
	case len(t.record.Membership.Members) > 0:
	case errors.Is(err, etcd.ErrUnknown):
		return err
	default:
		return errEtcdDown
	}
	return nil
}

// isLocalDown reports whether this node's API server is not listening, or has not been ready for localDownAfter. It waits that long to find out.
func (t *Tracker) isLocalDown(ctx context.Context, url string) bool {
	if time.Since(t.localCheckedAt).Abs() > localDownAfter {
		t.localUnreadySince = time.Time{}
	}
	for {
		t.config.Alive()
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
		if time.Since(t.localUnreadySince) >= localDownAfter {
			return true
		}
		if !wait.For(ctx, time.Second) {
			return false
		}
	}
}

// findPod returns the Pod that runs a component, or nil. A Pod whose script only might run it, such as a job with etcd's image, is the last choice.
func findPod(set render.Manifests, component string) *corev1.Pod {
	var scripted *corev1.Pod
	for _, manifest := range slices.Backward(set) {
		found, runs := controlplane.Find(manifest.Pod, component)
		if runs && found.Hidden == "" {
			return manifest.Pod
		}
		if runs {
			scripted = manifest.Pod
		}
	}
	return scripted
}
