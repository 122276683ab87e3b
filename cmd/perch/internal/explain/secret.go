package explain

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/credentials"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// redactFiles returns two versions of a file for use in a diff. Either may be nil. If a ConfigMap has a credential in one
// version, both are hidden, because the other may have the same credential in a damaged form.
func redactFiles(before, after *configmap.File) (oldContent, newContent string) {
	kind := cmp.Or(findCredential(before), findCredential(after))
	return redactFile(before, kind), redactFile(after, kind)
}

func findCredential(file *configmap.File) credentials.Kind {
	if file == nil {
		return credentials.None
	}
	return credentials.Find(file.Data)
}

// redactFile replaces secret content with its digest, so that a diff reveals only whether it changed.
func redactFile(file *configmap.File, credential credentials.Kind) string {
	switch {
	case file == nil:
		return ""
	case file.Encrypted != nil:
		return fmt.Sprintf("encrypted file with digest %.12s\n", file.Encrypted.Digest)
	case file.Secret:
		return fmt.Sprintf("Secret file with digest %s\n", abbreviateDigest(file.Data))
	case credential != credentials.None:
		return fmt.Sprintf("file with digest %s, hidden because a version of it has %s\n", abbreviateDigest(file.Data), credential)
	}
	return escapeContent(file.Data)
}

func abbreviateDigest(data []byte) string {
	sum := sha256.Sum256(data)
	return fmt.Sprintf("%x", sum[:6])
}

// redactValue replaces a value that has a credential with its digest.
func redactValue(value string) string {
	if kind := credentials.Find([]byte(value)); kind != credentials.None {
		return fmt.Sprintf("value with digest %s, hidden because it has %s", abbreviateDigest([]byte(value)), kind)
	}
	return value
}

// redactManifests returns two versions of a manifest for use in a diff. Either may be nil. The values of a ConfigMap become
// part of a manifest as environment variables, or through replacements.
func redactManifests(before, after *render.Manifest) (oldContent, newContent string) {
	// Both versions are encoded in the same way, or their diff would show changes of the format.
	isRedacted := hasCredential(before) || hasCredential(after)
	return formatManifest(before, isRedacted), formatManifest(after, isRedacted)
}

// hasCredential reports whether a field of a Pod that takes arbitrary text has a credential.
func hasCredential(m *render.Manifest) bool {
	if m == nil || m.Pod == nil {
		return false
	}
	var values []string
	for _, value := range m.Pod.Annotations {
		values = append(values, value)
	}
	for _, container := range slices.Concat(m.Pod.Spec.InitContainers, m.Pod.Spec.Containers) {
		values = slices.Concat(values, container.Command, container.Args)
		for _, variable := range container.Env {
			values = append(values, variable.Value)
		}
	}
	return slices.ContainsFunc(values, func(value string) bool { return redactValue(value) != value })
}

func formatManifest(m *render.Manifest, isRedacted bool) string {
	if m == nil {
		return ""
	}
	content := m.Content()
	if !isRedacted {
		return string(content)
	}
	var document any
	if err := yaml.Unmarshal(content, &document); err == nil {
		if redacted, err := yaml.Marshal(redactStrings(document)); err == nil {
			return string(redacted)
		}
	}
	return fmt.Sprintf("manifest with digest %s, hidden because a version of it has a credential\n", abbreviateDigest(content))
}

// redactStrings applies redactValue to all strings in a decoded document, which it modifies.
func redactStrings(value any) any {
	switch value := value.(type) {
	case string:
		return redactValue(value)
	case []any:
		for i, item := range value {
			value[i] = redactStrings(item)
		}
	case map[string]any:
		for key, item := range value {
			value[key] = redactStrings(item)
		}
	}
	return value
}
