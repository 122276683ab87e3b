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

// whatRuns says what runs of a manifest, healthy or not: the newest of its ready sandboxes, or, where the container runtime
// does not answer, what the kubelet calls running. A Pod that the kubelet lists may still wait for its predecessor to end.
func (n *Node) whatRuns(ctx context.Context, l *observer, manifest render.Manifest, sandboxes []*criv1.PodSandbox, unseen error) PodReport {
	report := PodReport{
		File: manifest.File, Pod: manifest.String(), Wave: manifest.Wave(), Wanted: manifest.Digest,
		Owned: manifest.Stamp != render.Stamp{},
	}
	pods, _ := l.watch.PodsByName(manifest.Namespace, n.fullName(manifest)) // none, where the kubelet shows none
	if unseen != nil {
		for _, pod := range pods {
			if pod.Status.Phase == corev1.PodRunning {
				report.runsPod(pod)
			}
		}
		return report
	}
	own := n.of(manifest, sandboxes)
	if len(own) == 0 {
		return report
	}
	sandbox := slices.MaxFunc(own, func(a, b *criv1.PodSandbox) int { return cmp.Compare(a.CreatedAt, b.CreatedAt) })
	report.UID = sandbox.Labels[kubelet.LabelPodUID]
	report.Running = n.runningDigest(ctx, manifest, sandbox)
	report.Since = time.Unix(0, sandbox.CreatedAt)
	for _, pod := range pods {
		if string(pod.UID) == report.UID && !kubelet.IsStatusMissing(pod) {
			report.Restarts = restarts(pod)
			return report
		}
	}
	containers, _ := n.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: sandbox.Id}) // none, if the runtime has just fallen silent
	for _, container := range containers {
		report.Restarts += kubelet.RestartCount(container)
	}
	return report
}

func (p *PodReport) runsPod(pod *corev1.Pod) {
	p.UID, p.Running, p.Restarts = string(pod.UID), digestOf(pod.Annotations), restarts(pod)
	if pod.Status.StartTime != nil {
		p.Since = pod.Status.StartTime.Time
	}
}

// digestOf reads an annotation that anybody may have written.
func digestOf(annotations map[string]string) string {
	const digits = 64
	return sanitize.Text(render.StampOf(annotations).Digest, digits)
}
