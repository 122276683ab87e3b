package agentsettings

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"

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
	if target.URL != "" && (target.Format == "slack" || (err == nil && u.RawQuery != "")) {
		problems.Add("url", "may be a credential, and is in plaintext; put it into a file that sops has encrypted, and set urlFile")
	}
	return problems
}

// structuredExtensions are those for which sops encrypts a document, and not the file's bytes.
var structuredExtensions = []string{".yaml", ".yml", ".json", ".env", ".ini"}

// check does not quote a name that is not in the repository, because it may be the credential itself.
func (f File) check(files map[string]render.AgentFile) error {
	if path.IsAbs(*f.Name) {
		return errors.New("must be a path in the repository, relative to the fleet file; Git cannot name a file of the node")
	}
	name := path.Clean(*f.Name)
	file := files[name]
	switch {
	case file.Problem != "":
		return errors.New(file.Problem)
	case f.IsCredential && !sops.IsCiphertext(file.Content):
		return fmt.Errorf("%q is in plaintext; run `sops encrypt --in-place` on it, and replace the credential if it "+
			"was committed, because it remains readable in the Git history", name)
	case !sops.IsCiphertext(file.Content):
		return checkCertificates(name, file.Content)
	case sops.IsAllPlaintext(name, file.Content):
		return fmt.Errorf("%q is in plaintext, because a rule in .sops.yaml, such as encrypted_regex, has matched nothing in it; "+
			"correct the rule, replace the credential, and encrypt the file again", name)
	case slices.Contains(structuredExtensions, path.Ext(name)):
		return fmt.Errorf("%q must hold only the value, but sops treats a %s file as a document; write the value into a file "+
			"without that extension, and encrypt that", name, path.Ext(name))
	}
	_, err := sops.Digest(name, file.Content)
	return err
}

func checkCertificates(name string, content []byte) error {
	if !x509.NewCertPool().AppendCertsFromPEM(textfile.Decode(content)) {
		return fmt.Errorf("%q has no certificate in PEM format", name)
	}
	return nil
}
