package health

import (
	"errors"
	"fmt"
	"time"

	"github.com/perch-gitops/perch/sync/kubelet"
)

// evaluator turns a series of observations into a health check result. Time counts only while the node can be observed: a revision is not to blame for a
// kubelet that restarts or boots slowly.
type evaluator struct {
	soak     time.Duration
	deadline time.Duration // of seeing the node unhealthy
	dark     time.Duration // of seeing nothing
	relists  time.Duration // how long the kubelet may take to see a file without inotify

	last         time.Time // look
	seen, blind  time.Duration
	missingSince time.Duration // of seen; -1 while the kubelet has every Pod
	healthyFor   time.Duration
	healthyLooks int   // how many looks in a row found it healthy
	restarts     int32 // as they were when the soak began
}

// minLooks is how many observations in a row have to find the node healthy, however short the soak: one answer may be luck.
const minLooks = 3

// maxDark is how long a node without a kubelet or a container runtime is waited for.
const maxDark = 10 * time.Minute

// longestGap bounds the time that counts between two observations: the machine may have been suspended.
const longestGap = 30 * time.Second

// step is the time that counts between two observations. It is 0 if the clock was set back.
func step(last, now time.Time) time.Duration {
	return max(0, min(now.Sub(last), longestGap))
}

func newEvaluator(config Config, want Want, now time.Time) *evaluator {
	v := &evaluator{soak: config.Soak, deadline: config.Deadline + want.Ending, dark: maxDark, missingSince: -1, last: now}
	if want.Patience > 0 {
		v.deadline, v.dark = want.Patience+want.Ending, want.Patience+want.Ending
	}
	v.relists = min(2*config.FileCheck+5*time.Second, v.deadline)
	return v
}

// judge takes one observation, and returns whether the result is final, and the result.
func (v *evaluator) judge(restarts int32, unhealthy error, now time.Time) (bool, error) {
	passed := step(v.last, now)
	v.last = now
	if errors.As(unhealthy, new(*kubelet.UnavailableError)) {
		v.healthyFor, v.healthyLooks = 0, 0
		v.blind += passed
		if v.blind >= v.dark {
			return true, fmt.Errorf("nothing can be learnt about the node for %s: %w", v.dark, unhealthy)
		}
		return false, nil
	}
	v.seen += passed
	if unhealthy == nil && v.healthyLooks > 0 && restarts != v.restarts {
		unhealthy = fmt.Errorf("a container restarted within the soak (%d restarts, %d before)", restarts, v.restarts)
	}
	if unhealthy != nil {
		v.healthyFor, v.healthyLooks = 0, 0
		return v.giveUp(unhealthy)
	}
	if v.healthyLooks > 0 {
		v.healthyFor += passed
	} else {
		v.missingSince, v.restarts = -1, restarts
	}
	v.healthyLooks++
	return v.healthyLooks >= minLooks && v.healthyFor >= v.soak, nil
}

// giveUp ends the wait at the deadline, or before it when waiting cannot help.
func (v *evaluator) giveUp(unhealthy error) (bool, error) {
	switch {
	case !errors.As(unhealthy, new(*missingError)):
		v.missingSince = -1
	case v.missingSince < 0:
		v.missingSince = v.seen
	}
	switch {
	case errors.As(unhealthy, new(*hopelessError)):
		return true, &UnhealthyError{Reason: unhealthy.Error()}
	case v.missingSince >= 0 && v.seen-v.missingSince >= v.relists:
		return true, &UnhealthyError{Reason: fmt.Sprintf("%v after two of the kubelet's relists (%s): it did not take the manifest; its log says why", unhealthy, v.relists)}
	case v.seen >= v.deadline:
		var waiting *waitingError
		return true, &UnhealthyError{Reason: fmt.Sprintf("not healthy after %s: %v", v.deadline, unhealthy), Outside: errors.As(unhealthy, &waiting) && waiting.outside}
	default:
		return false, nil
	}
}

type (
	hopelessError struct{ error } // waiting does not heal it
	missingError  struct{ error } // the kubelet does not have the Pod
)
