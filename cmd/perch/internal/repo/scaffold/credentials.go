package scaffold

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// This file detects mounted files that may contain credentials. A committed file stays in the Git history, so a file is
// copied only if its mode, its name, its content and the flags that refer to it all indicate that it is not secret.

// credentialSettingPattern matches flags and variables that refer to a credentials file. It includes the API server's
// webhook configurations, which are kubeconfigs.
var credentialSettingPattern = regexp.MustCompile(`(?i)token|passw|secret|credential|kubeconfig|key(s|file|store|tab|ring)?($|[-_.])|basic-auth|auth-?file|` +
	`(encryption-provider|cloud|webhook)-config`)

// findCredentialFiles returns the host files that Pods use as credentials, mapped to the setting that refers to each.
func findCredentialFiles(manifests render.Manifests) map[string]string {
	files := map[string]string{}
	for _, m := range manifests {
		for _, container := range allContainers(m.Pod) {
			settings := map[string][]string{}
			for flag, values := range flagValues(container) {
				settings["--"+flag] = values
			}
			for _, variable := range container.Env {
				settings[variable.Name] = []string{variable.Value}
			}
			for _, name := range slices.Sorted(maps.Keys(settings)) {
				if !credentialSettingPattern.MatchString(strings.ReplaceAll(name, "_", "-")) {
					continue
				}
				for _, file := range splitPaths(strings.Join(settings[name], ",")) {
					if onHost, err := controlplane.HostFile(m.Pod, container, file); err == nil {
						files[resolvePath(onHost)] = name
					}
				}
			}
		}
	}
	return files
}

// resolvePath resolves symbolic links, so that different paths to the same file compare equal.
func resolvePath(name string) string {
	if resolved, err := filepath.EvalSymlinks(name); err == nil {
		return resolved
	}
	return filepath.Clean(name)
}

// checkAccess returns the reason why a file or directory is considered secret regardless of its content, or "".
func checkAccess(name string, mode fs.FileMode, credentialFiles map[string]string) string {
	if setting := credentialFiles[resolvePath(name)]; setting != "" {
		return fmt.Sprintf("%s is referenced by %s", name, setting)
	}
	public := fs.FileMode(0o004)
	if mode.IsDir() {
		public = 0o005
	}
	if mode&public != public {
		return fmt.Sprintf("%s is not world-readable (mode %04o)", name, mode.Perm())
	}
	return ""
}

var credentialFileNamePattern = regexp.MustCompile(`(?i)(^|[-_.])(tokens?|(ht)?passwd|passwords?|secrets?|credentials?|netrc|pgpass|key|keytab|p12|pfx|jks)(\.(csv|txt))?$`)

// checkContent returns the reason why a mounted file is considered secret based on its name or content, or "".
func checkContent(name string, data []byte) string {
	switch {
	case len(data) == 0:
		return ""
	case !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0:
		return name + " is not UTF-8 text, so it cannot be checked for secrets"
	case credentialFileNamePattern.MatchString(filepath.Base(name)):
		return name + " is named like a credentials file"
	}
	return findSecret(name, data)
}

var (
	kubeconfigCredentialPattern = regexp.MustCompile(`(?im)(^|[{,])\s*"?(client-key|client-key-data|token|tokenFile)"?:`)

	// fileSettingPattern matches a setting in an INI, TOML, YAML or properties file, or an XML element.
	fileSettingPattern = regexp.MustCompile(`([A-Za-z_][\w.-]*)["']?[ \t]*[=:][ \t]*["']?([^\s"',;}]+)|<([A-Za-z_][\w.-]*)>([^<\s]+)</`)

	// passwordDirectivePattern matches a password directive outside a comment, as in HAProxy or BIRD configuration files.
	passwordDirectivePattern = regexp.MustCompile(`(?i)^[^#]*\b(password|passphrase)[ \t]+["']?[^\s$=:"']`)

	// passwordHashPattern matches the crypt(3) formats used in htpasswd and shadow files.
	passwordHashPattern = regexp.MustCompile(`\$(apr1|[156y]|2[abxy]|argon2i?d?)\$[\w./=]+[$,]|:\{SHA\}`)
)

// findSecret describes the first suspected secret in a file, or returns "". The description never includes the value.
func findSecret(name string, data []byte) string {
	text := edit.NormalizeText(data)
	if !utf8.Valid(data) {
		// Data that only starts like UTF-16 is garbled by decoding, so search its bytes too.
		text += "\n" + string(data)
	}
	if kubeconfigCredentialPattern.MatchString(text) {
		return name + " contains kubeconfig credentials"
	}
	var s secretScanner
	for line := range strings.Lines(text) {
		s.scanString("", "", line)
		if len(s.problems) > 0 {
			return name + ": " + s.problems[0].Message
		}
		if passwordDirectivePattern.MatchString(line) || passwordHashPattern.MatchString(line) {
			return name + ": contains a password"
		}
		for _, match := range fileSettingPattern.FindAllStringSubmatch(line, -1) {
			if key := match[1] + match[3]; isSecret(key, match[2]+match[4]) {
				return fmt.Sprintf("%s: %s looks like a secret", name, key)
			}
		}
	}
	// In YAML, a value may be on a different line from its key.
	var document map[string]any
	if strictyaml.UnmarshalLenient([]byte(text), &document) == nil {
		s.scanValue("", "", document)
		if len(s.problems) > 0 {
			return name + ": " + s.problems[0].Message
		}
	}
	return ""
}
