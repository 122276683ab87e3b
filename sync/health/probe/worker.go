package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/wait"
)

// worker probes one container as the kubelet does (pkg/kubelet/prober/worker.go): it runs the startup probe until that
// succeeds, and then the readiness probe. The container must have at least one of the two.
type worker struct {
	target   Target
	fastMode bool
	cancel   context.CancelFunc

	mutex   sync.Mutex
	results resultCounter
	// passedEarlyAt is when the last round of runEarly ended, or zero if that round has failed.
	passedEarlyAt time.Time
}

func (w *worker) run(ctx context.Context) {
	startup := w.target.Container.StartupProbe
	if startup != nil && !w.probePeriodically(ctx, "startup", startup, true) {
		return
	}
	if readiness := w.target.Container.ReadinessProbe; readiness != nil {
		w.probePeriodically(ctx, "readiness", readiness, false)
	}
}

// probePeriodically runs a probe until the context is canceled, and then returns false. If untilSuccess is set, it
// returns true as soon as the probe has passed.
func (w *worker) probePeriodically(ctx context.Context, name string, spec *corev1.Probe, untilSuccess bool) bool {
	period := w.resetResults(name, spec)
	delay := time.Duration(spec.InitialDelaySeconds) * time.Second
	if !wait.Sleep(ctx, min(delay-time.Since(w.target.Created), delay)) {
		return false
	}
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for {
		succeeded := w.recordResult(runProbe(ctx, w.target, spec))
		if succeeded && untilSuccess {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-ticker.C:
		}
	}
}

// resetResults starts counting results for a new probe and returns the probe's period.
func (w *worker) resetResults(name string, spec *corev1.Probe) time.Duration {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.results = resultCounter{name: name, successThreshold: max(1, int(spec.SuccessThreshold)), failureThreshold: int(spec.FailureThreshold)}
	if w.results.failureThreshold <= 0 {
		// This is the kubelet's default.
		w.results.failureThreshold = 3
	}
	if w.fastMode {
		w.results.successThreshold = 1
		return time.Second
	}
	return secondsOrDefault(spec.PeriodSeconds, 10)
}

// recordResult records one result and reports whether the container currently passes the probe.
func (w *worker) recordResult(result error) bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.results.record(result)
	return w.results.passed
}

// secondsOrDefault converts a field of a Probe to a duration. If the field is unset, it uses the given Kubernetes
// default (pkg/apis/core/v1/defaults.go, SetDefaults_Probe).
func secondsOrDefault(value, defaultValue int32) time.Duration {
	if value <= 0 {
		value = defaultValue
	}
	return time.Duration(value) * time.Second
}

// resultCounter counts the consecutive successes and failures of one probe against its thresholds.
type resultCounter struct {
	name             string
	successThreshold int
	failureThreshold int

	passed    bool
	successes int
	failures  int
	lastErr   error
	notRunErr error
}

// record counts one result. A probe that could not be run is inconclusive and is not counted.
func (c *resultCounter) record(result error) {
	if errors.As(result, new(*notRunError)) {
		c.notRunErr = result
		return
	}
	c.notRunErr = nil
	c.lastErr = result
	if result == nil {
		c.successes++
		c.failures = 0
	} else {
		c.successes = 0
		c.failures++
	}
	if c.successes >= c.successThreshold {
		c.passed = true
	}
	if c.failures >= c.failureThreshold {
		c.passed = false
	}
}

func (c *resultCounter) result() error {
	switch {
	case c.passed:
		return nil
	case c.notRunErr != nil:
		return fmt.Errorf("%s probe could not be run: %w", c.name, c.notRunErr)
	case c.lastErr != nil:
		return fmt.Errorf("%s probe has failed %d times in a row: %w", c.name, c.failures, c.lastErr)
	case c.successes > 0:
		return fmt.Errorf("%s probe has %d of %d required successes", c.name, c.successes, c.successThreshold)
	default:
		return fmt.Errorf("%s probe has %w", cmp.Or(c.name, "first"), ErrNoResult)
	}
}
