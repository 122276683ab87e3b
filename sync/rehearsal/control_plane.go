package rehearsal

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
)

const (
	// minPatience and maxPatience limit how long the probe of a client may fail before it has timed out.
	minPatience = 15 * time.Second
	maxPatience = time.Minute
	// settleTimeout is how long a definite failure must last. The caches of an API server lag behind its writes.
	settleTimeout = time.Second
	probeInterval = 200 * time.Millisecond
	// controlPlaneDeadline is the activeDeadlineSeconds of the Pods of a temporary control plane.
	controlPlaneDeadline = Timeout + maxPatience + 30*time.Second

	externalEtcdReason = "etcd does not run on this node"
)

// controlPlane is a temporary API server on an empty etcd, with a temporary controller manager and scheduler as its clients.
type controlPlane struct {
	checker *checker
	// change holds the components in its Resulting manifests.
	change Change
	// server is nil if serverErr explains why there is none.
	server    *trial
	serverErr error
	// clients holds the Pods that have been written, and clientErrs the reasons for the others, by component.
	clients    map[string]*trial
	clientErrs map[string]error

	// isProtected is true once the server has denied an identity without permissions. Real objects are copied only then.
	isProtected bool
	// created holds the paths of the objects that the probes have created.
	created map[string]bool
	// longestWait is the longest time that a group of probes has taken.
	longestWait time.Duration
}

// startControlPlane starts the API server of a change's resulting manifests, unless it is among the given trials.
func (c *checker) startControlPlane(ctx context.Context, change Change, started []*trial) *controlPlane {
	p := &controlPlane{checker: c, change: change, clients: map[string]*trial{}, clientErrs: map[string]error{}, created: map[string]bool{}}
	if i := slices.IndexFunc(started, func(t *trial) bool { return t.access != nil }); i >= 0 {
		p.server = started[i]
	} else {
		p.server, p.serverErr = p.startServer(ctx)
	}
	return p
}

func (p *controlPlane) startServer(ctx context.Context) (*trial, error) {
	r := p.checker.rehearser
	server, _ := findComponent(p.change.Resulting, controlplane.APIServer)
	if _, hasEtcd := newEtcdContainer(slices.Concat(p.change.Installed, p.change.Incoming)); !hasEtcd {
		return nil, newVerdictError(Skipped, externalEtcdReason)
	}
	t := r.newTrial(server.manifest)
	p.change.loadsSamples = len(p.checker.listSamples()) > 0
	err := t.build(func() error { return r.addComponents(t, p.change) })
	if err == nil && t.access == nil {
		err = errors.New("perch cannot read its --token-auth-file")
	}
	if err != nil {
		return nil, newVerdictError(Skipped, "the API server cannot be rehearsed: %v", err)
	}
	if err := r.startTrials(ctx, p.checker.lock, []*trial{t}); err != nil {
		return nil, newVerdictError(Inconclusive, "%v", err)
	}
	return t, nil
}

// probe runs the probes of the given checks, and then stops the control plane. If the probes have already passed with other
// manifests, baseline is how long that took.
func (p *controlPlane) probe(ctx context.Context, probes []check, baseline time.Duration) outcomes {
	defer p.stop(ctx)
	results := outcomes{}
	if err := p.awaitServer(ctx); err != nil {
		for _, check := range probes {
			results[check.name] = err
		}
		return results
	}
	patience := scalePatience(max(baseline, p.server.duration))
	serverPatience := patience / 3 // The API server has already started, whereas the clients must first fill their caches.
	denial := outcomes{}
	p.await(ctx, []check{authorizationCheck}, serverPatience, denial)
	p.isProtected = denial[CheckAuthorization] == nil

	var ofServer, ofClients, last []check
	for _, check := range probes {
		switch {
		case check.name == CheckAuthorization:
			results[check.name] = denial[check.name]
		case check.name == CheckStoredObjects: // An unreadable object stops the informers of the clients.
			last = append(last, check)
		case check.client != "":
			ofClients = append(ofClients, check)
			p.startClient(ctx, check.client)
		default:
			ofServer = append(ofServer, check)
		}
	}
	p.await(ctx, ofServer, serverPatience, results)
	p.awaitClients(ctx)
	p.await(ctx, ofClients, patience, results)
	p.await(ctx, last, serverPatience, results)
	return results
}

// awaitServer returns nil once the API server is ready.
func (p *controlPlane) awaitServer(ctx context.Context) error {
	if p.server == nil {
		return p.serverErr
	}
	if p.server.result == nil {
		p.checker.rehearser.awaitVerdicts(ctx, []*trial{p.server})
	}
	if p.server.result.Verdict != Passed {
		return newVerdictError(Inconclusive, "the temporary API server did not become ready")
	}
	return nil
}

// awaitClients waits for the kubelet to start the clients, so that this time does not count against their probes.
func (p *controlPlane) awaitClients(ctx context.Context) {
	deadline := time.Now().Add(Timeout)
	for name, t := range p.clients {
		for !p.checker.rehearser.Cluster.HasStarted(ctx, t.manifest) {
			p.checker.rehearser.Heartbeat()
			if time.Now().After(deadline) || !wait.Sleep(ctx, pollInterval) {
				p.clientErrs[name] = newVerdictError(Inconclusive, "the kubelet has not started the temporary %s", name)
				break
			}
		}
	}
}

// await repeats probes until each has passed, has a verdict or has timed out, and stores their outcomes in results.
func (p *controlPlane) await(ctx context.Context, probes []check, patience time.Duration, results outcomes) {
	started := time.Now()
	for pending := slices.Clone(probes); len(pending) > 0; {
		isSettled := time.Since(started) >= settleTimeout
		isLastRound := time.Since(started) >= patience
		pending = slices.DeleteFunc(pending, func(check check) bool {
			results[check.name] = p.probeOnce(ctx, check)
			verdict := verdictOf(results[check.name])
			hasExited := errors.As(results[check.name], new(*exitError))
			return hasExited || (verdict != "" && (verdict != Failed || isSettled))
		})
		if len(pending) == 0 || isLastRound || !wait.Sleep(ctx, probeInterval) {
			break
		}
	}
	p.longestWait = max(p.longestWait, time.Since(started))
}

// probeOnce runs a probe. If that fails, it looks for a container that has exited.
func (p *controlPlane) probeOnce(ctx context.Context, check check) error {
	r := p.checker.rehearser
	r.Heartbeat()
	if err := p.clientErrs[check.client]; err != nil {
		return err
	}
	outcome := check.probe(p, ctx)
	if !isFailure(outcome) {
		return outcome
	}
	exits, _ := r.Node.ExitedContainers(ctx, p.server.manifest) // Without this information, the outcome stands.
	for _, container := range []string{controlplane.APIServer, etcdContainer} {
		if exit, hasExited := exits[container]; hasExited {
			return newVerdictError(Inconclusive, "the temporary %s exited with code %d", container, exit.Code)
		}
	}
	if client := p.clients[check.client]; client != nil {
		exits, _ := r.Node.ExitedContainers(ctx, client.manifest)
		if exit, hasExited := exits[check.client]; hasExited {
			result := client.judgeExit(client.steps[0], exit)
			if result.Verdict == Failed {
				return &exitError{result}
			}
			return &verdictError{verdict: result.Verdict, message: result.Message, output: result.Output}
		}
	}
	return outcome
}

// stop ends all temporary Pods, so that the next control plane has their memory and their place on the node.
func (p *controlPlane) stop(ctx context.Context) {
	var trials []*trial
	for _, client := range p.clients {
		trials = append(trials, client)
	}
	if p.server != nil {
		trials = append(trials, p.server)
	}
	p.checker.rehearser.killTrials(ctx, trials)
	_ = p.checker.lock.RemoveAll() // The end of the rehearsal tries again, and reports the error.
}
