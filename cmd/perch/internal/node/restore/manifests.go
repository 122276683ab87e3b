package restore

import (
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/node/operator"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
)

// listManifests returns the parked and the installed manifests, and among them that of the etcd member.
func (r *Runner) listManifests() (all render.Manifests, member render.Manifest, err error) {
	scan, err := r.dir.Scan()
	if err != nil {
		return nil, member, err
	}
	parked, err := r.dir.ListParked()
	if err != nil {
		return nil, member, err
	}
	// A manifest that was written since its namesake was parked replaces that.
	all = append(scan.Pods(), slices.DeleteFunc(parked, func(m render.Manifest) bool { return scan.Pods().Of(m.File) != nil })...)
	member, err = etcd.SelectMember(all)
	return all, member, err
}

// selectControlPlane returns the Pods that use the member, and the member itself. A second etcd keeps running.
func selectControlPlane(all render.Manifests, member render.Manifest) render.Manifests {
	return slices.DeleteFunc(slices.Clone(all), func(m render.Manifest) bool {
		isClient := func(c controlplane.Component) bool { return c.Name != controlplane.Etcd }
		return m.File != member.File && !slices.ContainsFunc(controlplane.Detect(m.Pod), isClient)
	})
}

// checkOnlyManifest refuses a second manifest of the member, which the kubelet would start while the data is being replaced.
// The kubelet reads every file whose name does not start with a dot, such as etcd.yaml.bak.
func (r *Runner) checkOnlyManifest(all render.Manifests, member render.Manifest) error {
	data := etcd.LocateData(member)
	for _, m := range all {
		usesData := controlplane.HasComponent(m.Pod, controlplane.Etcd) && data.DatabaseDir != "" && etcd.LocateData(m).DatabaseDir == data.DatabaseDir
		if m.File != member.File && (m.String() == member.String() || usesData) {
			return operator.Refuse("both %s and %s start this node's etcd member, because the kubelet reads every file; move the copy out of %s",
				member.File, m.File, r.dir.Path())
		}
	}
	return nil
}
