package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// stuckSandboxDelay is how long an old sandbox may outlive its Pod's grace period before it is reported as stuck.
const stuckSandboxDelay = 30 * time.Second

// stuckTracker detects old sandboxes that do not terminate. If the kubelet loses track of a sandbox, it keeps running
// and holding its ports and files, and can be stopped only through the container runtime.
type stuckTracker struct {
	startedAt       time.Time
	lastObservation time.Time
	// ages maps the ID of each old sandbox to how long it has been observed.
	ages map[string]time.Duration
}

func newStuckTracker(now time.Time) stuckTracker {
	return stuckTracker{startedAt: now, lastObservation: now}
}

// oldSandbox is a sandbox that is expected to terminate.
type oldSandbox struct {
	manifest render.Manifest
	sandbox  *criv1.PodSandbox
	// removed is true if the Pod was removed rather than replaced.
	removed bool
}

// findOldSandboxes returns the sandboxes of previous versions of the desired Pods and all sandboxes of removed Pods.
func (n *Node) findOldSandboxes(desired DesiredState, sandboxes []*criv1.PodSandbox) []oldSandbox {
	var found []oldSandbox
	for _, manifest := range desired.Running {
		for _, sandbox := range n.filterSandboxes(manifest, sandboxes) {
			if !isSandboxOf(sandbox, manifest) {
				found = append(found, oldSandbox{manifest: manifest, sandbox: sandbox})
			}
		}
	}
	for _, manifest := range desired.Removed {
		if slices.ContainsFunc(desired.Running, func(m render.Manifest) bool { return m.String() == manifest.String() }) {
			// The Pod has moved to another file and was handled by the previous loop.
			continue
		}
		for _, sandbox := range n.filterSandboxes(manifest, sandboxes) {
			found = append(found, oldSandbox{manifest: manifest, sandbox: sandbox, removed: true})
		}
	}
	return found
}

// update records one observation and returns the sandboxes that have been observed for longer than timeout.
func (s *stuckTracker) update(sandboxes []oldSandbox, timeout time.Duration, now time.Time) []oldSandbox {
	elapsed := elapsedBetween(s.lastObservation, now)
	s.lastObservation = now
	ages := map[string]time.Duration{}
	var stuck []oldSandbox
	for _, old := range sandboxes {
		id := old.sandbox.Id
		if age, ok := s.ages[id]; ok {
			ages[id] = age + elapsed
		} else {
			ages[id] = 0
		}
		if ages[id] > timeout {
			stuck = append(stuck, old)
		}
	}
	// Replacing the map resets the age of a sandbox that disappears and reappears.
	s.ages = ages
	return stuck
}

// describe returns the alert message for a stuck sandbox. It includes the remedy unless perch stops the sandbox itself.
func (s oldSandbox) describe(age time.Duration, willStop bool) string {
	id := s.sandbox.Id
	seconds := int(age.Seconds())
	problem := fmt.Sprintf("old sandbox %s is still running %d s after it should have started terminating", id, seconds)
	if s.removed {
		problem = fmt.Sprintf("sandbox %s is still running %d s after the Pod was removed", id, seconds)
	}
	message := fmt.Sprintf("Pod %s: %s; its containers still hold their ports and files", s.manifest, problem)
	if willStop {
		return message
	}
	return message + "; stop it with: crictl stopp " + id + ", or set runtime.stopStuck: true"
}

// handleStuckSandboxes reports stuck sandboxes, and stops them if Config.StopStuck is set. It retries on every
// observation, because the obstacle may be temporary, such as a kubelet restart.
// Stopping a sandbox is the only remedy, but is opt-in because its containers may be protecting data.
func (n *Node) handleStuckSandboxes(ctx context.Context, o *observer, desired DesiredState, sandboxes []*criv1.PodSandbox) {
	for _, old := range o.stuck.update(n.findOldSandboxes(desired, sandboxes), desired.TerminationTimeout+stuckSandboxDelay, time.Now()) {
		id := old.sandbox.Id
		n.alert("%s", old.describe(o.stuck.ages[id], n.config.StopStuck))
		if !n.config.StopStuck {
			continue
		}
		o.heartbeat()
		err := n.checkSafeToStop(ctx, o, old, sandboxes)
		o.heartbeat()
		if err != nil {
			n.alert("Pod %s: not stopping sandbox %s: %v; inspect it with: crictl inspectp %s", old.manifest, id, err, id)
		} else if err := n.client.StopSandbox(ctx, id); err != nil {
			n.alert("Pod %s: failed to stop sandbox %s: %v; stop it with: crictl stopp %s", old.manifest, id, err, id)
		} else {
			n.alert("Pod %s: stopped sandbox %s because runtime.stopStuck is enabled", old.manifest, id)
		}
	}
}

// checkSafeToStop returns an error if a stuck sandbox must not be stopped. A sandbox that was created after the health
// check started is not an old one. A sandbox whose Pod the kubelet still lists is not stuck either: the kubelet has not
// picked up the change and would restart it, and it may be the only healthy Pod.
func (n *Node) checkSafeToStop(ctx context.Context, o *observer, old oldSandbox, sandboxes []*criv1.PodSandbox) error {
	if time.Unix(0, old.sandbox.CreatedAt).After(o.stuck.startedAt) {
		return errors.New("it was created after this change started")
	}
	var pods []*corev1.Pod
	var err error
	switch o.watch.Source() {
	case kubelet.SourcePodsAPI:
		pods, err = n.client.ListPods(ctx)
	case kubelet.SourcePodsEndpoint:
		pods, err = o.watch.PodsByName(old.manifest.Namespace, n.staticPodName(old.manifest))
	default:
		// The kubelet starts a Pod only if it tracks no earlier Pod with that name. A running successor therefore
		// proves that it has lost track of this sandbox.
		if !old.removed && slices.ContainsFunc(n.filterSandboxes(old.manifest, sandboxes), func(s *criv1.PodSandbox) bool { return isSandboxOf(s, old.manifest) }) {
			return nil
		}
		return errors.New("cannot determine whether the kubelet still has its Pod")
	}
	if err != nil {
		return err
	}
	for _, pod := range pods {
		if string(pod.UID) == old.sandbox.Labels[kubelet.LabelPodUID] {
			return errors.New("the kubelet still has its Pod")
		}
	}
	return nil
}
