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

// worker probes one container as the kubelet does (pkg/kubelet/prober/worker.go): first by its startup probe, until that
// has succeeded once; then by its readiness probe. It has one of them at least.
type worker struct {
	target Target
	hasty  bool
	cancel context.CancelFunc

	mutex sync.Mutex
	now   tally
}

func (w *worker) run(ctx context.Context) {
	startup, readiness := w.target.Container.StartupProbe, w.target.Container.ReadinessProbe
	if startup == nil || w.probe(ctx, "startup", startup, true) && readiness != nil {
		w.probe(ctx, "readiness", readiness, false)
	}
}

// probe runs one probe in its period until the context ends, or until it has succeeded, which it reports then.
func (w *worker) probe(ctx context.Context, name string, spec *corev1.Probe, untilSuccess bool) bool {
	period := w.begin(name, spec)
	delay := time.Duration(spec.InitialDelaySeconds) * time.Second
	if !wait.For(ctx, min(delay-time.Since(w.target.Created), delay)) {
		return false
	}
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for {
		succeeded := w.count(run(ctx, w.target, spec))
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

// begin has the results of another probe counted, and returns its period.
func (w *worker) begin(name string, spec *corev1.Probe) time.Duration {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.now = tally{name: name, toPass: max(1, int(spec.SuccessThreshold)), toFail: int(spec.FailureThreshold)}
	if w.now.toFail <= 0 {
		w.now.toFail = 3 // the kubelet's default
	}
	if w.hasty {
		w.now.toPass = 1
		return time.Second
	}
	return seconds(spec.PeriodSeconds, 10)
}

// count takes one result, and reports whether the container has passed the probe by now.
func (w *worker) count(result error) bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	w.now.count(result)
	return w.now.passed
}

// seconds reads a field of a Probe, which the kubelet's defaults stand in for where it is not set
// (pkg/apis/core/v1/defaults.go, SetDefaults_Probe).
func seconds(value, unset int32) time.Duration {
	if value <= 0 {
		value = unset
	}
	return time.Duration(value) * time.Second
}

// tally counts the results of one probe against its thresholds.
type tally struct {
	name              string
	toPass, toFail    int
	passed            bool
	successes, failed int // in a row
	lastError, notRun error
}

// count takes one result. That a probe could not be run says nothing about the container, and is not counted.
func (t *tally) count(result error) {
	switch {
	case errors.As(result, new(*unrunError)):
		t.notRun = result
		return
	case result == nil:
		t.successes, t.failed, t.lastError, t.notRun = t.successes+1, 0, nil, nil
	default:
		t.successes, t.failed, t.lastError, t.notRun = 0, t.failed+1, result, nil
	}
	if t.successes >= t.toPass {
		t.passed = true
	}
	if t.failed >= t.toFail {
		t.passed = false
	}
}

func (t *tally) result() error {
	switch {
	case t.passed:
		return nil
	case t.notRun != nil:
		return fmt.Errorf("its %s probe cannot be run: %w", t.name, t.notRun)
	case t.lastError != nil:
		return fmt.Errorf("its %s probe has failed %d times in a row: %w", t.name, t.failed, t.lastError)
	case t.successes > 0:
		return fmt.Errorf("its %s probe has succeeded %d times of %d", t.name, t.successes, t.toPass)
	default:
		return fmt.Errorf("its %s probe has %w", cmp.Or(t.name, "first"), ErrNoResult)
	}
}
