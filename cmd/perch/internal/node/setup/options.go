package setup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/systemd"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/nodeselect"
)

// Options holds the inputs of Run.
type Options struct {
	// ConfigPath is the path of the agent configuration.
	ConfigPath string
	// Version is the version of perch, which is reported to the API server.
	Version string
	// Values holds the values of the flags in ConfigFlags that were given, by name.
	Values map[string][]string
	// AdminKubeconfig is the kubeconfig with which the node is enrolled. It defaults to kubeadm's admin.conf.
	AdminKubeconfig string

	// Start starts the agent even if the first sync would change Pods or a check fails.
	Start bool
	// NoStart leaves a stopped agent stopped.
	NoStart bool
	// BootstrapEtcd allows the agent to create an etcd cluster.
	BootstrapEtcd bool
	// InsecureHTTP sets source.insecureHTTP. If it is false, that field stays as it is.
	InsecureHTTP bool
	// DryRun only reports what would be done.
	DryRun bool

	// OnFetchProgress, if not nil, receives the progress of the fetch.
	OnFetchProgress func(received, total int)
}

// ConfigFlag is a command-line flag that sets a field of the agent configuration.
type ConfigFlag struct {
	Name  string
	Usage string

	field string
	kind  valueKind
	// group, if not empty, names a set of flags whose fields are mutually exclusive.
	group string
}

type valueKind int

const (
	kindText valueKind = iota
	kindInteger
	kindFile
	kindFileList
	kindMapEntry
)

// IsRepeatable reports whether the flag can be given more than once.
func (f ConfigFlag) IsRepeatable() bool { return f.kind == kindFileList || f.kind == kindMapEntry }

const (
	groupTarget     = "target"
	groupCredential = "credential"
)

// ConfigFlags lists the flags that set fields of the agent configuration, in the order in which they are written.
var ConfigFlags = []ConfigFlag{
	{Name: "url", field: "source.url", Usage: "`URL` of the fleet repository; required unless the agent configuration has one"},
	{Name: "path", field: "source.path", Usage: "`directory` of the fleet file in the repository (default the root)"},
	{Name: "ref", field: "source.ref", group: groupTarget, Usage: "`branch` to follow (default main)"},
	{Name: "tag", field: "source.tag", group: groupTarget, Usage: "`tag` to follow instead of a branch"},
	{Name: "semver", field: "source.semver", group: groupTarget, Usage: "follow the highest tag in this version `range` instead of a branch"},
	{Name: "commit", field: "source.commit", group: groupTarget, Usage: "full `hash` of a commit to pin instead of a branch"},

	{Name: "username", field: "source.auth.username", Usage: "`name` of the Git user"},
	{Name: "token-file", field: "source.auth.tokenFile", kind: kindFile, group: groupCredential, Usage: "`file` with an access token for HTTPS"},
	{Name: "password-file", field: "source.auth.passwordFile", kind: kindFile, group: groupCredential, Usage: "`file` with the password of --username"},
	{Name: "bearer-token-file", field: "source.auth.bearerTokenFile", kind: kindFile, group: groupCredential, Usage: "`file` with a bearer token for HTTPS"},
	{Name: "ssh-key-file", field: "source.auth.sshKeyFile", kind: kindFile, group: groupCredential, Usage: "`file` with an SSH private key"},
	{Name: "known-hosts-file", field: "source.auth.knownHostsFile", kind: kindFile, Usage: "`file` with the Git server's SSH host keys"},
	{Name: "ca-file", field: "source.auth.caFile", kind: kindFile, Usage: "`file` with the CA certificates of the Git server"},
	{Name: "github-app-id", field: "source.auth.githubApp.appID", kind: kindInteger, Usage: "`ID` of a GitHub App"},
	{Name: "github-app-installation-id", field: "source.auth.githubApp.installationID", kind: kindInteger, Usage: "`ID` of the GitHub App's installation"},
	{Name: "github-app-key-file", field: "source.auth.githubApp.privateKeyFile", kind: kindFile, group: groupCredential, Usage: "`file` with the GitHub App's private key"},

	{Name: "allowed-signers", field: "source.verify.allowedSigners", kind: kindFile, Usage: "require a signature by one of the SSH keys in this `file`"},
	{Name: "openpgp-keyring", field: "source.verify.openPGPKeyrings", kind: kindFileList, Usage: "require a signature by one of the OpenPGP keys in this `file`; can be repeated"},
	{Name: "identity-file", field: "secrets.identities", kind: kindFileList, Usage: "`file` with an age or SSH key that decrypts Secrets; can be repeated (default age.txt next to the agent configuration, which is created if it is missing)"},

	{Name: "label", field: "node.labels", kind: kindMapEntry, Usage: "node label as `key=value`; can be repeated"},
	{Name: "var", field: "node.vars", kind: kindMapEntry, Usage: "node variable as `key=value`; can be repeated"},
	{Name: "coordination", field: "kubernetes.coordination", Usage: "`mode` of coordination: required, or none to neither enroll the node nor wait for other nodes"},
}

// applyFlags writes the values of the flags to the document. The unit may be nil.
func (o Options) applyFlags(d *document, unit *systemd.Unit) error {
	givenByGroup := map[string]ConfigFlag{}
	for _, flag := range ConfigFlags {
		values := o.Values[flag.Name]
		if len(values) > 0 && flag.group != "" {
			if other, isGiven := givenByGroup[flag.group]; isGiven {
				return fmt.Errorf("--%s and --%s cannot be combined", other.Name, flag.Name)
			}
			givenByGroup[flag.group] = flag
		}
		for _, value := range values {
			s, err := flag.parse(value, unit)
			if err != nil {
				return fmt.Errorf("--%s: %w", flag.Name, err)
			}
			if err := d.apply(s); err != nil {
				return fmt.Errorf("%s: %w", o.ConfigPath, err)
			}
		}
	}
	if err := d.apply(o.deriveSettings(d, givenByGroup)...); err != nil {
		return fmt.Errorf("%s: %w", o.ConfigPath, err)
	}
	return nil
}

// deriveSettings returns the settings that the given flags imply. A flag clears the fields that conflict with its own.
func (o Options) deriveSettings(d *document, givenByGroup map[string]ConfigFlag) (settings []setting) {
	var conflicting []string
	if given, isGiven := givenByGroup[groupTarget]; isGiven {
		for _, flag := range ConfigFlags {
			if flag.group == groupTarget && flag.Name != given.Name {
				conflicting = append(conflicting, flag.field)
			}
		}
	}
	if given, isGiven := givenByGroup[groupCredential]; isGiven {
		conflicting = append(conflicting, listConflictingAuthFields(d, given)...)
	}
	for _, field := range conflicting {
		cleared := newSetting(field, "")
		old := d.get(cleared.path...)
		if _, isMapping := old.(map[string]any); isMapping {
			cleared.value = nil
		}
		// A conflict between two flags is left for the validation to report.
		if old != nil && !o.isFieldGiven(field) {
			settings = append(settings, cleared)
		}
	}
	if len(o.Values["allowed-signers"])+len(o.Values["openpgp-keyring"]) > 0 {
		settings = append(settings, newSetting("source.verify.mode", signature.ModeRequired))
	}
	if o.InsecureHTTP {
		settings = append(settings, newSetting("source.insecureHTTP", true))
	}
	return settings
}

// listConflictingAuthFields returns the fields of source.auth that belong to another kind of credential than the given one.
func listConflictingAuthFields(d *document, given ConfigFlag) (fields []string) {
	isSet := func(name string) bool {
		value := d.get("source", "auth", name)
		return value != nil && value != ""
	}
	httpCredentials := []string{"tokenFile", "passwordFile", "bearerTokenFile", "githubApp"}
	sshFields := []string{"sshKeyFile", "sshPassphraseFile", "knownHostsFile"}
	names := slices.Concat(httpCredentials, sshFields)
	// The login name for SSH is unrelated to the username for HTTP, which only a password and a token use.
	var keepsUsername bool
	switch given.Name {
	case "ssh-key-file":
		names = slices.Concat(httpCredentials, []string{"caFile", "clientCertificateFile", "clientKeyFile"})
		keepsUsername = !slices.ContainsFunc(httpCredentials, isSet)
	case "token-file", "password-file":
		keepsUsername = !slices.ContainsFunc(sshFields, isSet)
	}
	if !keepsUsername {
		names = append(names, "username")
	}
	for _, name := range names {
		fields = append(fields, "source.auth."+name)
	}
	return fields
}

// isFieldGiven reports whether a flag sets a field, or a part of it.
func (o Options) isFieldGiven(field string) bool {
	return slices.ContainsFunc(ConfigFlags, func(flag ConfigFlag) bool {
		return len(o.Values[flag.Name]) > 0 && (flag.field == field || strings.HasPrefix(flag.field, field+"."))
	})
}

func (f ConfigFlag) parse(value string, unit *systemd.Unit) (setting, error) {
	s := newSetting(f.field, value)
	s.flag = f.Name
	if value == "" {
		return s, errors.New("must not be empty")
	}
	switch f.kind {
	case kindInteger:
		number, err := strconv.ParseInt(value, 10, 64)
		if err != nil {
			return s, fmt.Errorf("must be a number, got %q", value)
		}
		s.value = number
	case kindFile, kindFileList:
		path, err := resolveFile(value, unit)
		if err != nil {
			return s, err
		}
		s.value = path
		if f.kind == kindFileList {
			s.value = listItem(path)
		}
	case kindMapEntry:
		key, entry, hasValue := strings.Cut(value, "=")
		if !hasValue || key == "" {
			return s, fmt.Errorf("must be key=value, got %q", value)
		}
		if err := validateMapEntry(f.Name, key, entry); err != nil {
			return s, err
		}
		s.path = append(s.path, key)
		s.value = entry
	case kindText:
		if isRelativeRepository := f.Name == "url" && strings.HasPrefix(value, "."); isRelativeRepository {
			path, err := filepath.Abs(value)
			s.value = path
			return s, err
		}
	}
	return s, nil
}

// validateMapEntry validates a label or a variable. The agent configuration checks them only together with the node name,
// which depends on the machine.
func validateMapEntry(flag, key, value string) error {
	node := nodeselect.Node{Name: "node", Labels: map[string]string{key: value}}
	if flag == "var" {
		node = nodeselect.Node{Name: "node", Vars: nodeselect.Vars{key: value}}
	}
	return node.Validate()
}

// resolveFile returns the absolute path of a file that the service has to read.
func resolveFile(name string, unit *systemd.Unit) (string, error) {
	path, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	// This error omits the name, because it may be the secret itself.
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("must be the path of an existing file: %w", errors.Unwrap(err))
	}
	if unit != nil && !unit.CanRead(path) {
		copied := filepath.Join(filepath.Dir(config.DefaultPath), filepath.Base(path))
		return "", fmt.Errorf("the perch service cannot read files in home or temporary directories; run `install -m 600 %s %s`, and pass that path",
			shell.Quote(path), shell.Quote(copied))
	}
	return path, nil
}
