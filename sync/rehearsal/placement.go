package rehearsal

import (
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/temppod"
)

// This file warns about a new scheduler that binds Pods which fit no Node. That is not one of the checks and changes no
// verdict, because a profile may drop a filter on purpose.

const (
	// placementTimeout limits the wait for a scheduler that has already bound a Pod. It needs a few milliseconds for each.
	placementTimeout  = 3 * time.Second
	placementInterval = 50 * time.Millisecond

	misfitLabel = "misfit"
)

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

// placements holds the plugins whose misfits the new and the current scheduler have bound.
type placements struct{ next, current []string }

// findNewScheduler returns the scheduler that the checks use, if the change replaces or adds it.
func (c *checker) findNewScheduler() (temppod.Component, bool) {
	scheduler, exists := c.rehearser.findClient(c.change, controlplane.Scheduler)
	return scheduler, exists && c.change.Incoming.Of(scheduler.Manifest.File) != nil
}

// probePlacement records the misfits that a scheduler binds. It must have bound the ordinary Pod, which shows that it knows
// the Node. A misfit that is not admitted, or not judged in time, counts as unbound.
func (p *controlPlane) probePlacement(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, placementTimeout)
	defer cancel()
	var bound []string
	for pending := p.createMisfits(ctx); pending > 0 && wait.Sleep(ctx, placementInterval); {
		var pods corev1.PodList
		if p.server.Access.Admin.Get(ctx, namespacePath+"/pods?labelSelector="+misfitLabel, &pods) != nil {
			continue
		}
		bound = nil
		for _, pod := range pods.Items {
			if pod.Spec.NodeName != "" {
				bound = append(bound, pod.Labels[misfitLabel])
			}
		}
		pending = len(slices.DeleteFunc(pods.Items, hasSchedulingResult))
	}
	if isBaseline := len(p.change.Incoming) == 0; isBaseline {
		p.checker.placements.current = bound
	} else {
		p.checker.placements.next = bound
	}
}

// createMisfits returns the number of Pods that the API server has admitted.
func (p *controlPlane) createMisfits(ctx context.Context) (count int) {
	for _, m := range misfits {
		meta := metav1.ObjectMeta{Name: strings.ToLower(m.plugin), Labels: map[string]string{misfitLabel: m.plugin}}
		pod := corev1.Pod{ObjectMeta: meta, Spec: newPodSpec()}
		m.edit(&pod.Spec)
		if p.server.Access.Admin.Post(ctx, namespacePath+"/pods", pod, nil) == nil {
			count++
		}
	}
	return count
}

// hasSchedulingResult reports whether the scheduler has bound a Pod or has failed to. Either sets the condition
// (setPodNodeAndMetadata in k8s.io/kubernetes/pkg/registry/core/pod/storage; handleSchedulingFailure in pkg/scheduler).
func hasSchedulingResult(pod corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodScheduled })
}

// judgePlacement adds a warning to the new scheduler's result, except for the misfits that the current one binds too. Only a
// scheduler that has bound a misfit costs another control plane.
func (c *checker) judgePlacement(ctx context.Context, results Results) {
	scheduler, _ := c.findNewScheduler()
	i := slices.IndexFunc(results, func(result Result) bool { return result.Pod == scheduler.Manifest.String() })
	if len(c.placements.next) == 0 || i < 0 || results.Failure() != nil {
		return
	}
	if _, hasCurrent := c.rehearser.findClient(c.change.baseline(), controlplane.Scheduler); hasCurrent {
		c.startControlPlane(ctx, c.change.baseline(), nil).probe(ctx, []check{schedulingCheck}, 0)
	}
	var constraints, plugins []string
	for _, m := range misfits {
		if slices.Contains(c.placements.next, m.plugin) && !slices.Contains(c.placements.current, m.plugin) {
			constraints = append(constraints, m.constraint)
			plugins = append(plugins, m.plugin)
		}
	}
	if len(plugins) > 0 {
		results[i].Warning = lifecycle.Advice{
			Problem: "the new scheduler in Pod " + results[i].Pod + " ignores " + strings.Join(constraints, " and "),
			Detail:  "the rehearsal saw it bind Pods that had to stay unscheduled",
			Fix:     "unless that is deliberate, enable " + strings.Join(plugins, " and ") + " in its profile",
		}
	}
}
