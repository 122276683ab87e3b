package scaffold

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/standin"
)

// recordPending records the Pods of which the repository keeps its own version, and returns the other running Pods.
func (r *Repository) recordPending(previous, running render.Manifests) render.Manifests {
	for _, m := range previous {
		if got := running.Of(m.File); got != nil && isPending(m, *got) {
			r.PendingPods = append(r.PendingPods, m.String())
		}
	}
	return r.withoutPending(running)
}

// isPending reports whether perch installed the running Pod from another commit, and no patch could reproduce it without
// detaching a ConfigMap, a Secret or a stand-in. In that case the repository keeps its own version.
func isPending(desired, running render.Manifest) bool {
	if desired.Digest == running.Digest || running.Stamp.Digest != running.Digest {
		return false
	}
	_, err := restoreReferences(desired, running)
	return err != nil || standin.IsStandIn(desired.Pod)
}

func (r *Repository) withoutPending(set render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return slices.Contains(r.PendingPods, m.String()) })
}

// isControlPlane reports whether a Pod is a control-plane component. perch must not start one that a node lacks: kubeadm
// writes every component that a node should run, and an etcd that starts without data could bootstrap a second cluster.
func isControlPlane(m render.Manifest) bool { return len(controlplane.Detect(m.Pod)) > 0 }
