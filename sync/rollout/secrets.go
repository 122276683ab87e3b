package rollout

import (
	"context"
	"fmt"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// secrets refuse a revision with an encrypted file that this node cannot open: a Pod without its files does not start. Pods that stay as they are
// do not count: a node that has lost its key still takes what has nothing to do with that.
func (r *Rollout) secrets(_ context.Context, p *plan) error {
	for _, manifest := range p.arriving() {
		for _, folder := range r.volumes().folders(manifest) {
			if err := r.Volumes.Dir.CanOpen(folder); err != nil {
				return refuses(ForSecrets, fmt.Errorf("this node cannot open a Secret that Pod %s mounts: %w; nothing was changed on this node", manifest, err))
			}
		}
	}
	return nil
}

// secretWarnings reports the keys that this node cannot use, and the Secrets that it could not decrypt again. The Pods still run with
// the files on the disk, so nothing else shows the problem before a Secret changes or its files are lost. `sops updatekeys` changes
// no digest, so the files of next count instead of the stored ones.
func (v volumeManager) secretWarnings(next state.Revision) []state.Warning {
	active, _ := v.activeMounts() // The sync reports an unreadable staticPodPath.
	if len(active) == 0 {
		return nil
	}
	rendered := map[string]configmap.Folder{}
	for _, manifest := range next.Manifests {
		for _, folder := range manifest.Volumes {
			if _, isKnown := rendered[folder.Digest()]; !isKnown { // History.KeepVolumes stores the first one, too.
				rendered[folder.Digest()] = folder
			}
		}
	}
	var encrypted []configmap.Folder
	for _, m := range active {
		folder, isRendered := rendered[m.digest]
		if !isRendered {
			folder, _ = v.store.Volume(m.digest) // Without a copy there is nothing to decrypt.
		}
		if volumes.IsEncrypted(folder) {
			encrypted = append(encrypted, folder)
		}
	}
	if len(encrypted) == 0 {
		return nil
	}
	report := v.Dir.CheckKeys(encrypted)
	var warnings []state.Warning
	for _, err := range report.IdentityErrors {
		warnings = append(warnings, state.Warning{
			Kind:    state.WarningSecrets,
			Message: fmt.Sprintf("a key in secrets.identities cannot be used: %v; fix the file, or remove it from secrets.identities", err),
		})
	}
	for _, m := range active {
		if err := report.VolumeErrors[m.digest]; err != nil {
			warnings = append(warnings, state.Warning{
				Kind:    state.WarningSecrets,
				Message: fmt.Sprintf("this node cannot decrypt a Secret that %s, so it cannot restore or update its files: %v", describePods(m.pods), err),
			})
		}
	}
	return warnings
}

// folders returns those that a Pod mounts, as far as this node knows what they hold: from Git, or as they were kept.
func (v volumeManager) folders(manifest render.Manifest) []configmap.Folder {
	if len(manifest.Volumes) > 0 {
		return manifest.Volumes
	}
	var kept []configmap.Folder
	for _, digest := range configmap.Named(manifest.Data) {
		if folder, err := v.store.Volume(digest); err == nil {
			kept = append(kept, folder)
		}
	}
	return kept
}
