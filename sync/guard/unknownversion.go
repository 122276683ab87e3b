package guard

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// VersionWarnings returns a warning for each control-plane component whose image has no version tag. The version guards
// cannot check a change to such an image.
func VersionWarnings(set render.Manifests) []lifecycle.Advice {
	var warnings []lifecycle.Advice
	for _, manifest := range set {
		for _, component := range controlplane.Detect(manifest.Pod) {
			if component.Version() != nil || component.HasForeignVersion() {
				continue
			}
			warnings = append(warnings, lifecycle.Advice{
				Problem: fmt.Sprintf("the version of %s in Pod %s is unknown, so upgrades and downgrades to its image are not checked", component.Name, manifest),
				Detail:  fmt.Sprintf("%q has no version tag", component.Container.Image),
				Fix:     "use IMAGE:VERSION@sha256:DIGEST, or set newTag alongside digest in the kustomization's images",
			})
		}
	}
	return warnings
}

// ForeignVersionWarnings returns a warning for each component whose tag is not a version of Kubernetes. Nodes do not report
// these, because no change to the repository could end them.
func ForeignVersionWarnings(set render.Manifests) (warnings []string) {
	for _, manifest := range set {
		for _, component := range controlplane.Detect(manifest.Pod) {
			if component.HasForeignVersion() {
				warnings = append(warnings, fmt.Sprintf("the tag of %q in Pod %s is not a version of Kubernetes, so check yourself that it "+
					"suits the API server", component.Container.Image, manifest))
			}
		}
	}
	return warnings
}

// findVersionedInstances is like findInstances but falls back to the version reported by the running component if the
// image has no version tag.
func (c Change) findVersionedInstances(set render.Manifests, components ...string) []instance {
	found := findInstances(set, components...)
	for i, p := range found {
		if p.version != nil {
			continue
		}
		if reported, err := version.ParseGeneric(c.RunningVersions[p.image]); err == nil {
			found[i].version = reported
		}
	}
	return found
}
