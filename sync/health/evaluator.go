package health

import (
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/sync/kubelet"
)

const (
	// minHealthyObservations is the number of consecutive healthy observations that are required regardless of the soak
	// time, because a single one may be a fluke.
	minHealthyObservations = 3

	// defaultUnobservedTimeout is how long a health check waits for an unreachable kubelet or container runtime.
	defaultUnobservedTimeout = 10 * time.Minute

	// maxObservationGap caps the time that is counted between two observations, because the machine may have been
	// suspended.
	maxObservationGap = 30 * time.Second
)

// evaluator turns a series of observations into a health check result. Time counts toward the deadline only while the
// node can be observed, so that a revision does not fail because the kubelet restarts or boots slowly.
type evaluator struct {
	soak time.Duration
	// skipsSoak is true if a later health check follows, which waits for the unreported Pods.
	skipsSoak bool
	// shortSoak is zero once a soak has been interrupted.
	shortSoak time.Duration
	// unhealthyTimeout limits observedFor while the node is unhealthy.
	unhealthyTimeout time.Duration
	// timeoutHint names the setting from which that timeout results, if there is one.
	timeoutHint string
	// unobservedTimeout limits unobservedFor.
	unobservedTimeout time.Duration
	// relistTimeout is how long the kubelet may take to detect a new file without inotify.
	relistTimeout time.Duration

	// unreported is the problem of a Pod that only its early probes show to be healthy in the next observation, or nil.
	unreported error

	lastObservation time.Time
	observedFor     time.Duration
	unobservedFor   time.Duration
	// missingSince is the value of observedFor when a Pod was first missing from the kubelet, or -1 if none is missing.
	missingSince time.Duration
	healthyFor   time.Duration
	// healthyCount is the number of consecutive healthy observations.
	healthyCount int
	// restarts is the total restart count at the beginning of the soak.
	restarts int32
}

// elapsedBetween returns the time to count between two observations. It returns 0 if the clock was set back.
func elapsedBetween(last, now time.Time) time.Duration {
	return max(0, min(now.Sub(last), maxObservationGap))
}

func newEvaluator(config Config, desired DesiredState, now time.Time) *evaluator {
	e := &evaluator{
		soak:              max(config.Soak, desired.MinSoak),
		shortSoak:         desired.ShortSoak,
		unhealthyTimeout:  config.Deadline + desired.TerminationTimeout,
		unobservedTimeout: defaultUnobservedTimeout,
		timeoutHint:       " (see health.deadline)",
		missingSince:      -1,
		lastObservation:   now,
	}
	if desired.SkipsSoak {
		e.soak = 0
		e.skipsSoak = true
	}
	if desired.Timeout > 0 {
		e.timeoutHint = ""
		e.unhealthyTimeout = desired.Timeout + desired.TerminationTimeout
		e.unobservedTimeout = e.unhealthyTimeout
	}
	e.relistTimeout = min(2*config.FileCheckFrequency+5*time.Second, e.unhealthyTimeout)
	return e
}

// evaluate records one observation. If the health check is finished, it returns true and the result.
func (e *evaluator) evaluate(restarts int32, problem error, now time.Time) (done bool, result error) {
	elapsed := elapsedBetween(e.lastObservation, now)
	e.lastObservation = now
	if errors.As(problem, new(*kubelet.UnavailableError)) {
		e.resetSoak()
		e.unobservedFor += elapsed
		if e.unobservedFor >= e.unobservedTimeout {
			return true, fmt.Errorf("could not observe the node for %s: %w", e.unobservedTimeout, problem)
		}
		return false, nil
	}
	e.observedFor += elapsed
	if problem == nil && e.observedFor >= e.unhealthyTimeout {
		problem = e.unreported // Early probes do not extend the deadline.
	}
	isSoaking := problem == nil && e.healthyCount > 0
	if isSoaking && restarts != e.restarts {
		problem = fmt.Errorf("a container restarted during the soak (%d restarts, previously %d)", restarts, e.restarts)
	}
	if problem != nil {
		e.resetSoak()
		return e.evaluateUnhealthy(problem)
	}
	if isSoaking {
		e.healthyFor += elapsed
	} else {
		e.missingSince = -1
		e.restarts = restarts
	}
	e.healthyCount++
	isLongEnough := e.healthyFor >= e.soak || (e.shortSoak > 0 && e.healthyFor >= e.shortSoak)
	hasSoaked := e.healthyCount >= minHealthyObservations && isLongEnough
	return hasSoaked && (e.unreported == nil || e.skipsSoak), nil
}

func (e *evaluator) resetSoak() {
	if e.healthyCount > 0 {
		e.shortSoak = 0
	}
	e.healthyFor = 0
	e.healthyCount = 0
}

// evaluateUnhealthy fails the health check at the deadline, or earlier if waiting cannot resolve the problem.
func (e *evaluator) evaluateUnhealthy(problem error) (done bool, result error) {
	switch {
	case !errors.As(problem, new(*podMissingError)):
		e.missingSince = -1
	case e.missingSince < 0:
		e.missingSince = e.observedFor
	}
	switch {
	case errors.As(problem, new(*permanentError)):
		return true, &UnhealthyError{Reason: problem.Error(), Output: privateOutput(problem), IsPermanent: true}
	case e.missingSince >= 0 && e.observedFor-e.missingSince >= e.relistTimeout:
		return true, &UnhealthyError{
			Reason: fmt.Sprintf("%v after two relist periods (%s): the kubelet did not accept the manifest; see the kubelet log", problem, e.relistTimeout),
		}
	case e.observedFor >= e.unhealthyTimeout:
		var waiting *waitingError
		return true, &UnhealthyError{
			Reason:     fmt.Sprintf("not healthy after %s%s: %v", e.unhealthyTimeout, e.timeoutHint, problem),
			Output:     privateOutput(problem),
			IsExternal: errors.As(problem, &waiting) && waiting.isExternal,
		}
	default:
		return false, nil
	}
}

// permanentError is a problem that waiting cannot resolve.
type permanentError struct{ error }

func (e *permanentError) Unwrap() error { return e.error }

// podMissingError indicates that the kubelet does not list a desired Pod.
type podMissingError struct{ error }
