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

// stuckMargin is how long an earlier sandbox may outlive the grace of its Pod before a person is told.
const stuckMargin = 30 * time.Second

// stuck watches earlier sandboxes that do not end. The kubelet can lose sight of one; it then stays, with the ports and
// files that it holds, and only the container runtime can stop it.
type stuck struct {
	began time.Time
	last  time.Time
	ages  map[string]time.Duration // of seeing it, by sandbox
}

func newStuck(now time.Time) stuck {
	return stuck{began: now, last: now}
}

// earlier is a sandbox that should make way.
type earlier struct {
	manifest render.Manifest
	sandbox  *criv1.PodSandbox
	removed  bool // its Pod is to be gone, and not to be replaced
}

// unwanted returns the sandboxes of wanted Pods' names that are not those Pods' own, and all of Pods that are to be gone.
func (n *Node) unwanted(want Want, sandboxes []*criv1.PodSandbox) []earlier {
	var found []earlier
	for _, manifest := range want.Running {
		for _, sandbox := range n.of(manifest, sandboxes) {
			if !hosts(sandbox, manifest) {
				found = append(found, earlier{manifest, sandbox, false})
			}
		}
	}
	for _, manifest := range want.Gone {
		if slices.ContainsFunc(want.Running, func(m render.Manifest) bool { return m.String() == manifest.String() }) {
			continue // under another file's name: what was said above holds
		}
		for _, sandbox := range n.of(manifest, sandboxes) {
			found = append(found, earlier{manifest, sandbox, true})
		}
	}
	return found
}

// see takes one look and returns the sandboxes that are stuck. Time counts as it does in an evaluator.
func (s *stuck) see(found []earlier, patience time.Duration, now time.Time) []earlier {
	passed := step(s.last, now)
	s.last = now
	ages := map[string]time.Duration{}
	var old []earlier
	for _, e := range found {
		id := e.sandbox.Id
		if age, known := s.ages[id]; known {
			ages[id] = age + passed
		} else {
			ages[id] = 0
		}
		if ages[id] > patience {
			old = append(old, e)
		}
	}
	s.ages = ages // one that has ended and comes again begins anew
	return old
}

func (e earlier) story(age time.Duration, stops bool) string {
	what := "an earlier sandbox " + e.sandbox.Id + " still runs %d s after it should have begun to end"
	if e.removed {
		what = "it was removed, but its sandbox " + e.sandbox.Id + " still runs %d s after that"
	}
	remedy := "; stop it with: crictl stopp " + e.sandbox.Id + ", or set runtime.stopStuck: true"
	if stops {
		remedy = ""
	}
	return fmt.Sprintf("pod %s: "+what+"; its containers hold what they hold%s", e.manifest, int(age.Seconds()), remedy)
}

// unstick reports stuck sandboxes, and stops them if that is configured. It tries again in each round, since an obstacle such as a restart of the
// kubelet may have ended.
func (n *Node) unstick(ctx context.Context, l *observer, want Want, sandboxes []*criv1.PodSandbox) {
	for _, e := range l.stuck.see(n.unwanted(want, sandboxes), want.Ending+stuckMargin, time.Now()) {
		id := e.sandbox.Id
		n.alert("%s", e.story(l.stuck.ages[id], n.config.StopStuck))
		if !n.config.StopStuck {
			continue
		}
		l.alive()
		err := n.mayStop(ctx, l, e, sandboxes)
		l.alive()
		if err != nil {
			n.alert("pod %s: sandbox %s is not stopped: %v; see: crictl inspectp %s", e.manifest, id, err, id)
		} else if err := n.client.StopSandbox(ctx, id); err != nil {
			n.alert("pod %s: sandbox %s could not be stopped: %v; stop it with: crictl stopp %s", e.manifest, id, err, id)
		} else {
			n.alert("pod %s: sandbox %s was stopped, as runtime.stopStuck says", e.manifest, id)
		}
	}
}

// mayStop returns why a stuck sandbox must not be stopped, or nil. One that was created after this wait began is not an old one. One that the kubelet
// still wants is not stuck: the kubelet has not taken the change and would start it again, and it may be the only healthy Pod.
func (n *Node) mayStop(ctx context.Context, l *observer, e earlier, sandboxes []*criv1.PodSandbox) error {
	if time.Unix(0, e.sandbox.CreatedAt).After(l.stuck.began) {
		return errors.New("it was created after this change began")
	}
	var pods []*corev1.Pod
	var err error
	switch l.watch.Source() {
	case kubelet.SourcePodsAPI:
		pods, err = n.client.ListPods(ctx)
	case kubelet.SourcePodsEndpoint:
		pods, err = l.watch.PodsByName(e.manifest.Namespace, n.fullName(e.manifest))
	default:
		// The kubelet starts a Pod only when it knows of no earlier one of that name. So if the successor runs, it has lost sight of this one.
		if !e.removed && slices.ContainsFunc(n.of(e.manifest, sandboxes), func(s *criv1.PodSandbox) bool { return hosts(s, e.manifest) }) {
			return nil
		}
		return errors.New("the kubelet cannot be asked whether it still has its Pod")
	}
	if err != nil {
		return err
	}
	for _, pod := range pods {
		if string(pod.UID) == e.sandbox.Labels[kubelet.LabelPodUID] {
			return errors.New("the kubelet still has its Pod")
		}
	}
	return nil
}
