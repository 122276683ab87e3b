package scaffold

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// CheckSecrets returns an error that lists, as FILE:FIELD, every value that looks like a secret and is not in allowed. A
// repository has many readers and its history is permanent. The error never includes the values.
func CheckSecrets(dir string, manifests render.Manifests, allowed []string) error {
	var problems []error
	for _, m := range manifests {
		var doc any
		if err := yaml.Unmarshal(m.Content(), &doc); err != nil {
			return err
		}
		s := secretScanner{}
		s.scanValue("", "", doc)
		for _, p := range s.problems {
			location := m.File + ":" + p.Field
			if slices.Contains(allowed, location) {
				continue
			}
			p.Line = strictyaml.FindLine(m.Data, p.Field)
			problems = append(problems, fmt.Errorf("%s\n  if this is not a secret, or everyone with access to the repository may read it, pass --allow-secrets=%s",
				p.StringWithFile(filepath.Join(dir, m.File)), location))
		}
	}
	suspected := FindSecretLocations(manifests)
	for _, location := range allowed {
		if !slices.Contains(suspected, location) {
			problems = append(problems, fmt.Errorf("--allow-secrets=%s: no suspected secret at this location", location))
		}
	}
	if err := errors.Join(problems...); err != nil {
		return fmt.Errorf("%w\nnothing was written; move the secrets to files on the node, mount them with hostPath (which restarts the Pod), and run init again", err)
	}
	return nil
}

// FindSecretLocations returns each FILE:FIELD that CheckSecrets accepts as allowed.
func FindSecretLocations(manifests render.Manifests) []string {
	var locations []string
	for _, m := range manifests {
		var doc any
		if err := yaml.Unmarshal(m.Content(), &doc); err != nil {
			continue // CheckSecrets reports the error.
		}
		s := secretScanner{}
		s.scanValue("", "", doc)
		for _, p := range s.problems {
			locations = append(locations, m.File+":"+p.Field)
		}
	}
	return locations
}

// secretScanner finds suspected secrets in a decoded document.
type secretScanner struct {
	problems strictyaml.Problems
}

// scanValue recursively scans the value of a field. name is the name associated with the value, such as a variable name.
func (s *secretScanner) scanValue(field, name string, v any) {
	switch v := v.(type) {
	case map[string]any:
		entryName, _ := v["name"].(string)
		for _, key := range slices.Sorted(maps.Keys(v)) {
			childField := strings.TrimPrefix(field+"."+key, ".")
			if parent := field[strings.LastIndexByte(field, '.')+1:]; parent == "annotations" || parent == "labels" {
				childField = field + "[" + key + "]"
			}
			if key == "value" && entryName != "" {
				s.scanValue(childField, entryName, v[key])
				continue
			}
			s.scanValue(childField, key, v[key])
		}
	case []any:
		for i, item := range v {
			itemField := fmt.Sprintf("%s[%d]", field, i)
			var previous string
			if i > 0 {
				previous, _ = v[i-1].(string)
			}
			// The item may be the value of the preceding flag, as in "--token", "value".
			if strings.HasPrefix(previous, "-") && !strings.Contains(previous, "=") {
				s.scanValue(itemField, previous, item)
				continue
			}
			s.scanValue(itemField, "", item)
		}
	case string:
		s.scanString(field, name, v)
	}
}

// These patterns classify a setting by its name. A name that matches tokenNamePattern indicates a secret unless the value
// is a number, a duration or a boolean, as for a token's lifetime.
var (
	nonSecretNamePattern = regexp.MustCompile(`(?i)(file|path|dir|url|mode|name)$`)
	secretNamePattern    = regexp.MustCompile(`(?i)passw|passphrase|passwd|(^|[^a-z])(psk|pwd)($|[^a-z])|([^a-z]|peer|^)pass$|secret|credential|(^|[^a-z])creds?($|[^a-z])|(api|app|account|access|private|encryption|master|licen[cs]e)[-_.]?key|auth[-_.]pass`)
	tokenNamePattern     = regexp.MustCompile(`(?i)token|bearer|authorization`)
)

// secretValuePatterns match values that are secret regardless of their name.
var secretValuePatterns = []struct {
	description string
	pattern     *regexp.Regexp
}{
	{"a private key", regexp.MustCompile(`-----BEGIN [A-Z ]*PRIVATE KEY`)},
	{"a password in a URL", regexp.MustCompile(`[a-z][a-z0-9+.-]*://[^/\s:@]*:[^/\s@]+@`)},
	{"an Authorization header", regexp.MustCompile(`(?i)\b(basic|bearer)\s+[A-Za-z0-9+/=._~-]{8,}`)},
	{"a signed token", regexp.MustCompile(`\beyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9_-]+\.`)},
	{"an access key", regexp.MustCompile(`\b(AKIA|ASIA)[A-Z0-9]{16}\b|\b(gh[oprsu]|github_pat|gl(pat|dt|rt|ptt|cbt|soat|ft|agent)|xox[a-z]|xapp|dckr_[op]at|dop_v1|[rs]k_(live|test)|hv[brs])[_.-][A-Za-z0-9_-]{10,}` +
		`|\b(npm_|pypi-|sk-|AIza|ya29\.)[A-Za-z0-9_-]{20,}|\bSG\.[A-Za-z0-9_-]{16,}\.|\bAGE-SECRET-KEY-1`)},
	{"a bootstrap token", regexp.MustCompile(`\b[a-z0-9]{6}\.[a-z0-9]{16}\b`)},
	{"a secret webhook URL", regexp.MustCompile(`://(hooks\.slack\.com/services|discord(app)?\.com/api/webhooks)/[A-Za-z0-9]`)},
	{"a password for a command", regexp.MustCompile(`\s-u[A-Za-z][^\s:]*:[^\s:/$]|\bmysql[a-z]*\s(.*\s)?-p[^\s$]`)},
	{"a password in a configuration", regexp.MustCompile(`(?i)\b(auth_pass|requirepass|masterauth)\s+[^\s$]|\bauth\s+[A-Za-z][^\s:]*:[^\s:/$]`)},
	{"the password of a BGP peer", regexp.MustCompile(`:\d+:[^:,\s]+:(true|false)\b`)},
}

// inlineVariablePattern matches an assignment inside a string, as in a shell command, a connection string or JSON.
var inlineVariablePattern = regexp.MustCompile(`(?:^|[\s;&|({,"'])([A-Za-z_][A-Za-z0-9_]*)(?:=|["']?:\s*)["']?([^\s"',;}]+)`)

// These patterns match user:password settings, such as curl -u and etcdctl --user. A numeric pair is a UID and GID.
var (
	userSettingPattern  = regexp.MustCompile(`(?i)(^|[-_.])(u|user|auth|login|userpass|userpwd)$`)
	userPasswordPattern = regexp.MustCompile(`^[^:/\s]+:([^:/\s$][^\s]*)$`)
	numberPattern       = regexp.MustCompile(`^\d+$`)
)

// inlineFlagPattern matches a flag and its value inside a string, as in a shell script.
var inlineFlagPattern = regexp.MustCompile(`(?:^|\s)--?([A-Za-z][A-Za-z0-9_.-]*)[= ]["']?([^\s"']+)`)

func (s *secretScanner) scanString(field, name, value string) {
	for _, known := range secretValuePatterns {
		if known.pattern.MatchString(value) {
			s.problems.Add(field, "contains %s", known.description)
			return
		}
	}
	if isSecret(name, value) {
		s.problems.Add(field, "%s looks like a secret", strings.TrimLeft(name, "-"))
		return
	}
	for _, variable := range inlineVariablePattern.FindAllStringSubmatch(value, -1) {
		if isSecret(variable[1], variable[2]) {
			s.problems.Add(field, "%s looks like a secret", variable[1])
			return
		}
	}
	for _, flag := range inlineFlagPattern.FindAllStringSubmatch(value, -1) {
		if isSecret(flag[1], flag[2]) {
			s.problems.Add(field, "--%s looks like a secret", flag[1])
			return
		}
	}
}

// secretReferencePattern matches values that only refer to a secret: a path whose first element is a word, or a shell
// expansion.
var secretReferencePattern = regexp.MustCompile(`^/[a-z][a-z0-9._-]+(/[A-Za-z0-9@._-]+)+/?$|^\$[({A-Za-z_]|^` + "`")

// isSecret reports whether a value looks like a secret, given its name. A path is not a secret, because the file stays on
// the node.
func isSecret(name, value string) bool {
	if value == "" || secretReferencePattern.MatchString(value) {
		return false
	}
	match := userPasswordPattern.FindStringSubmatch(value)
	hasPassword := match != nil && !numberPattern.MatchString(match[1])
	if hasPassword && userSettingPattern.MatchString(name) {
		return true
	}
	if _, err := strconv.ParseBool(value); err == nil && len(value) > 1 {
		return false
	}
	if nonSecretNamePattern.MatchString(name) || isSecretMetadata(name, value) {
		return false
	}
	if secretNamePattern.MatchString(name) {
		return true
	}
	if !tokenNamePattern.MatchString(name) {
		return false
	}
	// etcd's --auth-token selects a token type.
	if name == "auth-token" && (value == "simple" || strings.HasPrefix(value, "jwt,")) {
		return false
	}
	if etcdClusterTokenPattern.MatchString(name) {
		return false
	}
	_, numberErr := strconv.ParseFloat(value, 64)
	_, durationErr := time.ParseDuration(value)
	return numberErr != nil && durationErr != nil && !tokenAPIVersions[value]
}

// secretMetadata lists the name and value patterns of settings that only describe a secret. Both patterns must match.
var secretMetadata = []struct{ name, value *regexp.Regexp }{
	{
		regexp.MustCompile(`(?i)(version|revision|generation|count|length|size|limit|ttl|timeout|interval|period|[-_.]age|seconds|days|syncs|retries|rotated|updated|[-_.]at)$`),
		regexp.MustCompile(`^v?\d[\d.:TZ+-]*$|^(\d+(\.\d+)?(ms|s|m|h|d))+$`),
	},
	{
		regexp.MustCompile(`(?i)(namespace|type|provider|backend|format|policy)$`),
		regexp.MustCompile(`^[A-Za-z]+([-./][A-Za-z]+)*$`),
	},
	{
		regexp.MustCompile(`(?i)(^|[-_./])(enable|disable|use|require|skip)[-_.]|(enabled|disabled|required)$`),
		regexp.MustCompile(`(?i)^(0|1|yes|no|on|off)$`),
	},
	{
		regexp.MustCompile(`(?i)^checksum/|checksum$`),
		regexp.MustCompile(`^(sha256:)?[0-9a-f]{64}$`),
	},
	{
		// These are URL paths, as in --authorization-always-allow-paths. Each segment must be a lowercase word or an API
		// version, because the path of a webhook can contain a token.
		regexp.MustCompile(`(?i)(paths|routes|endpoints|urls)$`),
		regexp.MustCompile(`^(,?/([a-z._*-]{0,24}|v\d((alpha|beta)\d)?))+$`),
	},
}

// isSecretMetadata reports whether a setting only describes a secret, for example its version.
func isSecretMetadata(name, value string) bool {
	for _, metadata := range secretMetadata {
		if metadata.name.MatchString(name) && metadata.value.MatchString(value) {
			return true
		}
	}
	return false
}

// etcdClusterTokenPattern matches etcd's initial cluster token, which identifies a cluster and is not a secret.
var etcdClusterTokenPattern = regexp.MustCompile(`(?i)^-*(etcd_)?initial[-_]cluster[-_]token$`)

// tokenAPIVersions are the API versions that appear in Kubernetes flags and fields related to tokens.
var tokenAPIVersions = map[string]bool{"v1": true, "v1beta1": true}
