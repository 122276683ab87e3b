package guard

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
)

// checkProbeTargets objects to a component whose probes would no longer reach it. Its Pod would be rolled back, but only
// after the health deadline, and other nodes may be unable to reach it until then.
func checkProbeTargets(c Change) []Objection {
	if c.IsDriftRepair {
		return nil
	}
	return c.findUnservedProbes(ProbeTarget, c.mayBeServedByOthers)
}

// checkProbeListeners objects to a moved probe that only an unchanged Pod could serve, unless something listens there now. A wrong
// liveness probe may outlast the soak, after which the kubelet keeps killing the component.
func checkProbeListeners(ctx context.Context, c Change, host Host) []Objection {
	return c.findUnservedProbes(ProbeListener, func(m render.Manifest, target controlplane.Endpoint, wasTaken bool) bool {
		isRefused := !c.mayBeServedByOthers(m, target, wasTaken) // checkProbeTargets objects.
		mayBeProvided := c.mayProvideAddress(m) || c.mayBeServedByOthers(m, target, true)
		isJudged := c.isIncoming(m) && m.Pod.Spec.HostNetwork && !isRefused && !mayBeProvided
		return !isJudged || host.Connect(ctx, target) != ConnectionFailed
	})
}

// probeExcuse reports whether something other than the probed component may serve a target; see mayBeServedByOthers.
type probeExcuse func(probed render.Manifest, target controlplane.Endpoint, wasTaken bool) bool

// findUnservedProbes objects to each changed component with a probe that it would not serve, and that has no excuse.
func (c Change) findUnservedProbes(rule *Rule, isExcused probeExcuse) (objections []Objection) {
	for _, m := range c.After {
		old := c.establishedPods().Of(m.File)
		if old == nil || old.Digest == m.Digest {
			continue
		}
		for _, next := range controlplane.Detect(m.Pod) {
			previous, existed := controlplane.Find(old.Pod, next.Name)
			if !existed {
				continue
			}
			if probe, isLost := findLostProbe(m, previous, next, isExcused); isLost {
				objections = append(objections, newProbeObjection(rule, m, next, probe))
			}
		}
	}
	return objections
}

// findLostProbe returns a probe of the next component that nothing on the node would serve.
func findLostProbe(m render.Manifest, previous, next controlplane.Component, isExcused probeExcuse) (controlplane.NetworkProbe, bool) {
	for _, probe := range controlplane.ListNetworkProbes(next.Container) {
		wasOwn := mayListen(previous, probe.Target)
		isUnchanged := slices.ContainsFunc(controlplane.ListNetworkProbes(previous.Container), func(old controlplane.NetworkProbe) bool {
			return old.Target == probe.Target
		})
		// Whatever has served such a probe so far is unknown, and may not be a static Pod.
		wasForeign := isUnchanged && !wasOwn
		if !mayListen(next, probe.Target) && !wasForeign && !isExcused(m, probe.Target, wasOwn) {
			return probe, true
		}
	}
	return controlplane.NetworkProbe{}, false
}

// mayBeServedByOthers reports whether another container may serve an endpoint of a Pod. An unchanged Pod does not count if the
// endpoint has been taken so far.
func (c Change) mayBeServedByOthers(probed render.Manifest, target controlplane.Endpoint, wasTaken bool) bool {
	for _, m := range c.After {
		if m.Pod == nil {
			continue
		}
		old := c.establishedPods().Of(m.File)
		isUnchanged := old != nil && old.Digest == m.Digest
		components := controlplane.Detect(m.Pod)
		for _, container := range controlplane.LongRunningContainers(m.Pod.Spec) {
			sharesNetwork := m.File == probed.File || m.Pod.Spec.HostNetwork || hasHostPort(container)
			if !sharesNetwork || (wasTaken && isUnchanged) {
				continue
			}
			i := slices.IndexFunc(components, func(component controlplane.Component) bool { return component.Container.Name == container.Name })
			if i < 0 || mayListen(components[i], target) {
				return true
			}
		}
	}
	return false
}

func mayListen(component controlplane.Component, target controlplane.Endpoint) bool {
	listeners, isKnown := component.Listeners()
	return !isKnown || slices.ContainsFunc(listeners, func(listener controlplane.Listener) bool { return listener.MayAccept(target) })
}

func newProbeObjection(rule *Rule, m render.Manifest, component controlplane.Component, probe controlplane.NetworkProbe) Objection {
	listeners, _ := component.Listeners()
	addresses := lists.Map(listeners, controlplane.Listener.String)
	listens := "listens on no port"
	if len(addresses) > 0 {
		listens = "listens on " + strings.Join(addresses, ", ")
	}
	connects := "connects to " + probe.Target.String()
	if probe.Target.Port == 0 {
		connects = "names a port that the container does not have"
	}
	reason := fmt.Sprintf("the probe %s, but %s %s, so the Pod would fail; change the probes and the flags together", connects, component.Name, listens)
	return rule.Object(reason, findInstances(render.Manifests{m}, component.Name)[0].nameAndRelease(), probe.Field)
}
