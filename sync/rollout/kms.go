package rollout

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// This file makes KMS plugins a part of their API server, which is not ready without them.

// newFileReader also reads the files of a stored manifest whose volumes are not on the disk.
func newFileReader(store *state.Store, dir *volumes.Dir) guard.FileReader {
	return func(m render.Manifest, container corev1.Container, file string) ([]byte, error) {
		return dir.ReadMountedFile(mounts.WithVolumes(store, m), container, file)
	}
}

// withPluginsFirst returns a scan whose plans write the KMS plugins of a set before its API server. Removals come last anyway.
func withPluginsFirst(scan manifestdir.Scan, set render.Manifests, read guard.FileReader) manifestdir.Scan {
	return scan.WithPrerequisites(manifestset.FindAPIServer(set), guard.FindKMSPlugins(set, read))
}

// findChangedPlugins returns the installed Pods, and among them the new versions of the plugins that the old API server uses.
func (ins *installer) findChangedPlugins(t *ledger.Change) (installed, plugins render.Manifests) {
	scan, _ := ins.dir.Scan() // After an error, no manifest can be written either.
	for _, old := range guard.FindKMSPlugins(manifestset.Union(t.FromManifests, scan.Pods()), ins.readFile) {
		if next := t.ToManifests.Of(old.File); next != nil && next.Digest != old.Digest && manifestset.Contains(scan.Pods(), *next) {
			plugins = append(plugins, *next)
		}
	}
	return scan.Pods(), plugins
}

// recordServingPlugins is called before each write of a change, because a broken API server can no longer say that they have served.
func (ins *installer) recordServingPlugins(ctx context.Context, t *ledger.Change) error {
	installed, plugins := ins.findChangedPlugins(t)
	plugins = manifestset.WithoutFiles(plugins, t.ServedPlugins)
	if len(plugins) == 0 || ins.clusterChecks.Prober().CheckKMS(ctx, installed) != nil {
		return nil //nolint:nilerr // The health checks judge the plugin.
	}
	t.ServedPlugins = slices.Concat(t.ServedPlugins, manifestset.Files(plugins))
	return ins.ledger.SaveChange(t)
}

// pinServingPlugin makes a rollback keep a changed plugin that has served and is healthy, and reports whether it does. Its old
// version may not be able to decrypt what has been written since.
func (ins *installer) pinServingPlugin(ctx context.Context, t *ledger.Change, change manifestdir.Change) bool {
	installed, plugins := ins.findChangedPlugins(t)
	plugin := plugins.Of(change.File)
	if plugin == nil {
		return false
	}
	kmsErr := ins.clusterChecks.Prober().CheckKMS(ctx, installed)
	hasServed := kmsErr == nil || slices.Contains(t.ServedPlugins, plugin.File)
	unhealthy, _ := ins.node.UnhealthyPods(ctx, render.Manifests{*installed.Of(plugin.File)}) // In doubt, the data counts.
	if !hasServed || errors.Is(kmsErr, kubeapi.ErrKMSFailing) || len(unhealthy) > 0 || ctx.Err() != nil {
		return false
	}
	ins.ledger.KeepInRollback(t, render.Manifests{*plugin}, "the KMS plugin "+plugin.String()+" keeps its new version, because objects may have been encrypted with it")
	return true
}
