package rollout

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/keysurvey"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// This file keeps a rollback from dropping an encryption configuration with which an API server has served. The objects
// that it has written cannot be read without that configuration, and one such Secret keeps an API server from starting.
// The server's own /readyz decides whether it has served, because one with a broken probe still writes.
// key_recovery.go covers a server that has never been ready.

// readinessTimeout limits the last look at a new API server before a write of a rollback.
const readinessTimeout = 2 * time.Second

// encryptionKeeper adds an encryption configuration that has served to the target of a rollback.
type encryptionKeeper struct {
	dir       *manifestdir.Dir
	volumeDir *volumes.Dir
	ledger    *ledger.Ledger
	waiter    *waiter
	log       logrus.FieldLogger
	store     *state.Store
	storage   keysurvey.Reader

	// inquiry is the latest search of etcd for the change in progress, or nil. After a crash, the search starts again.
	inquiry *keyInquiry
}

// watchEncryption returns the callback that records that the new API server of a change is ready. It returns nil if the
// change keeps the encryption configuration, or if that fact is already recorded.
func (k *encryptionKeeper) watchEncryption(t *ledger.Change) func() {
	server := manifestset.FindAPIServer(t.ToManifests)
	if t.IsRollingBack() || t.ServedDigest == t.To.Digest || !manifestset.ChangesEncryption(manifestset.FindAPIServer(t.FromManifests), server) {
		return nil
	}
	return func() {
		k.waiter.writeLock.Lock()
		defer k.waiter.writeLock.Unlock()
		if t.ServedDigest == t.To.Digest {
			return
		}
		t.ServedDigest = t.To.Digest
		if err := k.ledger.SaveChange(t); err != nil { // This process still knows it.
			k.log.WithError(err).Error("failed to record that the API server has served with its new encryption configuration")
		}
	}
}

// pinEncryption is called before each write of a rollback, and reports whether it has changed the rollback target.
func (k *encryptionKeeper) pinEncryption(ctx context.Context, t *ledger.Change, change manifestdir.Change) bool {
	// An API server can be ready without a key that stored objects need, and must not take that key away again.
	if !t.Rollback.KeepsNeededKey && k.pinServedEncryption(ctx, t) {
		return true
	}
	return k.pinNeededKey(ctx, t, change)
}

// pinServedEncryption makes a rollback keep the encryption configuration of an API server that has been ready, and the KMS
// plugins that it names. It reports whether the rollback target has changed. It is called before every write, because the
// new API server may become ready only once an earlier Pod has been restored.
func (k *encryptionKeeper) pinServedEncryption(ctx context.Context, t *ledger.Change) bool {
	old := manifestset.FindAPIServer(t.FromManifests)
	scan, err := k.dir.Scan()
	if old == nil || err != nil {
		return false // After an error, no manifest can be written either.
	}
	installed := manifestset.FindAPIServer(scan.Pods())
	isNewInstalled := manifestset.ChangesEncryption(old, installed) && manifestset.Contains(t.ToManifests, *installed)
	if isNewInstalled && t.ServedDigest != t.To.Digest && k.isAPIServerReady(ctx, *installed) {
		t.ServedDigest = t.To.Digest
	}
	served := k.ledger.LoadServedRevision(t.Transaction)
	if !manifestset.ChangesEncryption(old, manifestset.FindAPIServer(served)) {
		return false
	}
	k.keepEncryption(t, served, scan.Pods(), "it has been ready and may have written objects with it")
	return true
}

// keepEncryption adds the encryption configuration of a revision to the target of a rollback, with those of its KMS plugins
// that have been installed.
func (k *encryptionKeeper) keepEncryption(t *ledger.Change, set, installed render.Manifests, cause string) {
	old := manifestset.FindAPIServer(t.FromManifests)
	merged, plugins := k.separateEncryption(*old, *manifestset.FindAPIServer(set), set)
	kept := render.Manifests{merged}
	explanation := "the API server keeps its new encryption configuration"
	for _, plugin := range plugins {
		isUntouched := len(t.ReplacedDigests) == 0 && !manifestset.Contains(installed, plugin)
		if !isUntouched && !manifestset.Contains(t.FromManifests, plugin) {
			kept = append(kept, plugin)
			explanation += " and the KMS plugin " + plugin.String()
		}
	}
	t.ServedDigest = ""
	k.ledger.KeepInRollback(t, kept, explanation+", because "+cause)
}

// separateEncryption returns an old API server with the encryption configuration of a newer one, and the KMS plugins that this
// configuration names among the newer manifests.
func (k *encryptionKeeper) separateEncryption(old, server render.Manifest, set render.Manifests) (merged render.Manifest, plugins render.Manifests) {
	sockets := k.findKMSSockets(old, server)
	merged, err := mergeEncryption(old, server, sockets)
	if err != nil {
		k.log.WithError(err).Warn("keeping the whole new manifest of the API server, because its encryption configuration cannot be separated from it")
		merged = server
		merged.File = old.File
	}
	return merged, findPossiblePlugins(set, server, sockets)
}

// isAPIServerReady reports whether an installed API server is ready now. It does not wait for the soak.
func (k *encryptionKeeper) isAPIServerReady(ctx context.Context, server render.Manifest) (isReady bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := k.waiter.waitForHealth(ctx, health.DesiredState{Running: render.Manifests{server}, Timeout: readinessTimeout, OnAPIServerReady: func() {
		isReady = true
		cancel()
	}})
	return isReady || err == nil
}

// findKMSSockets returns the paths in the new API server's container at which it reaches KMS plugins. If its configuration
// cannot be read, every host directory that the old API server lacks may hold such a socket.
func (k *encryptionKeeper) findKMSSockets(old, next render.Manifest) []string {
	file := manifestset.LocateEncryptionConfig(&next)
	if file == "" {
		return nil
	}
	if relative, isVolume := strings.CutPrefix(file, configmap.Root+"/"); isVolume {
		file = k.volumeDir.Path(relative)
	}
	if data, err := os.ReadFile(file); err == nil {
		if config, err := controlplane.ParseEncryptionConfig(data); err == nil {
			return config.KMSSockets()
		}
	}
	before, _ := controlplane.Find(old.Pod, controlplane.APIServer)
	after, _ := controlplane.Find(next.Pod, controlplane.APIServer)
	var paths []string
	for _, mount := range after.Container.VolumeMounts {
		oldPath, _ := controlplane.HostFile(old.Pod, before.Container, mount.MountPath)
		newPath, _ := controlplane.HostFile(next.Pod, after.Container, mount.MountPath)
		if newPath != oldPath && !strings.HasPrefix(newPath, configmap.Root+"/") {
			paths = append(paths, mount.MountPath)
		}
	}
	return paths
}

// findPossiblePlugins returns the Pods that can listen on one of an API server's sockets. Unlike guard.FindKMSPlugins,
// it includes those that mount a directory further up, since a rollback that drops a plugin leaves the API server down.
func findPossiblePlugins(set render.Manifests, server render.Manifest, sockets []string) render.Manifests {
	component, _ := controlplane.Find(server.Pod, controlplane.APIServer)
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		isPlugin := slices.ContainsFunc(sockets, func(socket string) bool {
			if strings.HasPrefix(socket, "@") {
				return strings.Contains(string(m.Data), socket)
			}
			hostSocket, err := controlplane.HostFile(server.Pod, component.Container, socket)
			return err == nil && canWriteHostFile(m.Pod, hostSocket)
		})
		return !isPlugin || len(controlplane.Detect(m.Pod)) > 0
	})
}

func canWriteHostFile(pod *corev1.Pod, file string) bool {
	for _, container := range controlplane.LongRunningContainers(pod.Spec) {
		for _, mount := range container.VolumeMounts {
			dir, err := controlplane.HostFile(pod, container, mount.MountPath)
			if err == nil && !mount.ReadOnly && strings.HasPrefix(file+"/", strings.TrimSuffix(dir, "/")+"/") {
				return true
			}
		}
	}
	return false
}
