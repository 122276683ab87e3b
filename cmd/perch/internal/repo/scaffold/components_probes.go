package scaffold

import (
	"cmp"
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// These defaults are from SetDefaults_Probe in k8s.io/kubernetes/pkg/apis/core/v1/defaults.go.
const (
	defaultProbePeriodSeconds    = 10
	defaultProbeFailureThreshold = 3
)

const startupProbeComment = "    # Notice within a second that the component has started, and give it at least as long to start as before.\n"

// probeTiming determines when the kubelet runs a startup probe, and when it gives up.
type probeTiming struct {
	delaySeconds  int32
	periodSeconds int32
	maxFailures   int32
}

func readProbeTiming(probe *corev1.Probe) probeTiming {
	return probeTiming{
		delaySeconds:  probe.InitialDelaySeconds,
		periodSeconds: cmp.Or(probe.PeriodSeconds, defaultProbePeriodSeconds),
		maxFailures:   cmp.Or(probe.FailureThreshold, defaultProbeFailureThreshold),
	}
}

// patienceSeconds returns how long a container may take to start.
func (t probeTiming) patienceSeconds() int32 { return t.delaySeconds + t.periodSeconds*t.maxFailures }

// formatStartupProbe returns operations that run the startup probe every second. kubeadm's probes wait for ten seconds, during
// which a rollout cannot go on. The result is "" unless all nodes have a slow startup probe with the same timing. The timeout
// stays, because a shorter one could keep a busy server from ever passing.
func (s sharedComponent) formatStartupProbe() string {
	var shared probeTiming
	for i, pod := range s.pods {
		probe := pod.Spec.Containers[s.container].StartupProbe
		if probe == nil {
			return ""
		}
		timing := readProbeTiming(probe)
		if i > 0 && timing != shared {
			return ""
		}
		shared = timing
	}
	if shared.delaySeconds <= 1 && shared.periodSeconds == 1 {
		return ""
	}
	set := func(field string, value int32) string {
		return fmt.Sprintf("    - {op: add, path: /spec/containers/%d/startupProbe/%s, value: %d}\n", s.container, field, value)
	}
	// kubeadm join would drop a delay of 0, and the new node would restart its Pods to get it back.
	return startupProbeComment + set("initialDelaySeconds", 1) + set("periodSeconds", 1) +
		set("failureThreshold", shared.patienceSeconds())
}
