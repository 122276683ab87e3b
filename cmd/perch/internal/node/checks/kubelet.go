package checks

import (
	"context"
	"fmt"

	"github.com/dustin/go-humanize/english"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/sync/kubelet"
)

const requiresHealthChecks = "requires health checks and a configured kubelet"

func checkKubelet(_ context.Context, n *Node) Result {
	if problems := n.describeHostProblems(hasPrefix(kubeletFields)); problems != "" {
		return fail(problems, "if this node has not joined its cluster, run `perch prepare-join` and `kubeadm join` first; otherwise correct the kubelet settings in "+n.options.ConfigPath)
	}
	switch {
	case n.Config.Health.Mode == config.HealthNone:
		return warn("health checks are disabled, so a bad commit is not rolled back", "remove health.mode from "+n.options.ConfigPath)
	case n.live == nil:
		return skip(requiresHealthChecks)
	case !n.live.Kubelet.Healthy:
		return fail(n.live.Kubelet.Reason, "run `systemctl start kubelet`, and check `journalctl -u kubelet`")
	case n.live.Evidence == kubelet.SourceRuntime.String():
		return warn("the kubelet is healthy, but does not report its Pods to perch, which uses the "+n.live.Evidence+" instead",
			"before Kubernetes 1.37, set kubelet.api.clientCertificate to a certificate that the kubelet accepts; `perch setup` does so on control plane nodes")
	}
	return pass("healthy at %s, with manifests in %s", n.live.Kubelet.Address, n.Config.Kubelet.StaticPodPath)
}

func checkRuntime(_ context.Context, n *Node) Result {
	switch {
	case n.live == nil:
		return skip(requiresHealthChecks)
	case !n.live.Runtime.Healthy:
		return fail(n.live.Runtime.Reason, "start the container runtime, or set runtime.endpoint in "+n.options.ConfigPath+" to its socket")
	}
	return pass("responding at %s", n.live.Runtime.Address)
}

// checkPods only warns about an unready Pod, because a commit may be the way to repair it.
func checkPods(_ context.Context, n *Node) Result {
	switch {
	case n.live == nil || !n.live.Kubelet.Healthy || !n.live.Runtime.Healthy:
		return skip("requires the kubelet and the container runtime")
	case len(n.live.Pods) == 0:
		return skip("this node has no static Pods")
	}
	var problems []Result
	for _, pod := range n.live.Pods {
		switch {
		case pod.Ready:
		case !pod.Known:
			problems = append(problems, warn(fmt.Sprintf("the state of %s is unknown: %s", pod.Pod, pod.Reason), "run this command again in a minute"))
		default:
			problems = append(problems, warn(fmt.Sprintf("%s is not ready: %s", pod.Pod, pod.Reason), "find the cause with `crictl ps -a` and `crictl logs`"))
		}
	}
	return combine(problems, pass("%s ready", english.Plural(len(n.live.Pods), "static Pod", "")))
}
