// Package probe runs the startup and readiness probes of containers according to the kubelet's rules. It is used when
// the kubelet's own probe results are unavailable. It can also run a container's probes before they are due.
package probe

import (
	"context"
	"errors"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Target is a running container to probe.
type Target struct {
	// Key identifies the container on the node across restarts. A new ID for the same key stops the probing of the old
	// container.
	Key string
	// ID is the container ID.
	ID string
	// Created is the time from which initialDelaySeconds is measured.
	Created   time.Time
	Container *corev1.Container

	// Address returns the Pod's IP address. It is called only for probes that do not specify a host.
	Address func(context.Context) (string, error)
	// Exec runs a command in the container. It returns context.DeadlineExceeded if the command times out.
	Exec func(ctx context.Context, command []string, timeout time.Duration) (exitCode int32, output string, err error)
}

// Prober probes every container that is passed to CheckReady in the background, until it is stopped.
type Prober struct {
	// FastMode probes every second and accepts a single success. It is meant for a quick check of containers that have
	// been running for a while, and must be set before the first call to CheckReady.
	FastMode bool

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mutex   sync.Mutex
	workers map[string]*worker
}

// New returns a Prober without any targets.
func New(ctx context.Context) *Prober {
	ctx, cancel := context.WithCancel(ctx)
	return &Prober{ctx: ctx, cancel: cancel, workers: map[string]*worker{}}
}

// ErrNoResult is wrapped by the error from CheckReady until the container has been probed once.
var ErrNoResult = errors.New("no result yet")

// FailureError reports a failed HTTP or exec probe.
type FailureError struct {
	Reason string
	// StatusCode is the status of an HTTP response, or zero.
	StatusCode int
	// Output is the beginning of the response or of the command's output. It may contain secrets, so the message omits it.
	Output string
}

func (e *FailureError) Error() string { return e.Reason }

// CheckReady returns an error unless the kubelet would consider the running container ready. It does not block: the
// first call for a container starts probing it in the background.
func (p *Prober) CheckReady(target Target) error {
	if target.Container.StartupProbe == nil && target.Container.ReadinessProbe == nil {
		return nil
	}
	var err error
	p.inspectWorker(target, (*worker).run, func(w *worker) { err = w.results.result() })
	return err
}

// inspectWorker calls inspect with the locked worker of a container. If the container has no worker, it starts one with run.
func (p *Prober) inspectWorker(target Target, run func(*worker, context.Context), inspect func(*worker)) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	w := p.workers[target.Key]
	if w == nil || w.target.ID != target.ID {
		if w != nil {
			w.cancel()
		}
		ctx, cancel := context.WithCancel(p.ctx)
		w = &worker{target: target, fastMode: p.FastMode, cancel: cancel}
		p.workers[target.Key] = w
		// Start the worker after reading the result, so that the result does not depend on the speed of the first
		// probe.
		defer p.running.Go(func() { run(w, ctx) })
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	inspect(w)
}

// IsStarting reports whether a container that CheckReady has been asked about has yet to pass its startup probe.
func (p *Prober) IsStarting(target Target) bool {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	w := p.workers[target.Key]
	if w == nil {
		return false
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.results.name == "startup" && !w.results.passed
}

// Stop stops all workers and waits for them to exit. CheckReady must not be called afterward.
func (p *Prober) Stop() {
	p.cancel()
	p.running.Wait()
}
