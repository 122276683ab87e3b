package agent

import (
	"errors"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// controlPlaneLabels are the current and the legacy label of control-plane nodes.
var controlPlaneLabels = []string{"node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"}

var unrecognizedFault = faults.Fault{
	Summary: "this looks like a control-plane node, but none of its static Pods is recognized as etcd, kube-apiserver, kube-controller-manager or kube-scheduler",
	Fix:     "if a Pod starts one of these programs from a script, name its container after the program",
}

// checkRecognized returns an error if the node appears to run a control plane, but no Pod is recognized as one of its
// components. Guards, the order of changes, and the health checks of etcd and the API server depend on that.
func (p *Poller) checkRecognized(desired render.Manifests) error {
	isRecognized := func(m render.Manifest) bool { return len(controlplane.Detect(m.Pod)) > 0 }
	if slices.ContainsFunc(desired, isRecognized) {
		return nil
	}
	// The rollout's own Dir may be in use on another goroutine. If the scan fails, the sync reports the error.
	var existing render.Manifests
	if scan, err := manifestdir.New(p.ManifestDir).Scan(); err == nil {
		existing = scan.Pods()
	}
	hasLabel := slices.ContainsFunc(controlPlaneLabels, func(label string) bool {
		_, ok := p.Node.Labels[label]
		return ok
	})
	hasComponentName := slices.ContainsFunc(slices.Concat(desired, existing), func(m render.Manifest) bool { return controlplane.IsComponentName(m.Name) })
	if !hasLabel && !hasComponentName || slices.ContainsFunc(existing, isRecognized) {
		return nil
	}
	return errors.New("their guards, ordering and component health checks are disabled")
}
