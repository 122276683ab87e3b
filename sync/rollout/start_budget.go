package rollout

import (
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file decides how long a new API server may stay unready if the cluster has no other one. start_watch.go counts that time.

const (
	// startFactor is how many times as long as in its rehearsal an API server may need. A rehearsal has no data and no CPU
	// limit, and real starts have taken up to twice as long.
	startFactor    = 4
	minStartBudget = 45 * time.Second
)

// startBudget limits how long a new API server may run without becoming ready.
type startBudget struct {
	limit time.Duration
	// needsFailingKMS counts only the time during which the server fails its check of the KMS plugins.
	needsFailingKMS bool
	// plugins holds the server's KMS plugins.
	plugins render.Manifests
}

// newStartBudget returns nil unless a commit replaces a working API server with one that has started in its rehearsal, and
// nothing says that it may need longer.
func (ins *installer) newStartBudget(in installation) *startBudget {
	stored := ins.store.State()
	old, server := manifestset.FindAPIServer(in.FromManifests), manifestset.FindAPIServer(in.set)
	isRehearsed := stored.Rehearsal != nil && stored.Rehearsal.Digest == in.To.Digest && stored.Rehearsal.ServerStart > 0
	hasOperatorChosen := ins.settings.IsHealthTimeoutSet || slices.Contains(stored.Retried, in.To.Digest)
	if old == nil || server == nil || !isRehearsed || hasOperatorChosen || in.Baseline[old.File] != "" {
		return nil
	}
	if old.Digest == server.Digest { // An interruption writes the same server again, which then depends on the new etcd.
		return nil
	}
	component, _ := controlplane.Find(server.Pod, controlplane.APIServer)
	if health.StartupAllowance(component.Container) > ins.settings.HealthTimeout {
		return nil
	}
	if len(server.Pod.Spec.Containers)+len(server.Pod.Spec.InitContainers) > 1 { // A rehearsal runs no other container.
		return nil
	}
	// A newer version may store what the old one cannot read, even before it is ready.
	previous, _ := controlplane.Find(old.Pod, controlplane.APIServer)
	if previous.Container.Image != component.Container.Image || previous.Get("emulated-version") != component.Get("emulated-version") {
		return nil
	}
	// An unready API server accepts writes, whose key the old one lacks. Only a failing KMS plugin rules that out.
	changesKeys := manifestset.ChangesEncryption(old, server)
	if changesKeys && !writesOnlyWithOnePlugin(*server, component, ins.readFile) {
		return nil
	}
	return &startBudget{
		limit:           max(minStartBudget, startFactor*stored.Rehearsal.ServerStart),
		needsFailingKMS: changesKeys,
		plugins:         guard.FindKMSPlugins(in.set, ins.readFile),
	}
}

// writesOnlyWithOnePlugin reports whether an API server has exactly one KMS plugin, and encrypts with nothing else.
func writesOnlyWithOnePlugin(server render.Manifest, component controlplane.Component, read guard.FileReader) bool {
	// A configuration that cannot be read names no plugin.
	data, _ := read(server, component.Container, component.Get(controlplane.EncryptionConfigFlag))
	config, _ := controlplane.ParseEncryptionConfig(data)
	for _, rule := range config.Resources {
		if len(rule.Providers) == 0 || rule.Providers[0].KMS == nil {
			return false
		}
	}
	return len(slices.Compact(slices.Sorted(slices.Values(config.KMSSockets())))) == 1
}

// isSpentBy reports whether the time in which a server shows this readiness counts. It does not while the server lacks etcd
// or loads its objects, because that takes longer the larger the cluster is.
func (b *startBudget) isSpentBy(r health.Readiness) bool {
	failsKMS := r.Fails("kms-provider")
	// The last check waits for the watch caches, for up to a minute (k8s.io/apiserver/pkg/server, StorageReadinessHook).
	isLoading := r.Fails("informer-sync") || r.Fails("poststarthook/crd-informer-synced") ||
		r.Fails("poststarthook/storage-readiness")
	isWaitingForData := r.Fails("etcd") || (isLoading && !failsKMS)
	return r.IsUnready() && !isWaitingForData && (failsKMS || !b.needsFailingKMS)
}

// selectPrerequisites returns the Pods for which the server may be waiting: etcd, its KMS plugins, and whatever else the
// change has written, except for the server's own clients.
func (b *startBudget) selectPrerequisites(change state.Transaction, installed render.Manifests) render.Manifests {
	server := manifestset.FindAPIServerFile(installed)
	return slices.DeleteFunc(slices.Clone(installed), func(m render.Manifest) bool {
		isNew := m.Stamp.Attempt > change.Attempt && !runsAPIClient(m)
		isNeeded := isNew || manifestset.RunsEtcd(m) || b.plugins.Of(m.File) != nil
		return m.File == server || !isNeeded
	})
}
