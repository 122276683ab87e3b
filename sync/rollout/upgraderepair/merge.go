package upgraderepair

import (
	"slices"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/podyaml"
)

const auditPolicyFlag = "audit-policy-file"

// These name the protections of an API server in a message.
const (
	encryptionProtection = "encryption at rest"
	auditProtection      = "audit logging"
)

// auditBackendFlags are the flags without which an audit policy has no effect.
var auditBackendFlags = []string{"audit-log-path", "audit-webhook-config-file"}

// withVersionsOf returns base with the image of each component that has another version in found. Other containers with
// the same image, such as one that runs etcdutl, get the new image too.
func withVersionsOf(base, found render.Manifest) (render.Manifest, error) {
	images := map[string]string{}
	for _, upgraded := range controlplane.Detect(found.Pod) {
		old, exists := controlplane.Find(base.Pod, upgraded.Name)
		if exists && upgraded.Release() != "" && upgraded.Release() != old.Release() {
			images[old.Container.Image] = upgraded.Container.Image
		}
	}
	if len(images) == 0 {
		return base, nil
	}
	document, err := podyaml.Decode(base)
	if err != nil {
		return render.Manifest{}, err
	}
	for _, element := range slices.Concat(podyaml.SpecList(document, "containers"), podyaml.SpecList(document, "initContainers")) {
		container, _ := element.(map[string]any)
		if image, _ := container["image"].(string); images[image] != "" {
			container["image"] = images[image]
		}
	}
	return podyaml.Encode(base.File, document)
}

// isProtected reports whether a manifest runs an API server with encryption at rest or an audit policy.
func isProtected(m render.Manifest) bool {
	server, exists := controlplane.Find(m.Pod, controlplane.APIServer)
	return exists && (server.Get(controlplane.EncryptionConfigFlag) != "" || server.Get(auditPolicyFlag) != "")
}

// listLostProtections names the encryption and the audit that the API server has in base, and lacks in found. A flag whose
// file is no longer mounted counts as missing.
func listLostProtections(base, found render.Manifest) (lost []string) {
	before, _ := controlplane.Find(base.Pod, controlplane.APIServer)
	after, exists := controlplane.Find(found.Pod, controlplane.APIServer)
	if !exists || !isProtected(base) {
		return nil
	}
	isDropped := func(flag string) bool { return before.Get(flag) != "" && after.Get(flag) == "" }
	isLost := func(flag string) bool {
		return isDropped(flag) || (hasMountedFile(before, flag) && !hasMountedFile(after, flag))
	}
	if isLost(controlplane.EncryptionConfigFlag) {
		lost = append(lost, encryptionProtection)
	}
	if isLost(auditPolicyFlag) || slices.ContainsFunc(auditBackendFlags, isDropped) {
		lost = append(lost, auditProtection)
	}
	return lost
}

// hasOtherEncryption reports whether an API server can encrypt with a configuration that it does not have in base.
func hasOtherEncryption(m, base render.Manifest) bool {
	server, _ := controlplane.Find(m.Pod, controlplane.APIServer)
	return hasMountedFile(server, controlplane.EncryptionConfigFlag) && manifestset.ChangesEncryption(&base, &m)
}

func hasMountedFile(c controlplane.Component, flag string) bool {
	return c.Get(flag) != "" && controlplane.IsMounted(c.Container, c.Get(flag))
}

// FindEncryptingAPIServer returns the installed API server or, if another tool has dropped or replaced its encryption, the confirmed
// one with the installed version. The stored objects need the confirmed keys, so a commit that restores those introduces no key.
// It must not wait for other API servers, which may all have lost them.
func FindEncryptingAPIServer(installed, confirmed render.Manifests) *render.Manifest {
	server := manifestset.FindAPIServer(installed)
	base := manifestset.FindAPIServer(confirmed)
	if server == nil || base == nil {
		return server
	}
	isReplaced := !IsWrittenByPerch(*server) && manifestset.LocateEncryptionConfig(base) != "" && manifestset.ChangesEncryption(base, server)
	if !isReplaced && !slices.Contains(listLostProtections(*base, *server), encryptionProtection) {
		return server
	}
	restored, err := withVersionsOf(*base, *server)
	if err != nil {
		return server
	}
	restored.File = server.File
	return &restored
}
