// Package standin decides when a static Pod must stand in for a regular Pod. It performs no I/O.
//
// A kubelet that boots without its API server does not start any Pod from the API server. A stand-in for such a Pod is
// kept in the repository and prepared on the node, but stays out of the manifest directory as long as the regular Pod
// can run.
package standin

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render/podcheck"
)

// Rule describes the regular Pods that a stand-in covers. It is derived from the stand-in's manifest.
type Rule struct {
	Namespace string
	// Selector selects the regular Pods.
	Selector labels.Selector
	// UntilReady is true if both Pods can run side by side, so that the stand-in keeps serving until a regular Pod is
	// Ready.
	UntilReady bool
	// DataDirs are the host directories that the stand-in writes to.
	DataDirs []string
}

// RuleFor returns the rule of a stand-in, or false if the Pod is not a stand-in. A stand-in for an API server always
// runs until the regular Pod is Ready, because both share a port and a response may come from the stand-in.
func RuleFor(pod *corev1.Pod) (Rule, bool) {
	if pod == nil || pod.Annotations[podcheck.StandsInForAnnotation] == "" {
		return Rule{}, false
	}
	selector, err := labels.Parse(pod.Annotations[podcheck.StandsInForAnnotation])
	// perch never writes an invalid or empty selector, so treat the Pod as an ordinary static Pod.
	if err != nil || selector.Empty() {
		return Rule{}, false
	}
	return Rule{
		Namespace:  pod.Namespace,
		Selector:   selector,
		DataDirs:   podcheck.DataDirs(pod.Spec),
		UntilReady: pod.Annotations[podcheck.StandsInUntilAnnotation] == "ready" || controlplane.HasComponent(pod, controlplane.APIServer),
	}, true
}

// IsStandIn reports whether a Pod is a stand-in.
func IsStandIn(pod *corev1.Pod) bool {
	_, hasRule := RuleFor(pod)
	return hasRule
}

// Matches reports whether the stand-in covers a Pod with the given namespace and labels.
func (r Rule) Matches(namespace string, podLabels map[string]string) bool {
	return r.Namespace == namespace && r.Selector.Matches(labels.Set(podLabels))
}

// Observation is the state of a stand-in's regular Pods at one point in time. Normal Pods are those that match the rule
// and come from the API server, which excludes the stand-in itself.
type Observation struct {
	// Active is true if a regular Pod has a container that is running or that the kubelet will restart. A sandbox alone
	// is not sufficient, because containers are created only once the Pod's configuration and image are available.
	Active bool
	// Ready is true if the kubelet reports a regular Pod as Ready. It is determined only if it affects the decision.
	Ready bool
	// APIServerDown is true if the kubelet cannot reach its API server. It is determined only if Active is false.
	APIServerDown bool
	// SharedDir is a host directory that both a regular Pod and the stand-in write to. It is empty if none is known.
	SharedDir string
}

// HasRecovered reports whether a regular Pod has recovered, so that the stand-in can be stopped. A responsive API server
// does not prove this, because it may be the stand-in or be reached through it.
func (r Rule) HasRecovered(observed Observation) bool {
	if r.UntilReady {
		return observed.Ready
	}
	return observed.Active
}

// Action is the next step for a stand-in.
type Action int

const (
	// ActionNone leaves the stand-in in its current state.
	ActionNone Action = iota
	// ActionStart installs the stand-in's manifest.
	ActionStart
	// ActionStop removes the stand-in's manifest.
	ActionStop
)

// StartDelay is how long a stand-in must be continuously needed before it starts. It is longer than an API server
// restart.
const StartDelay = time.Minute

// maxObservationGap caps the time that is counted between two observations, because the state in between is unknown.
const maxObservationGap = 30 * time.Second

// Tracker decides when to start and stop one stand-in, based on successive observations. The zero value is ready to
// use.
type Tracker struct {
	// lastNeeded is the time of the previous observation, or zero if the stand-in was not needed then.
	lastNeeded time.Time
	// neededFor is how long the stand-in has been continuously needed.
	neededFor time.Duration
}

// NextAction records an observation and returns the action to take. isInstalled indicates whether the stand-in's
// manifest is in the manifest directory.
func (w *Tracker) NextAction(rule Rule, isInstalled bool, observed Observation, now time.Time) Action {
	isNeeded := !observed.Active && observed.APIServerDown
	if isInstalled || !isNeeded {
		*w = Tracker{}
		if isInstalled && rule.HasRecovered(observed) {
			return ActionStop
		}
		return ActionNone
	}
	if !w.lastNeeded.IsZero() {
		w.neededFor += max(0, min(now.Sub(w.lastNeeded), maxObservationGap))
	}
	w.lastNeeded = now
	if w.neededFor < StartDelay {
		return ActionNone
	}
	// Keep returning this action until the manifest is installed, because the write may fail.
	return ActionStart
}
