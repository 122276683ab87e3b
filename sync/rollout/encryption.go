package rollout

import (
	"context"
	"fmt"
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
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/volumes"
)

// This file keeps a rollback from dropping an encryption configuration with which an API server has served. The objects
// that it has written cannot be read without that configuration, and one such Secret keeps an API server from starting.
// The server's own /readyz decides whether it has served, because one with a broken probe still writes.

// readinessTimeout limits the last look at a new API server before a write of a rollback.
const readinessTimeout = 2 * time.Second

// encryptionKeeper adds an encryption configuration that has served to the target of a rollback.
type encryptionKeeper struct {
	dir       *manifestdir.Dir
	volumeDir *volumes.Dir
	ledger    *ledger.Ledger
	waiter    *waiter
	log       logrus.FieldLogger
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

// pinServedEncryption makes a rollback keep the encryption configuration of an API server that has been ready, and the KMS
// plugins that it names. It reports whether the rollback target has changed. It is called before every write, because the
// new API server may become ready only once an earlier Pod has been restored.
func (k *encryptionKeeper) pinServedEncryption(ctx context.Context, t *ledger.Change, change manifestdir.Change) bool {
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
	server := manifestset.FindAPIServer(served)
	if !manifestset.ChangesEncryption(old, server) {
		if isNewInstalled && change.File == installed.File && ctx.Err() == nil {
			k.reportDroppedEncryption(t, *installed)
		}
		return false
	}
	merged, plugins := k.separateEncryption(*old, *server, served)
	kept := render.Manifests{merged}
	explanation := "the API server keeps its new encryption configuration"
	for _, plugin := range plugins {
		isUntouched := len(t.ReplacedDigests) == 0 && !manifestset.Contains(scan.Pods(), plugin)
		if !isUntouched && !manifestset.Contains(t.FromManifests, plugin) {
			kept = append(kept, plugin)
			explanation += " and the KMS plugin " + plugin.String()
		}
	}
	t.ServedDigest = ""
	k.ledger.KeepInRollback(t, kept, explanation+", because it has been ready and may have written objects with it")
	return true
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

// reportDroppedEncryption adds to the reason of a rollback where the configuration is that it drops. An API server accepts
// writes a moment before it is ready, and perch does not see it while the agent is down.
func (k *encryptionKeeper) reportDroppedEncryption(t *ledger.Change, server render.Manifest) {
	config := manifestset.LocateEncryptionConfig(&server)
	note := fmt.Sprintf("the new API server was never seen ready, so its encryption configuration is dropped; if objects turn out to be unreadable, "+
		"their key is in %s on this node, as commit %s configures it", config, t.To.ShortCommit())
	if config == "" || strings.Contains(t.Rollback.Reason, note) {
		return
	}
	ledger.WithOrigin(k.log, t.To).Warn(note)
	t.Rollback.Reason += "; " + note
	if err := k.ledger.SaveChange(t); err != nil {
		k.log.WithError(err).Error("failed to record the location of the encryption key; continuing the rollback")
	}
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
