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

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// This file decides which mounted files may hold credentials. Git never forgets a file, so a file is copied only if nothing speaks against
// it: its mode, the flags that name it, its name, or its content.

// credentialSetting matches flags and variables whose file holds credentials. The webhook configurations of the API server are kubeconfigs.
var credentialSetting = regexp.MustCompile(`(?i)token|passw|secret|credential|kubeconfig|key(s|file|store|tab|ring)?($|[-_.])|basic-auth|auth-?file|` +
	`(encryption-provider|cloud|webhook)-config`)

// findCredentialFiles returns the files of the node that a Pod names as credentials, each with the setting that does.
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
				if !credentialSetting.MatchString(strings.ReplaceAll(name, "_", "-")) {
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

// resolvePath follows symbolic links, so that two paths of one file are equal.
func resolvePath(name string) string {
	if resolved, err := filepath.EvalSymlinks(name); err == nil {
		return resolved
	}
	return filepath.Clean(name)
}

// checkAccess returns why a file or directory counts as secret whatever it holds, or "".
func checkAccess(name string, mode fs.FileMode, credentialFiles map[string]string) string {
	if setting := credentialFiles[resolvePath(name)]; setting != "" {
		return fmt.Sprintf("%s is named by %s", name, setting)
	}
	public := fs.FileMode(0o004)
	if mode.IsDir() {
		public = 0o005
	}
	if mode&public != public {
		return fmt.Sprintf("%s is not readable by all users (mode %04o)", name, mode.Perm())
	}
	return ""
}

var credentialFileName = regexp.MustCompile(`(?i)(^|[-_.])(tokens?|(ht)?passwd|passwords?|secrets?|credentials?|netrc|pgpass|key|keytab|p12|pfx|jks)(\.(csv|txt))?$`)

// checkContent returns why the name or the content of a mounted file makes it count as secret, or "".
func checkContent(name string, data []byte) string {
	switch {
	case len(data) == 0:
		return ""
	case !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0:
		return name + " is not UTF-8 text, so it cannot be checked for secrets"
	case credentialFileName.MatchString(filepath.Base(name)):
		return name + " has the name of a credentials file"
	}
	return secretIn(name, data)
}

var (
	kubeconfigCredential = regexp.MustCompile(`(?im)(^|[{,])\s*"?(client-key|client-key-data|token|tokenFile)"?:`)

	// fileSetting matches a setting of INI, TOML, YAML or properties files, and an XML element.
	fileSetting = regexp.MustCompile(`([A-Za-z_][\w.-]*)["']?[ \t]*[=:][ \t]*["']?([^\s"',;}]+)|<([A-Za-z_][\w.-]*)>([^<\s]+)</`)

	// passwordDirective matches a password after a keyword, as in the configuration of HAProxy or BIRD, outside comments.
	passwordDirective = regexp.MustCompile(`(?i)^[^#]*\b(password|passphrase)[ \t]+["']?[^\s$=:"']`)

	// passwordHash matches the crypt(3) formats of htpasswd and shadow files.
	passwordHash = regexp.MustCompile(`\$(apr1|[156y]|2[abxy]|argon2i?d?)\$[\w./=]+[$,]|:\{SHA\}`)
)

// secretIn returns what looks like a secret in a file, or "". It never returns a value.
func secretIn(name string, data []byte) string {
	text := normalizeText(data)
	if kubeconfigCredential.MatchString(text) {
		return name + " has the credentials of a kubeconfig"
	}
	var s search
	for line := range strings.Lines(text) {
		if s.text("", "", line); len(s.found) > 0 {
			return name + ": " + s.found[0].Message
		}
		if passwordDirective.MatchString(line) || passwordHash.MatchString(line) {
			return name + ": holds a password"
		}
		for _, match := range fileSetting.FindAllStringSubmatch(line, -1) {
			if key := match[1] + match[3]; s.isSecret(key, match[2]+match[4]) {
				return fmt.Sprintf("%s: %s looks like a secret", name, key)
			}
		}
	}
	// In YAML a value may be on another line than its name.
	var document map[string]any
	if yaml.Unmarshal([]byte(text), &document) == nil {
		if s.value("", "", document); len(s.found) > 0 {
			return name + ": " + s.found[0].Message
		}
	}
	return ""
}
