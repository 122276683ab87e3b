package agent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// A Pod is failing once it has been unready for unreadyTimeout, or has crashed maxCrashes times within crashWindow. For a
// control-plane Pod, running out of memory once is enough: each time, its Lease or its clients move to
// another node, so no node sees many crashes. A Pod has recovered once none of this holds, and it has been ready for
// recoveryTime.
const (
	unreadyTimeout = 2 * time.Minute
	maxCrashes     = 3
	crashWindow    = health.CrashWindow
	recoveryTime   = 2 * time.Minute
)

// steadyTime is how long a Pod must be ready without a restart to count as working. It outlasts an election and the start of
// the controllers.
const steadyTime = time.Minute

// podTracker decides from a series of observations which Pods are failing. It performs no I/O. The zero value counts no
// crash from before its first observation.
type podTracker struct {
	// histories is keyed by file name.
	histories map[string]*podHistory
}

// podHistory is what has been seen of one sandbox.
type podHistory struct {
	last health.PodObservation
	// hasBeenReady is true if the Pod was ready in any observation.
	hasBeenReady bool
	// unreadySince is zero while the Pod is ready.
	unreadySince time.Time
	// hasLackedServer is true if the API server or etcd that the Pod needs was down at any time since unreadySince.
	hasLackedServer bool
	// wasServerDown is true if one of them was down in the last observation.
	wasServerDown bool
	// mayAwaitRestart is true if the Pod has neither restarted nor been ready since a server that it needs was down. Its
	// last exit may then belong to that outage, because the kubelet counts an exit only at the next start.
	mayAwaitRestart bool
	// isDisturbed is true if the Pod was unready in the last observation, or had restarted since the one before.
	isDisturbed bool
	// crashes holds when each crash within crashWindow was noticed.
	crashes []time.Time
	// oomKilledAt is when it was noticed that the Pod had run out of memory. It is zero after crashWindow.
	oomKilledAt time.Time
	// steadySince is zero while the Pod is disturbed.
	steadySince time.Time
}

func (h *podHistory) keepsCrashing() bool { return h.keepsCrashingSince(time.Time{}) }

func (h *podHistory) keepsCrashingSince(since time.Time) bool {
	hasEnoughCrashes := len(h.crashes) >= maxCrashes && h.crashes[len(h.crashes)-maxCrashes].After(since)
	return hasEnoughCrashes || h.oomKilledAt.After(since)
}

// newFailure is a Pod that has just begun to count as failing.
type newFailure struct {
	state.FailingPod
	// isExplained is true if the Pod has lacked a server, or has never been ready in a sandbox from after the given time.
	isExplained func(confirmedAt time.Time) bool
}

// observe records the observations of the installed Pods.
func (t *podTracker) observe(installed render.Manifests, observations []health.PodObservation, now time.Time) {
	histories := map[string]*podHistory{}
	for _, manifest := range installed {
		if history := t.histories[manifest.File]; history != nil && history.last.Manifest.Digest == manifest.Digest {
			histories[manifest.File] = history
		}
	}
	t.histories = histories

	restarts := make([]int, len(observations))
	for i, observation := range observations {
		restarts[i] = t.recordReadiness(observation, now)
	}
	for i, observation := range observations {
		history := t.histories[observation.Manifest.File]
		isServerDown := observation.LacksServer || t.isLocalServerDisturbed(observation.Manifest)
		crashes := restarts[i]
		if history.mayAwaitRestart && crashes > 0 {
			crashes--
		}
		if !isServerDown && !history.wasServerDown {
			history.crashes = append(history.crashes, slices.Repeat([]time.Time{now}, min(crashes, maxCrashes))...)
		}
		isStillWaiting := history.mayAwaitRestart && restarts[i] == 0
		history.mayAwaitRestart = observation.Problem != "" && (isServerDown || isStillWaiting)
		history.crashes = slices.DeleteFunc(history.crashes, func(crash time.Time) bool { return now.Sub(crash) > crashWindow })
		if observation.WasOOMKilled {
			history.oomKilledAt = now
		} else if now.Sub(history.oomKilledAt) > crashWindow {
			history.oomKilledAt = time.Time{}
		}
		history.hasLackedServer = !history.unreadySince.IsZero() && (history.hasLackedServer || isServerDown || history.wasServerDown)
		history.wasServerDown = isServerDown
	}
}

// recordReadiness updates the history of a Pod, and returns the number of restarts since its last observation.
func (t *podTracker) recordReadiness(observation health.PodObservation, now time.Time) (restarts int) {
	history := t.histories[observation.Manifest.File]
	switch {
	case history == nil:
		history = &podHistory{}
		t.histories[observation.Manifest.File] = history
	case history.last.StartedAt.Equal(observation.StartedAt):
		restarts = max(0, int(observation.Restarts-history.last.Restarts))
	}
	if observation.IsProbePending { // The Pod is as ready as it was before.
		observation.Problem = history.last.Problem
	}
	history.last = observation
	history.isDisturbed = observation.Problem != "" || restarts > 0 || observation.WasOOMKilled
	if history.isDisturbed {
		history.steadySince = time.Time{}
	}
	switch {
	case observation.IsProbePending:
	case observation.Problem == "":
		history.hasBeenReady = true
		history.unreadySince = time.Time{}
		history.steadySince = cmp.Or(history.steadySince, now)
	case history.unreadySince.IsZero():
		history.unreadySince = now
	}
	return restarts
}

// isLocalServerDisturbed reports whether a server on this node that a Pod may need is unready or has restarted. The API
// server needs etcd. Any Pod but these two may need both, as kube-vip does.
func (t *podTracker) isLocalServerDisturbed(manifest render.Manifest) bool {
	if controlplane.HasComponent(manifest.Pod, controlplane.Etcd) {
		return false
	}
	for file, other := range t.histories {
		if file == manifest.File || !other.isDisturbed {
			continue
		}
		if manifestset.RunsServer(other.last.Manifest) {
			return true
		}
	}
	return false
}

// hasTrouble reports whether a Pod is unready or has crashed recently.
func (t *podTracker) hasTrouble() bool {
	for _, history := range t.histories {
		if history.isDisturbed || history.last.IsProbePending || len(history.crashes) > 0 {
			return true
		}
	}
	return false
}

// findCrashingPods returns the Pods that keep crashing, or have crashed without ever being ready.
func (t *podTracker) findCrashingPods() (crashing render.Manifests) {
	for _, history := range t.histories {
		if len(history.crashes) >= maxCrashes || (len(history.crashes) > 0 && !history.hasBeenReady) {
			crashing = append(crashing, history.last.Manifest)
		}
	}
	crashing.Sort()
	return crashing
}

// findSteadyPods returns the Pods that have been ready without a restart for steadyTime.
func (t *podTracker) findSteadyPods(now time.Time) (steady render.Manifests) {
	for _, history := range t.histories {
		if !history.steadySince.IsZero() && now.Sub(history.steadySince) >= steadyTime {
			steady = append(steady, history.last.Manifest)
		}
	}
	steady.Sort()
	return steady
}

// isDisturbed reports whether the Pod of a file was unready in the last observation, or had restarted since the one before.
func (t *podTracker) isDisturbed(file string) bool {
	history := t.histories[file]
	return history != nil && history.isDisturbed
}

// dropRecovered returns the Pods that are still failing. A Pod that is no longer installed is not, and neither is one that is
// ready with another manifest.
func (t *podTracker) dropRecovered(failing []state.FailingPod, installed render.Manifests, now time.Time) []state.FailingPod {
	var remaining []state.FailingPod
	for _, pod := range failing {
		switch history := t.histories[pod.File]; {
		case installed.Of(pod.File) == nil:
			continue
		case history == nil: // The Pod's state is unknown.
		case pod.IsExplained && history.last.WasOOMKilled && history.last.Manifest.Digest != pod.Digest:
			continue // This is a new failure, which may count against the commit that has changed the Pod.
		case history.isDisturbed:
			mayBeReturning := pod.ReadySince.IsZero() && history.last.Problem == "" // A Pod returns from an outage with a restart.
			hasRelapsed := !mayBeReturning && history.hasBeenReady && !history.hasLackedServer && !history.wasServerDown
			pod.IsExplained = pod.IsExplained && !hasRelapsed && !history.keepsCrashingSince(pod.ReportedAt)
			pod.ReadySince = time.Time{}
			if history.last.WasOOMKilled {
				pod.OOMKilledAt = state.Timestamp(now)
				pod.Digest = history.last.Manifest.Digest
			}
		case history.last.IsProbePending:
		case history.last.Manifest.Digest != pod.Digest:
			continue
		case pod.ReadySince.IsZero(), pod.ReadySince.After(now): // The clock may have been set back.
			pod.ReadySince = state.Timestamp(now)
		case now.Sub(pod.ReadySince) >= recoveryTime && !history.keepsCrashing() && now.Sub(pod.OOMKilledAt).Abs() > crashWindow:
			continue
		}
		remaining = append(remaining, pod)
	}
	return remaining
}

// findNewFailures returns the installed Pods that are failing, except for the known ones.
func (t *podTracker) findNewFailures(known []state.FailingPod, installed render.Manifests, now time.Time) (failures []newFailure) {
	for _, manifest := range installed {
		history := t.histories[manifest.File]
		if history == nil || slices.ContainsFunc(known, func(pod state.FailingPod) bool { return pod.File == manifest.File }) {
			continue
		}
		failure := newFailure{FailingPod: state.FailingPod{Pod: manifest.String(), File: manifest.File, Digest: manifest.Digest, ReportedAt: state.Timestamp(now)}}
		switch {
		case !history.oomKilledAt.IsZero():
			failure.Since = state.Timestamp(history.oomKilledAt)
			failure.OOMKilledAt = failure.Since
			failure.Reason = "it was killed because it ran out of memory"
			failure.isExplained = func(time.Time) bool { return false }
		case len(history.crashes) >= maxCrashes:
			failure.Since = state.Timestamp(history.crashes[0])
			failure.Reason = fmt.Sprintf("it has crashed %d times within %.0f minutes", maxCrashes, crashWindow.Minutes())
			failure.isExplained = func(time.Time) bool { return false }
		case !history.unreadySince.IsZero() && now.Sub(history.unreadySince) >= unreadyTimeout:
			failure.Since = state.Timestamp(history.unreadySince)
			failure.Reason = fmt.Sprintf("it has not been ready for %.0f minutes: %s", unreadyTimeout.Minutes(), history.last.Problem)
			failure.isExplained = history.isUnreadinessExplained
		default:
			continue
		}
		failures = append(failures, failure)
	}
	return failures
}

// isUnreadinessExplained reports whether a Pod is unready because it has lacked a server, or because it has not come up after
// a boot, when etcd waits for the other members.
func (h *podHistory) isUnreadinessExplained(confirmedAt time.Time) bool {
	isFromBeforeBoot := !h.last.StartedAt.IsZero() && h.last.StartedAt.Before(confirmedAt)
	return h.hasLackedServer || (!h.hasBeenReady && !isFromBeforeBoot)
}
