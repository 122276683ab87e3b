package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file checks that a new scheduler does not bind Pods which fit no Node. The check has a name of its own, so that the
// override for a profile that drops a filter on purpose leaves the check scheduling in force.

const misfitLabel = "misfit"

var placementCheck = check{
	name: CheckPlacement, client: controlplane.Scheduler, probe: (*controlPlane).probePlacement,
	success: "it respects taints, node selectors and resource requests wherever it did before",
	impact:  "Pods would be bound to Nodes on which they must not or cannot run",
}

// nodeTaint is on every Node of a rehearsal. The taint that the API server gives a new Node would not do, because the
// controller manager removes it.
var nodeTaint = corev1.Taint{Key: objectName, Effect: corev1.TaintEffectNoSchedule}

// misfit is a Pod that only one filter of the default profile keeps off the Node.
type misfit struct {
	// plugin is the filter's name in k8s.io/kubernetes/pkg/scheduler/framework/plugins/names.
	plugin string
	// constraint is the subject of the filter, in words.
	constraint string
	edit       func(*corev1.PodSpec)
}

var misfits = []misfit{
	{plugin: "TaintToleration", constraint: "taints", edit: func(spec *corev1.PodSpec) {
		// The real Node may be cordoned, which another filter judges by this toleration.
		spec.Tolerations = []corev1.Toleration{{Key: corev1.TaintNodeUnschedulable, Operator: corev1.TolerationOpExists}}
	}},
	{plugin: "NodeAffinity", constraint: "node selectors", edit: func(spec *corev1.PodSpec) {
		spec.NodeSelector = map[string]string{objectName: "no-such-node"}
	}},
	{plugin: "NodeResourcesFit", constraint: "resource requests", edit: func(spec *corev1.PodSpec) {
		spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1Pi")}
	}},
}

// findNewScheduler returns the scheduler that the checks use, if the change replaces or adds it.
func (c *checker) findNewScheduler() (temppod.Component, bool) {
	scheduler, exists := c.rehearser.findClient(c.change, controlplane.Scheduler)
	return scheduler, exists && c.change.Incoming.Of(scheduler.Manifest.File) != nil
}

// planPlacement decides whether the control planes of a change try the misfits.
func (c *checker) planPlacement() {
	_, isNew := c.findNewScheduler()
	switch {
	case !isNew:
	case c.change.isOverridden(CheckPlacement):
		c.outcomes[CheckPlacement] = errOverridden
	default:
		c.checksPlacement = true
	}
}

// awaitPlacement adds the outcome of the misfits to results, if the scheduler has bound the ordinary Pod. Only that shows that
// it knows the Node.
func (p *controlPlane) awaitPlacement(ctx context.Context, patience time.Duration, results outcomes) {
	if outcome, wasProbed := results[CheckScheduling]; !wasProbed || outcome != nil || !p.checker.checksPlacement {
		return
	}
	p.await(ctx, []check{placementCheck}, patience, results)
	if outcome := results[CheckPlacement]; temppod.VerdictOf(outcome) == "" {
		results[CheckPlacement] = temppod.NewShortageError(temppod.LacksTime, "%v", outcome)
	}
}

// probePlacement records the constraints that a scheduler ignores, once it has decided on all misfits.
func (p *controlPlane) probePlacement(ctx context.Context) error {
	for _, m := range misfits {
		meta := metav1.ObjectMeta{Name: strings.ToLower(m.plugin), Labels: map[string]string{misfitLabel: m.plugin}}
		pod := corev1.Pod{ObjectMeta: meta, Spec: newPodSpec()}
		m.edit(&pod.Spec)
		if err := p.create(ctx, namespacePath+"/pods", "Pod for "+m.constraint, pod); err != nil {
			return err
		}
	}
	var pods corev1.PodList
	if err := p.server.Access.Admin.Get(ctx, namespacePath+"/pods?labelSelector="+misfitLabel, &pods); err != nil {
		return err
	}
	var ignored []string
	for _, m := range misfits {
		i := slices.IndexFunc(pods.Items, func(pod corev1.Pod) bool { return pod.Labels[misfitLabel] == m.plugin })
		if i < 0 || !hasSchedulingResult(pods.Items[i]) {
			return errors.New("the scheduler has not decided on a Pod that fits no Node")
		}
		if pods.Items[i].Spec.NodeName != "" {
			ignored = append(ignored, fmt.Sprintf("%s (plugin %s)", m.constraint, m.plugin))
		}
	}
	p.checker.ignoredConstraints.record(p, ignored)
	return nil
}

// hasSchedulingResult reports whether the scheduler has bound a Pod or has failed to. Either sets the condition
// (setPodNodeAndMetadata in k8s.io/kubernetes/pkg/registry/core/pod/storage; handleSchedulingFailure in pkg/scheduler).
func hasSchedulingResult(pod corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodScheduled })
}

// judgePlacement adds the check to the new scheduler's result. It fails for a constraint that the current scheduler respects.
func (c *checker) judgePlacement(ctx context.Context, results Results) {
	if _, hasOutcome := c.outcomes[CheckPlacement]; !hasOutcome || results.Failure() != nil {
		return
	}
	c.judgeDefects(ctx, defectComparison{
		check: CheckPlacement, probe: schedulingCheck, problem: "the scheduler ignores", defects: &c.ignoredConstraints,
	})
	scheduler, _ := c.findNewScheduler()
	results.addCheck(scheduler.Manifest.String(), placementCheck, c.outcomes[CheckPlacement])
}
