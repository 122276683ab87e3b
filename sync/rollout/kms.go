package rollout

import (
	"cmp"
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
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
		for _, next := range []*render.Manifest{t.ToManifests.Of(old.File), t.ReplacedManifests.Of(old.File)} {
			if next != nil && next.Digest != old.Digest && manifestset.Contains(scan.Pods(), *next) {
				plugins = append(plugins, *next)
				break
			}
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
func (ins *installer) pinServingPlugin(ctx context.Context, in installation, change manifestdir.Change) bool {
	t := in.Change
	installed, plugins := ins.findChangedPlugins(t)
	plugin := plugins.Of(change.File)
	if plugin == nil {
		return false
	}
	kmsErr := ins.clusterChecks.Prober().CheckKMS(ctx, installed)
	hasServed := kmsErr == nil || slices.Contains(t.ServedPlugins, plugin.File)
	unhealthy, _ := ins.node.UnhealthyPods(ctx, render.Manifests{*installed.Of(plugin.File)}) // In doubt, the data counts.
	if !hasServed || errors.Is(kmsErr, kubeapi.ErrKMSFailing) || len(unhealthy) > 0 {
		return false
	}
	if guard.HasSameKMSSettings(*plugin, *t.FromManifests.Of(plugin.File)) {
		// If the plugin is all that is left to restore, keeping it would end the rollback, so the API server is asked first.
		if t.Rollback.RestoresPlugins || (t.ChangesOnly(render.Manifests{*plugin}) && ins.staysUnready(ctx, in)) {
			return false
		}
	}
	if ctx.Err() != nil {
		return false
	}
	t.OldPluginsDigest = cmp.Or(t.OldPluginsDigest, t.From.Digest)
	ins.ledger.KeepInRollback(t, render.Manifests{*plugin}, "the KMS plugin "+plugin.String()+" keeps its new version, because objects may have been encrypted with it")
	return true
}

// unpinPlugins makes a failed rollback restore the plugins that it has kept, and reports whether it does. A plugin that cannot
// decrypt the stored objects still passes the API server's check of its providers, and only keeps the next API server from
// becoming ready. A plugin with other settings stays, because it may have another key.
func (ins *installer) unpinPlugins(ctx context.Context, in installation) bool {
	before, _ := ins.ledger.LoadRevision(cmp.Or(in.OldPluginsDigest, in.From.Digest)) // A lost revision has no plugin to restore.
	plugins := slices.DeleteFunc(guard.FindKMSPlugins(before, ins.readFile), func(old render.Manifest) bool {
		kept := cmp.Or(in.FromManifests.Of(old.File), &old)
		return kept.Digest == old.Digest || !guard.HasSameKMSSettings(*kept, old)
	})
	isHeld := func(old render.Manifest) bool {
		return checkPostponedHolds(ins.store.Holds(), in.Transaction, manifestdir.Change{New: &old}) != nil
	}
	if len(plugins) == 0 || !ins.staysUnready(ctx, in) || (!in.IsActive() && slices.ContainsFunc(plugins, isHeld)) {
		return false
	}
	in.Rollback.RestoresPlugins = true
	ins.ledger.RestoreInRollback(in.Change, plugins, "the KMS plugin "+plugins[0].String()+" is restored after all, because the API server stays unready with its new version")
	return true
}

// staysUnready reports whether the restored API server is unhealthy for longer than it needs to recover from an outage of etcd,
// although no such outage is known.
func (ins *installer) staysUnready(ctx context.Context, in installation) bool {
	scan, _ := ins.dir.Scan() // After an error, no API server is found.
	installed := scan.Pods()
	server := manifestset.FindAPIServer(installed)
	if server == nil || !manifestset.Contains(in.FromManifests, *server) {
		return false
	}
	checker := ins.newHealthChecker(in)
	isEtcdOut := func() bool {
		member, err := etcd.SelectMember(installed)
		return (err == nil && checker.isUnhealthy(ctx, &member)) || checker.outage.lacksQuorum(ctx, installed)
	}
	if isEtcdOut() {
		return false
	}
	want := health.DesiredState{Running: render.Manifests{*server}, Timeout: min(ins.settings.HealthTimeout, outageRecoveryTime), SkipsSoak: true}
	unhealthy, isUnhealthy := errors.AsType[*health.UnhealthyError](ins.waiter.waitForHealth(ctx, want))
	return isUnhealthy && !unhealthy.IsExternal && !isEtcdOut() && ctx.Err() == nil
}
