package scaffold

import (
	"cmp"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// These defaults are from SetDefaults_Probe in k8s.io/kubernetes/pkg/apis/core/v1/defaults.go.
const (
	defaultProbePeriodSeconds    = 10
	defaultProbeFailureThreshold = 3
)

const startupProbeComment = "# Notice within a second that a component has started, and give it at least as long to start as before.\n"

// probeTiming determines when the kubelet runs a startup probe, and when it gives up.
type probeTiming struct {
	delaySeconds  int32
	periodSeconds int32
	maxFailures   int32
}

// formatStartupProbePatches returns patches that run the startup probes every second, or "". kubeadm's probes wait for ten
// seconds, during which a rollout cannot go on. etcd is left alone, because a new probe would replace even the only member.
func formatStartupProbePatches(nodes [][]*corev1.Pod) string {
	patches := ""
	for _, name := range []string{controlplane.APIServer, controlplane.ControllerManager, controlplane.Scheduler} {
		component, found := findSharedComponent(nodes, name)
		if !found {
			continue
		}
		if operations := component.formatStartupProbe(); operations != "" {
			patches += component.formatPatch(operations)
		}
	}
	if patches == "" {
		return ""
	}
	return startupProbeComment + patches
}

// formatStartupProbe returns "" unless all nodes have a slow startup probe with the same timing. The timeout stays, because
// a shorter one could keep a busy server from ever passing.
func (s sharedComponent) formatStartupProbe() string {
	var shared probeTiming
	for i, pod := range s.pods {
		probe := pod.Spec.Containers[s.container].StartupProbe
		if probe == nil {
			return ""
		}
		timing := probeTiming{
			delaySeconds:  probe.InitialDelaySeconds,
			periodSeconds: cmp.Or(probe.PeriodSeconds, defaultProbePeriodSeconds),
			maxFailures:   cmp.Or(probe.FailureThreshold, defaultProbeFailureThreshold),
		}
		if i > 0 && timing != shared {
			return ""
		}
		shared = timing
	}
	if shared.delaySeconds <= 1 && shared.periodSeconds == 1 {
		return ""
	}
	patienceSeconds := shared.delaySeconds + shared.periodSeconds*shared.maxFailures
	set := func(field string, value int32) string {
		return fmt.Sprintf("    - {op: add, path: /spec/containers/%d/startupProbe/%s, value: %d}\n", s.container, field, value)
	}
	// kubeadm join would drop a delay of 0, and the new node would restart its Pods to get it back.
	return set("initialDelaySeconds", 1) + set("periodSeconds", 1) + set("failureThreshold", patienceSeconds)
}
