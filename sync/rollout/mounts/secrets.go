package mounts

import (
	"fmt"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/volumes"
)

// CheckDecryptable returns an error if this node cannot decrypt a file that one of the Pods mounts.
func (v *Manager) CheckDecryptable(set render.Manifests) error {
	for _, manifest := range set {
		for _, volume := range WithVolumes(v.config.Store, manifest).Volumes {
			if err := v.config.Dir.CheckDecryptable(volume); err != nil {
				return fmt.Errorf("this node cannot decrypt a Secret that Pod %s mounts: %w", manifest, err)
			}
		}
	}
	return nil
}

// secretWarnings reports the keys that this node cannot use, and the Secrets that it can no longer decrypt. The Pods keep
// running with the files on disk, so the problem would otherwise go unnoticed until a Secret changes or its files are
// lost. `sops updatekeys` changes no digest, so the files of next take precedence over the stored ones.
func (v *Manager) secretWarnings(next state.Revision) []state.Warning {
	active, _ := v.activeMounts() // The sync reports an unreadable manifest directory.
	if len(active) == 0 {
		return nil
	}
	rendered := map[string]configmap.Directory{}
	for _, manifest := range next.Manifests {
		for _, volume := range manifest.Volumes {
			if _, isKnown := rendered[volume.Digest()]; !isKnown { // Store.SaveVolumes also stores the first one.
				rendered[volume.Digest()] = volume
			}
		}
	}
	var encrypted []configmap.Directory
	for _, m := range active {
		volume, isRendered := rendered[m.digest]
		if !isRendered {
			volume, _ = v.config.Store.LoadVolume(m.digest) // Without a copy there is nothing to decrypt.
		}
		if volumes.IsEncrypted(volume) {
			encrypted = append(encrypted, volume)
		}
	}
	if len(encrypted) == 0 {
		return nil
	}
	report := v.config.Dir.CheckKeys(encrypted)
	var warnings []state.Warning
	for _, err := range report.IdentityErrors {
		warnings = append(warnings, state.NewWarnings(state.WarningSecrets, lifecycle.Advice{
			Problem: "a key in secrets.identities cannot be used",
			Detail:  err.Error(),
			Fix:     "fix the file, or remove it from secrets.identities",
		})...)
	}
	for _, m := range active {
		if err := report.VolumeErrors[m.digest]; err != nil {
			warnings = append(warnings, state.NewWarning(state.WarningSecrets, lifecycle.Advice{
				Problem: fmt.Sprintf("this node cannot decrypt a Secret that %s, so it cannot restore or update its files", describePods(m.pods)),
				Detail:  err.Error(),
			}))
		}
	}
	return warnings
}
