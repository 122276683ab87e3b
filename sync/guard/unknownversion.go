package guard

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// VersionWarnings returns a warning for each control-plane component whose image does not name a version. The version guards cannot judge a change to
// such an image.
func VersionWarnings(set render.Manifests) []string {
	var warnings []string
	for _, manifest := range set {
		for _, component := range controlplane.Of(manifest.Pod) {
			if component.Version() != nil {
				continue
			}
			warnings = append(warnings, fmt.Sprintf("the version of %s in Pod %s is unknown, so upgrades and downgrades to its image are not checked: "+
				"%q has no version tag; write IMAGE:VERSION@sha256:DIGEST, or set newTag beside digest in the kustomization's images",
				component.Name, manifest, component.Container.Image))
		}
	}
	return warnings
}

// versionedParts is like parts, but takes the version that a running component has reported if its image names none.
func (c Change) versionedParts(set render.Manifests, components ...string) []part {
	found := parts(set, components...)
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
