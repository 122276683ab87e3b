package rollout

import (
	"context"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// runningVersions queries each installed etcd and API server whose image has no version tag, and returns their versions
// keyed by image.
func (r *Rollout) runningVersions(ctx context.Context, inPlace render.Manifests) map[string]string {
	versions := map[string]string{}
	for _, manifest := range inPlace {
		for _, component := range controlplane.Detect(manifest.Pod) {
			if component.Version() != nil {
				continue
			}
			version, err := r.queryVersion(ctx, manifest, component.Name)
			if err != nil {
				r.Log.WithError(err).WithField("pod", manifest.String()).Debug("the running version is unknown, so the version guards skip this Pod")
			}
			if version != "" {
				versions[component.Container.Image] = version
			}
		}
	}
	return versions
}

// queryVersion returns the version that a component reports, or an empty string if it cannot be queried.
func (r *Rollout) queryVersion(ctx context.Context, manifest render.Manifest, component string) (string, error) {
	switch {
	case component == controlplane.APIServer:
		return r.Node.APIServerVersion(ctx, manifest)
	case component == controlplane.Etcd && r.Etcd != nil && r.Etcd.RunningVersion != nil:
		return r.Etcd.RunningVersion(ctx, manifest)
	default:
		return "", nil
	}
}
