package agent

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// controlPlaneRoles are the labels by which nodes are said to have a control plane: Kubernetes' own, and the one before it.
var controlPlaneRoles = []string{"node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"}

// warnIfUnrecognised warns if the node should have a control plane, but no Pod is recognised as a component. Guards, the order of changes, and the
// health checks of etcd and the API server depend on that.
func (a *Agent) warnIfUnrecognised(next render.Manifests) {
	recognised := func(m render.Manifest) bool { return len(controlplane.Of(m.Pod)) > 0 }
	if slices.ContainsFunc(next, recognised) { // as nearly always: nobody need read the folder for it
		return
	}
	var found render.Manifests
	folder := manifestdir.New(a.Rollout.Dir.Path()) // the rollout's own Dir is in use while pollForFix runs
	if scan, err := folder.Scan(); err == nil {     // else the sync meets it too
		found = scan.Pods()
	}
	set := slices.Concat(next, found)
	labelled := slices.ContainsFunc(controlPlaneRoles, func(role string) bool { _, has := a.Node.Labels[role]; return has })
	named := slices.ContainsFunc(set, func(m render.Manifest) bool { return controlplane.IsName(m.Name) })
	if !labelled && !named || slices.ContainsFunc(found, recognised) {
		return
	}
	a.Log.Warn("this node should have a control plane, but none of its static Pods is recognised as etcd, kube-apiserver, kube-controller-manager or kube-scheduler: " +
		"perch does not guard or order their changes, nor ask them whether they are healthy; if one of them starts such a program by a script, name its container after the program")
}
