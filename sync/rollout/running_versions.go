package rollout

import (
	"context"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// runningVersions queries each installed etcd and API server whose image has no version tag, and returns their versions
// keyed by image.
func (pf *preflight) runningVersions(ctx context.Context, inPlace render.Manifests) map[string]string {
	versions := map[string]string{}
	for _, manifest := range inPlace {
		for _, component := range controlplane.Detect(manifest.Pod) {
			if component.Version() != nil {
				continue
			}
			version, err := pf.queryVersion(ctx, manifest, component.Name)
			if err != nil {
				pf.log.WithError(err).WithField("pod", manifest.String()).Debug("the running version is unknown, so the version guards skip this Pod")
			}
			if version != "" {
				versions[component.Container.Image] = version
			}
		}
	}
	return versions
}

// queryVersion returns the version that a component reports, or an empty string if it cannot be queried.
func (pf *preflight) queryVersion(ctx context.Context, manifest render.Manifest, component string) (string, error) {
	switch {
	case component == controlplane.APIServer:
		return pf.node.APIServerVersion(ctx, manifest)
	case component == controlplane.Etcd:
		return pf.member.RunningVersion(ctx, manifest)
	default:
		return "", nil
	}
}
