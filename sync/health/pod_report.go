package health

import (
	"cmp"
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// newPodReport describes the Pod that is running for a manifest, regardless of its health. It uses the newest ready
// sandbox, because a Pod that the kubelet lists may still be waiting for its predecessor to terminate. If the container
// runtime is unreachable, it uses the Pod that the kubelet reports as running.
func (n *Node) newPodReport(ctx context.Context, o *observer, manifest render.Manifest, sandboxes []*criv1.PodSandbox, runtimeErr error) PodReport {
	report := PodReport{
		File:          manifest.File,
		Pod:           manifest.String(),
		Wave:          manifest.Wave(),
		DesiredDigest: manifest.Digest,
		Owned:         manifest.Stamp != render.Stamp{},
	}
	// The list is empty if the kubelet does not expose its Pods.
	pods, _ := o.watch.PodsByName(manifest.Namespace, n.staticPodName(manifest))
	if runtimeErr != nil {
		for _, pod := range pods {
			if pod.Status.Phase == corev1.PodRunning {
				report.setRunningPod(pod)
			}
		}
		return report
	}
	sandbox := n.findNewestSandbox(manifest, sandboxes)
	if sandbox == nil {
		return report
	}
	report.UID = sandbox.Labels[kubelet.LabelPodUID]
	report.RunningDigest = n.runningDigest(ctx, manifest, sandbox)
	report.Since = time.Unix(0, sandbox.CreatedAt)
	for _, pod := range pods {
		if string(pod.UID) == report.UID && !kubelet.IsStatusMissing(pod) {
			report.Restarts = totalRestarts(pod)
			return report
		}
	}
	// The map is empty if the runtime has just become unreachable.
	containers, _ := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id})
	for _, container := range containers {
		report.Restarts += kubelet.RestartCount(container)
	}
	return report
}

// findNewestSandbox returns the newest of a Pod's sandboxes, or nil if it has none.
func (n *Node) findNewestSandbox(manifest render.Manifest, sandboxes []*criv1.PodSandbox) *criv1.PodSandbox {
	podSandboxes := n.filterSandboxes(manifest, sandboxes)
	if len(podSandboxes) == 0 {
		return nil
	}
	return slices.MaxFunc(podSandboxes, func(a, b *criv1.PodSandbox) int { return cmp.Compare(a.CreatedAt, b.CreatedAt) })
}

func (p *PodReport) setRunningPod(pod *corev1.Pod) {
	p.UID = string(pod.UID)
	p.RunningDigest = sanitizedDigest(pod.Annotations)
	p.Restarts = totalRestarts(pod)
	if pod.Status.StartTime != nil {
		p.Since = pod.Status.StartTime.Time
	}
}

// sanitizedDigest returns the perch/digest annotation, sanitized for display because its value is untrusted.
func sanitizedDigest(annotations map[string]string) string {
	const maxDigestLength = 64
	return sanitize.Text(render.StampOf(annotations).Digest, maxDigestLength)
}
