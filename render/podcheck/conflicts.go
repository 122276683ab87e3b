package podcheck

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/pkg/api/legacyscheme"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
)

// Conflict identifies two Pods that cannot run on the same node.
type Conflict struct {
	// First and Second are indices into the arguments of FindConflicts. First is less than Second.
	First, Second int
	// Message describes the conflict and names both Pods.
	Message string
}

// FindConflicts returns every pair of Pods that cannot run on the same node, ordered by Second and then First. Two Pods
// conflict if they have the same name, because the kubelet would run whichever it read last, or if they use the same
// host port, because the kubelet would admit one and permanently reject the other.
func FindConflicts(pods ...*corev1.Pod) (conflicts []Conflict) {
	ports := lists.Map(pods, HostPorts)
	for second := range pods {
		for first := range second {
			a, b := pods[first], pods[second]
			if a.Namespace == b.Namespace && a.Name == b.Name {
				conflicts = append(conflicts, Conflict{first, second, fmt.Sprintf("Pod %s/%s is defined twice", a.Namespace, a.Name)})
				continue
			}
			if port, ok := firstConflictingPort(ports[first], ports[second]); ok {
				conflicts = append(conflicts, Conflict{first, second, fmt.Sprintf("Pods %s/%s and %s/%s both use host port %s: the kubelet would permanently reject one of them",
					a.Namespace, a.Name, b.Namespace, b.Name, port)})
			}
		}
	}
	return conflicts
}

// HostPort is a port on the node that a Pod uses.
type HostPort struct {
	// ip is empty for all addresses.
	ip       string
	protocol corev1.Protocol
	port     int32
}

func (p HostPort) String() string {
	if p.ip == "" {
		return fmt.Sprintf("%d/%s", p.port, p.protocol)
	}
	return fmt.Sprintf("%s:%d/%s", p.ip, p.port, p.protocol)
}

// HostPorts returns the host ports that kubelet admission considers (pkg/scheduler/util.GetHostPorts): those of regular
// and sidecar containers, after defaulting. Defaulting turns each containerPort of a host-network Pod into a hostPort.
func HostPorts(pod *corev1.Pod) (ports []HostPort) {
	if !slices.ContainsFunc(controlplane.LongRunningContainers(pod.Spec), func(c corev1.Container) bool { return len(c.Ports) > 0 }) {
		// Defaulting would add no ports, so avoid the copy.
		return nil
	}
	featureGatesMu.RLock()
	defer featureGatesMu.RUnlock()
	defaulted := pod.DeepCopy()
	legacyscheme.Scheme.Default(defaulted)
	for _, c := range controlplane.LongRunningContainers(defaulted.Spec) {
		for _, p := range c.Ports {
			if p.HostPort <= 0 {
				continue
			}
			ip := p.HostIP
			if ip == "0.0.0.0" {
				ip = ""
			}
			ports = append(ports, HostPort{ip, p.Protocol, p.HostPort})
		}
	}
	return ports
}

// ConflictsWith reports whether two ports have the same number and protocol and overlapping addresses. As in
// HostPortInfo.CheckConflict (k8s.io/kube-scheduler/framework), "::" is not treated as a wildcard.
func (p HostPort) ConflictsWith(other HostPort) bool {
	addressesOverlap := p.ip == other.ip || p.ip == "" || other.ip == ""
	return p.port == other.port && p.protocol == other.protocol && addressesOverlap
}

func firstConflictingPort(first, second []HostPort) (HostPort, bool) {
	for _, port := range first {
		if i := slices.IndexFunc(second, port.ConflictsWith); i >= 0 {
			return second[i], true
		}
	}
	return HostPort{}, false
}
