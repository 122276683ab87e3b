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

// CheckSecrets returns an error with every value that looks like a secret and is not allowed, each as FILE:FIELD. Many people read a repository,
// and its history keeps everything. The values themselves are not shown.
func CheckSecrets(folder string, manifests render.Manifests, allowed []string) error {
	var problems []error
	unused := slices.Clone(allowed)
	for _, m := range manifests {
		var doc any
		if err := yaml.Unmarshal(m.Content(), &doc); err != nil {
			return err
		}
		// Earlier releases refused values that only describe a secret, so --allow-secrets may still name them.
		wide := search{includesMetadata: true}
		wide.value("", "", doc)
		for _, p := range wide.found {
			unused = slices.DeleteFunc(unused, func(field string) bool { return field == m.File+":"+p.Field })
		}
		s := search{}
		s.value("", "", doc)
		for _, p := range s.found {
			at := m.File + ":" + p.Field
			if slices.Contains(allowed, at) {
				continue
			}
			p.Line = strictyaml.Line(m.Data, p.Field)
			problems = append(problems, fmt.Errorf("%s\n  if it is none, or may be read by all who can read the repository: --allow-secrets=%s", p.In(filepath.Join(folder, m.File)), at))
		}
	}
	for _, at := range unused {
		problems = append(problems, fmt.Errorf("--allow-secrets=%s: nothing there looks like a secret", at))
	}
	if err := errors.Join(problems...); err != nil {
		return fmt.Errorf("%w\nnothing was written; move secrets to files of the node that the Pod mounts by hostPath, which restarts it, and run init again", err)
	}
	return nil
}

// search goes through a Pod.
type search struct {
	found            strictyaml.Problems
	includesMetadata bool // it also finds values that only describe a secret
}

// value checks the value of a field. Called is the name that goes with it, such as that of a variable.
func (s *search) value(field, called string, v any) {
	switch v := v.(type) {
	case map[string]any:
		name, _ := v["name"].(string)
		for _, key := range slices.Sorted(maps.Keys(v)) {
			at := strings.TrimPrefix(field+"."+key, ".")
			if parent := field[strings.LastIndexByte(field, '.')+1:]; parent == "annotations" || parent == "labels" {
				at = field + "[" + key + "]"
			}
			if key == "value" && name != "" {
				s.value(at, name, v[key])
				continue
			}
			s.value(at, key, v[key])
		}
	case []any:
		for i, item := range v {
			at, before := fmt.Sprintf("%s[%d]", field, i), ""
			if i > 0 {
				before, _ = v[i-1].(string)
			}
			if strings.HasPrefix(before, "-") && !strings.Contains(before, "=") { // --token and its value side by side
				s.value(at, before, item)
				continue
			}
			s.value(at, "", item)
		}
	case string:
		s.text(field, called, v)
	}
}

// Names that are never secret, names that are, and names that are unless the value is a number, a duration or a switch, such as a token's
// lifetime.
var (
	noSecret   = regexp.MustCompile(`(?i)(file|path|dir|url|mode|name)$`)
	secretName = regexp.MustCompile(`(?i)passw|passphrase|passwd|(^|[^a-z])(psk|pwd)($|[^a-z])|([^a-z]|peer|^)pass$|secret|credential|(^|[^a-z])creds?($|[^a-z])|(api|app|account|access|private|encryption|master|licen[cs]e)[-_.]?key|auth[-_.]pass`)
	tokenName  = regexp.MustCompile(`(?i)token|bearer|authorization`)
)

// Values that are secret under any name.
var secretShapes = []struct {
	what  string
	shape *regexp.Regexp
}{
	{"a private key", regexp.MustCompile(`-----BEGIN [A-Z ]*PRIVATE KEY`)},
	{"a password in a URL", regexp.MustCompile(`[a-z][a-z0-9+.-]*://[^/\s:@]*:[^/\s@]+@`)},
	{"an Authorization header", regexp.MustCompile(`(?i)\b(basic|bearer)\s+[A-Za-z0-9+/=._~-]{8,}`)},
	{"a signed token", regexp.MustCompile(`\beyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9_-]+\.`)},
	{"an access key", regexp.MustCompile(`\b(AKIA|ASIA)[A-Z0-9]{16}\b|\b(gh[oprsu]|github_pat|gl(pat|dt|rt|ptt|cbt|soat|ft|agent)|xox[a-z]|xapp|dckr_[op]at|dop_v1|[rs]k_(live|test)|hv[brs])[_.-][A-Za-z0-9_-]{10,}` +
		`|\b(npm_|pypi-|sk-|AIza|ya29\.)[A-Za-z0-9_-]{20,}|\bSG\.[A-Za-z0-9_-]{16,}\.|\bAGE-SECRET-KEY-1`)},
	{"a bootstrap token", regexp.MustCompile(`\b[a-z0-9]{6}\.[a-z0-9]{16}\b`)},
	{"a webhook that whoever knows it may call", regexp.MustCompile(`://(hooks\.slack\.com/services|discord(app)?\.com/api/webhooks)/[A-Za-z0-9]`)},
	{"a password for a command", regexp.MustCompile(`\s-u[A-Za-z][^\s:]*:[^\s:/$]|\bmysql[a-z]*\s(.*\s)?-p[^\s$]`)},
	{"a password in a configuration", regexp.MustCompile(`(?i)\b(auth_pass|requirepass|masterauth)\s+[^\s$]|\bauth\s+[A-Za-z][^\s:]*:[^\s:/$]`)},
	{"the password of a BGP peer", regexp.MustCompile(`:\d+:[^:,\s]+:(true|false)\b`)},
}

// A variable or field and its value somewhere in a text, as before the command in a shell, in the description of a connection, or in JSON.
var variableInText = regexp.MustCompile(`(?:^|[\s;&|({,"'])([A-Za-z_][A-Za-z0-9_]*)(?:=|["']?:\s*)["']?([^\s"',;}]+)`)

// What has a user and a password in one, such as curl -u and etcdctl --user; numbers are those of a user and a group.
var (
	userName        = regexp.MustCompile(`(?i)(^|[-_.])(u|user|auth|login|userpass|userpwd)$`)
	userAndPassword = regexp.MustCompile(`^[^:/\s]+:([^:/\s$][^\s]*)$`)
	number          = regexp.MustCompile(`^\d+$`)
)

// A flag and its value somewhere in a text, as in the script of a shell.
var flagInText = regexp.MustCompile(`(?:^|\s)--?([A-Za-z][A-Za-z0-9_.-]*)[= ]["']?([^\s"']+)`)

func (s *search) text(field, called, value string) {
	for _, known := range secretShapes {
		if known.shape.MatchString(value) {
			s.found.Add(field, "holds %s", known.what)
			return
		}
	}
	if s.isSecret(called, value) {
		s.found.Add(field, "%s looks like a secret", strings.TrimLeft(called, "-"))
		return
	}
	for _, variable := range variableInText.FindAllStringSubmatch(value, -1) {
		if s.isSecret(variable[1], variable[2]) {
			s.found.Add(field, "%s looks like a secret", variable[1])
			return
		}
	}
	for _, flag := range flagInText.FindAllStringSubmatch(value, -1) {
		if s.isSecret(flag[1], flag[2]) {
			s.found.Add(field, "--%s looks like a secret", flag[1])
			return
		}
	}
}

// Values that only refer to a secret: a path, whose first part is a word, and a variable.
var secretReference = regexp.MustCompile(`^/[a-z][a-z0-9._-]+(/[A-Za-z0-9@._-]+)+/?$|^\$[({A-Za-z_]|^` + "`")

// isSecret judges a value by its name. A path is no secret: the file stays on the node.
func (s *search) isSecret(called, value string) bool {
	if value == "" || secretReference.MatchString(value) {
		return false
	}
	if both := userAndPassword.FindStringSubmatch(value); both != nil && userName.MatchString(called) && !number.MatchString(both[1]) {
		return true
	}
	if _, err := strconv.ParseBool(value); err == nil && len(value) > 1 {
		return false
	}
	if noSecret.MatchString(called) || !s.includesMetadata && describesSecret(called, value) {
		return false
	}
	if secretName.MatchString(called) {
		return true
	}
	if !tokenName.MatchString(called) {
		return false
	}
	if called == "auth-token" && (value == "simple" || strings.HasPrefix(value, "jwt,")) { // etcd's kinds of tokens
		return false
	}
	if etcdClusterName.MatchString(called) {
		return false
	}
	_, notNumber := strconv.ParseFloat(value, 64)
	_, notDuration := time.ParseDuration(value)
	return notNumber != nil && notDuration != nil && !notSecretValues[value]
}

// secretMetadata pairs the names of settings that describe a secret with the values that such a setting has. Both must match.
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
}

// describesSecret reports whether a setting is about a secret without being one, such as its version.
func describesSecret(called, value string) bool {
	for _, metadata := range secretMetadata {
		if metadata.name.MatchString(called) && metadata.value.MatchString(value) {
			return true
		}
	}
	return false
}

// etcdClusterName matches the so-called token by which etcd tells clusters apart.
var etcdClusterName = regexp.MustCompile(`(?i)^-*(etcd_)?initial[-_]cluster[-_]token$`)

// notSecretValues are versions of the API, in flags and fields of Kubernetes about tokens.
var notSecretValues = map[string]bool{"v1": true, "v1beta1": true}
