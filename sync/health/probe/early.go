package probe

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/wait"
)

const (
	// earlyInterval is the time between two rounds of early probes.
	earlyInterval = time.Second
	// maxEarlyAge is how long a passed round counts, because the next one may hang until its timeout.
	maxEarlyAge = 3 * time.Second
	// earlySuffix distinguishes the key of an early worker from that of the container's regular worker.
	earlySuffix = "/early"
)

// PassesEarly reports whether a container has just passed all its probes, including the liveness probe. It ignores their
// delays, periods and thresholds, so one failure counts, even of a startup probe that has passed before. Like CheckReady,
// it does not block.
func (p *Prober) PassesEarly(target Target) bool {
	target.Key += earlySuffix
	var hasPassed bool
	p.inspectWorker(target, (*worker).runEarly, func(w *worker) {
		hasPassed = !w.passedEarlyAt.IsZero() && time.Since(w.passedEarlyAt) <= maxEarlyAge
	})
	return hasPassed
}

// StopEarly stops the probes that PassesEarly has started for a key, and discards their result.
func (p *Prober) StopEarly(key string) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if w := p.workers[key+earlySuffix]; w != nil {
		w.cancel()
		delete(p.workers, key+earlySuffix)
	}
}

// ListProbes returns the startup, readiness and liveness probes that a container has.
func ListProbes(container *corev1.Container) []*corev1.Probe {
	probes := []*corev1.Probe{container.StartupProbe, container.ReadinessProbe, container.LivenessProbe}
	return slices.DeleteFunc(probes, func(spec *corev1.Probe) bool { return spec == nil })
}

func (w *worker) runEarly(ctx context.Context) {
	fails := func(spec *corev1.Probe) bool { return runProbe(ctx, w.target, spec) != nil }
	for {
		var passedAt time.Time
		if !slices.ContainsFunc(ListProbes(w.target.Container), fails) {
			passedAt = time.Now()
		}
		w.mutex.Lock()
		w.passedEarlyAt = passedAt
		w.mutex.Unlock()
		if !wait.Sleep(ctx, earlyInterval) {
			return
		}
	}
}
