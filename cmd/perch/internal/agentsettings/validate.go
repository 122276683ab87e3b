package agentsettings

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/credentials"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/internal/httpserver"
	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/internal/textfile"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
)

const (
	allowedSettingsHint = "the fleet file can set only backup.recipients, backup.destinations, metrics.listen and " +
		"notifications, and all other settings stay in the agent configuration on the node"
	noDirectoriesMessage = "cannot come from Git, because it is a path on the node; set it in the node's agent configuration"
	leakAdvice           = "replace the credential if it was committed, because it remains readable in the Git history"
	// maxEntries and maxDestinations bound the work of each node.
	maxEntries      = 1000
	maxDestinations = 16
)

// clusterPorts holds the default ports of a node's own programs. After a reboot, the agent may start first, and would keep
// such a program from listening (k8s.io/kubernetes/pkg/cluster/ports, and cmd/kubeadm/app/constants).
var clusterPorts = map[uint16]string{
	2379: "etcd", 2380: "etcd", 2381: "etcd", 6443: "kube-apiserver", 10248: "the kubelet", 10249: "kube-proxy",
	10250: "the kubelet", 10255: "the kubelet", 10256: "kube-proxy", 10257: "kube-controller-manager",
	10258: "cloud-controller-manager", 10259: "kube-scheduler",
}

// settingPattern matches the fields that the agent configuration may have: those of an entry, and of its section backup.
var settingPattern = regexp.MustCompile(`^agents\[\d+\]\.(backup\.)?\w+$`)

// adviseOnField returns the text to append to a problem of the decoder.
func adviseOnField(p strictyaml.Problem) string {
	_, label, isInSelector := strings.Cut(p.Field, ".nodeSelector.")
	switch {
	case strings.HasSuffix(p.Field, ".metrics.listen"):
		return `; write the address in quotes, such as "127.0.0.1:9435"`
	case !p.IsUnknownField || p.Suggestion != "":
		return ""
	case isInSelector && !strings.HasPrefix(label, "matchExpressions["):
		return "; labels belong under matchLabels: nodeSelector: {matchLabels: {name: value}}"
	case isInSelector:
		return ""
	case settingPattern.MatchString(p.Field):
		return "; " + allowedSettingsHint
	}
	return "; the settings have the fields of the agent configuration, in which a credential is named by a field that ends in File"
}

// trimValue removes the value from a key such as url:https://HOST/TOKEN, which YAML reads as one word if the space or the
// colon is missing. Nodes publish their problems.
func trimValue(field string) string {
	if i := strings.IndexAny(field, ": ="); i >= 0 {
		return field[:i+1] + "…"
	}
	return field
}

func validate(entries []Entry, files map[string]render.AgentFile) (problems strictyaml.Problems) {
	if len(entries) > maxEntries {
		problems.Add("agents", "must have at most %d items, got %d", maxEntries, len(entries))
		return problems
	}
	hasRecipients := slices.ContainsFunc(entries, func(e Entry) bool { return len(e.Backup.Recipients) > 0 })
	for i, entry := range entries {
		field := fmt.Sprintf("agents[%d]", i)
		problems = append(problems, entry.FindProblems(field)...)
		for _, p := range entry.Settings.validate(files) {
			isSetElsewhere := p.Field == "backup.recipients" && entry.Backup.Recipients == nil && hasRecipients
			if !isSetElsewhere {
				problems.Add(field+"."+p.Field, "%s", p.Message)
			}
		}
	}
	return problems
}

// validate runs the checks of the agent configuration, and those that only apply in Git.
func (s Settings) validate(files map[string]render.AgentFile) (problems strictyaml.Problems) {
	addAll := func(prefix string, list strictyaml.Problems) {
		for _, p := range list {
			if !problems.HasProblemAt(prefix + p.Field) {
				problems.Add(prefix+p.Field, "%s", p.Message)
			}
		}
	}
	s = s.Clone()
	for _, file := range s.ListFiles() {
		problems.AddError(file.Field, file.check(files))
		*file.Name = fmt.Sprintf("/repository/%x", path.Clean(*file.Name)) // The checks below expect a path on a node.
	}
	if len(s.Backup.Destinations) > maxDestinations {
		problems.Add("backup.destinations", "must have at most %d items", maxDestinations)
		return problems
	}
	for i, destination := range s.Backup.Destinations {
		if destination.Directory != "" {
			problems.Add(fmt.Sprintf("backup.destinations[%d].directory", i), noDirectoriesMessage)
		}
	}
	addAll("backup.", backup.Config{Recipients: s.Backup.Recipients, Destinations: s.Backup.Destinations}.Validate())
	if s.Metrics != nil {
		if s.Metrics.Textfile != "" {
			problems.Add("metrics.textfile", noDirectoriesMessage)
		}
		if address, err := httpserver.ParseAddress(s.Metrics.Listen, 0); err == nil && clusterPorts[address.Port()] != "" {
			problems.Add("metrics.listen", "has the port of %s, which could then fail to start; use a port such as 9435",
				clusterPorts[address.Port()])
		}
		addAll("metrics.", s.Metrics.Validate())
	}
	addAll("notifications", notify.Validate(s.Notifications))
	for i, target := range s.Notifications {
		addAll(fmt.Sprintf("notifications[%d].", i), validateTarget(target))
	}
	return problems
}

func validateTarget(target notify.Config) (problems strictyaml.Problems) {
	if target.IsCommitStatus() && target.Cluster == "" {
		problems.Add("cluster", "is required for commit statuses; set a name such as production, which differs between clusters")
	}
	u, err := url.Parse(target.URL)
	mayHaveToken := target.Format == "slack" || (err == nil && (u.RawQuery != "" || u.Hostname() == "hooks.slack.com"))
	if target.URL != "" && mayHaveToken {
		problems.Add("url", "may be a credential, and is in plaintext; put it into a file that sops has encrypted, and set urlFile")
	}
	return problems
}

// hasStructuredExtension reports whether sops encrypts a file as a document, and not as bytes.
func hasStructuredExtension(name string) bool {
	return slices.Contains([]string{".yaml", ".yml", ".json", ".env", ".ini"}, path.Ext(name))
}

// check does not quote a name that is not in the repository, because it may be the credential itself.
func (f File) check(files map[string]render.AgentFile) error {
	if path.IsAbs(*f.Name) {
		return errors.New("must be a path in the repository, relative to the fleet file; Git cannot name a file of the node")
	}
	name := path.Clean(*f.Name)
	file := files[name]
	isEncrypted := sops.IsCiphertext(file.Content)
	switch {
	case file.Problem != "":
		return errors.New(file.Problem)
	case !isEncrypted && !f.IsCredential:
		return checkCertificates(name, file.Content)
	case !isEncrypted && hasStructuredExtension(name):
		return fmt.Errorf("%q is in plaintext; rename it to end in .txt, run `sops encrypt --in-place` on it, and %s", name, leakAdvice)
	case !isEncrypted:
		return fmt.Errorf("%q is in plaintext; run `sops encrypt --in-place` on it, and %s", name, leakAdvice)
	case sops.IsAllPlaintext(name, file.Content):
		return fmt.Errorf("%q is in plaintext, because a rule in .sops.yaml, such as encrypted_regex, has matched nothing in it; "+
			"correct the rule, encrypt the value again, and %s", name, leakAdvice)
	case hasStructuredExtension(name):
		return fmt.Errorf("%q must hold only the value, but sops treats a %s file as a document; write the value into a file "+
			"that ends in .txt, and encrypt that", name, path.Ext(name))
	}
	if _, err := sops.Digest(name, file.Content); err != nil {
		return err
	}
	if !sops.HasSingleValue(name, file.Content) {
		return fmt.Errorf("%q must hold only the value, but is empty or a document; write the value into it, and run "+
			"`sops encrypt --in-place` on it without --input-type", name)
	}
	return nil
}

func checkCertificates(name string, content []byte) error {
	if kind := credentials.Find(content); kind != credentials.None {
		return fmt.Errorf("%q has %s in plaintext; keep only the certificates in it, and %s", name, kind, leakAdvice)
	}
	if !x509.NewCertPool().AppendCertsFromPEM(textfile.Decode(content)) {
		return fmt.Errorf("%q has no certificate in PEM format", name)
	}
	return nil
}
