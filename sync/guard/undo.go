package guard

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// This file judges the undoing of a change that has been in service. Tokens, certificates and stored objects may depend on
// it by then, and no health check would show their loss.

// lastingWords marks the flags, variables and mounts that concern etcd, keys, issuers or CAs. A word also covers the flags
// of later releases, and a needless match only leaves the rollback to an operator.
var lastingWords = []string{
	"etcd", "storage", "encryption", "kms",
	"key", "signing", "ca", "cert", "certs", "certificate", "certificates", "pki", "ssl", "kubeconfig",
	"issuer", "audiences", "jwks", "oidc", "authentication", "token",
}

// A key or a certificate begins with pemPrefix (RFC 7468), or with its Base64 form in a field such as
// certificate-authority-data.
const (
	pemPrefix        = "-----BEGIN"
	encodedPEMPrefix = "LS0tLS1CRUdJT"
)

// ExplainUnsafeUndo returns why only an operator may undo a change that has been in service, or an empty string. The
// result continues a sentence whose subject is the commit, and quotes no value.
func ExplainUnsafeUndo(c Change) string {
	if steps := ListIrreversibleSteps(c); len(steps) > 0 {
		return "cannot be undone: " + steps[0]
	}
	if mayUpgradeAPIServer(c) {
		return "changes an API server image without a version, so it may be an upgrade that cannot be undone"
	}
	before, after := listLastingSettings(c.Before), listLastingSettings(c.After)
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(after)), slices.Sorted(maps.Keys(before))) {
		if !slices.Equal(before[name], after[name]) {
			return "changes " + name + ", on which stored data or credentials may depend"
		}
	}
	undo := Change{Before: c.After, After: c.Before, ReadFile: c.ReadFile, Node: c.Node, IsRemedy: true}
	if objections := Check(undo); len(objections) > 0 {
		return fmt.Sprintf("cannot be undone without breaking the rule %s: %s", objections[0].Rule.Name, objections[0].Of)
	}
	return ""
}

// mayUpgradeAPIServer reports whether the API server gets another image, and one of the two versions is unknown.
func mayUpgradeAPIServer(c Change) bool {
	for _, old := range findInstances(c.Before, apiServer) {
		for _, next := range findInstances(c.After, apiServer) {
			if old.image != next.image && (old.version == nil || next.version == nil) {
				return true
			}
		}
	}
	return false
}

// listLastingSettings returns the values of everything that concerns etcd, keys, issuers or CAs, by description.
func listLastingSettings(set render.Manifests) map[string][]string {
	settings := map[string][]string{}
	add := func(m render.Manifest, part string, values ...string) {
		name := part + " of Pod " + m.String()
		settings[name] = append(settings[name], values...)
	}
	for _, m := range set {
		var credentials []string
		for _, volume := range m.Volumes {
			for _, file := range volume.Files {
				if holdsCredential(file) {
					credentials = append(credentials, identifyContent(file))
				}
			}
		}
		slices.Sort(credentials) // The order of the volumes means nothing.
		add(m, "a Secret, a key or a certificate", credentials...)
		for _, component := range controlplane.Detect(m.Pod) {
			if component.Name == etcd {
				add(m, "the etcd member", m.Digest)
			}
			if component.IncompleteReason != "" {
				add(m, "the script or the files", listSettings(m.Pod)...)
			}
			program := findInstances(render.Manifests{m}, component.Name)[0]
			for name, last := range component.All() {
				if hasLastingWord(name) {
					add(m, "the setting "+name, program.identifyValues(append(component.Values(name), last))...)
				}
			}
			for _, mount := range component.Container.VolumeMounts {
				if hasLastingWord(mount.MountPath) {
					add(m, "the mount "+path.Clean(mount.MountPath), program.hostFile(mount.MountPath))
				}
			}
		}
	}
	return settings
}

func hasLastingWord(name string) bool {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) })
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(lastingWords, word) })
}

func holdsCredential(file configmap.File) bool {
	hasPEM := bytes.Contains(file.Data, []byte(pemPrefix)) || bytes.Contains(file.Data, []byte(encodedPEMPrefix))
	return file.Secret || file.Encrypted != nil || hasPEM
}

// identifyValues returns the values of a flag, each followed by the sources of the files that it names.
func (p instance) identifyValues(values []string) (identities []string) {
	for _, value := range values {
		identities = append(identities, value)
		for _, file := range controlplane.ListPaths(value) {
			identities = append(identities, p.identifyFile(file))
		}
	}
	return identities
}
