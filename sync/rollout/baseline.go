package rollout

import (
	"context"
	"maps"
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// A layer orders the components of the control plane by dependency. The API server is unhealthy without etcd, and its
// clients exit after a few seconds without the API server.
const (
	apiServerLayer = 1
	etcdLayer      = 2
)

var (
	// providedLayers maps a component to the layer that it provides.
	providedLayers = map[string]int{controlplane.Etcd: etcdLayer, controlplane.APIServer: apiServerLayer}
	// requiredLayers maps a component to the layer that it depends on.
	requiredLayers = map[string]int{
		controlplane.APIServer:              etcdLayer,
		controlplane.ControllerManager:      apiServerLayer,
		controlplane.Scheduler:              apiServerLayer,
		controlplane.CloudControllerManager: apiServerLayer,
	}
)

// takeBaseline returns the Pods that are unhealthy before the change. Later health checks are compared with it.
func (r *Rollout) takeBaseline(ctx context.Context, p *plan) state.UnhealthyPods {
	inPlace := manifestset.SelectFiles(p.inPlace, manifestset.Files(p.from.Manifests))
	if len(inPlace) == 0 {
		return nil
	}
	unhealthy, err := r.node.UnhealthyPods(ctx, inPlace)
	if err != nil {
		r.log.WithError(err).Warn("failed to check the health of the node before the change")
		return nil
	}
	failing := r.store.LastSync().Pods.Failing
	isServerDown := slices.ContainsFunc(inPlace, func(m render.Manifest) bool {
		failsByItself := func(pod state.FailingPod) bool { return pod.Digest == m.Digest && !pod.IsExplained }
		return manifestset.RunsServer(m) && (unhealthy[m.File] != "" || slices.ContainsFunc(failing, failsByItself))
	})
	changesServer := slices.ContainsFunc(inPlace, func(m render.Manifest) bool {
		return manifestset.RunsServer(m) && !manifestset.Contains(p.set, m)
	})
	// A Pod that keeps crashing may be ready at this moment. One that has only waited for a server is healthy once it
	// and the server are ready. The outage may still go on unseen, so an unrelated change is not judged by that Pod.
	for _, pod := range failing {
		installed := inPlace.Of(pod.File)
		if installed == nil || installed.Digest != pod.Digest {
			continue
		}
		isAffected := changesServer || !manifestset.Contains(p.set, *installed)
		countsAsHealthy := pod.IsExplained && !isServerDown && isAffected
		if !countsAsHealthy && unhealthy[pod.File] == "" {
			if unhealthy == nil {
				unhealthy = map[string]string{}
			}
			unhealthy[pod.File] = pod.Reason
		}
	}
	for _, file := range slices.Sorted(maps.Keys(unhealthy)) {
		r.log.WithField("file", file).Warn("unhealthy before the change: " + unhealthy[file])
	}
	return unhealthy
}

// findExemptFiles returns the files of the Pods whose health does not count against a change, because they were already
// unhealthy and the change does not modify them. If etcd or the API server is exempt, so are the Pods that depend on it,
// even if they were still healthy when the change began.
func findExemptFiles(t *ledger.Change) []string {
	if t.IsLateRollback() { // Its API server decides whether it has helped. Otherwise the revision would be tried again.
		return manifestset.Files(slices.DeleteFunc(slices.Clone(t.FromManifests), manifestset.RunsServer))
	}
	confirmsEdits := t.Kind == state.KindUpdate && t.OriginalFrom != "" && t.PinnedRevision == nil
	if !t.HasRollbackTarget() && t.Kind != state.KindRestart && !confirmsEdits {
		return nil
	}
	isUntouched := func(m render.Manifest) bool {
		return manifestset.Contains(t.FromManifests, m) && !slices.Contains(t.RestartFiles, m.File)
	}
	changedLayer := 0
	for _, manifest := range t.ToManifests {
		if !isUntouched(manifest) {
			changedLayer = max(changedLayer, maxLayer(providedLayers, manifest))
		}
	}
	var files []string
	unhealthyLayer := 0
	for _, manifest := range t.ToManifests {
		if t.Baseline[manifest.File] == "" || !isUntouched(manifest) {
			continue
		}
		if required := maxLayer(requiredLayers, manifest); required > 0 && required <= changedLayer {
			continue // One of the Pod's dependencies changes, so its health counts.
		}
		files = append(files, manifest.File)
		unhealthyLayer = max(unhealthyLayer, maxLayer(providedLayers, manifest))
	}
	for _, manifest := range t.ToManifests {
		required := maxLayer(requiredLayers, manifest)
		hasExemptDependency := required > changedLayer && required <= unhealthyLayer
		if hasExemptDependency && isUntouched(manifest) {
			files = append(files, manifest.File)
		}
	}
	return files
}

// maxLayer returns the highest layer among the components that a Pod runs, or zero.
func maxLayer(layers map[string]int, manifest render.Manifest) int {
	highest := 0
	for _, c := range controlplane.Detect(manifest.Pod) {
		highest = max(highest, layers[c.Name])
	}
	return highest
}
