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
			if component.Version() != nil {
				continue
			}
			advice := lifecycle.Advice{
				Problem: fmt.Sprintf("the version of %s in Pod %s is unknown, so upgrades and downgrades to its image are not checked", component.Name, manifest),
				Detail:  fmt.Sprintf("%q has no version tag", component.Container.Image),
				Fix:     "use IMAGE:VERSION@sha256:DIGEST, or set newTag alongside digest in the kustomization's images",
			}
			if component.HasForeignVersion() {
				advice.Detail = fmt.Sprintf("the tag of %q is not a version of Kubernetes", component.Container.Image)
				advice.Fix = "at each upgrade, check the image's version of Kubernetes yourself, or give the image that version as its tag"
			}
			warnings = append(warnings, advice)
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
