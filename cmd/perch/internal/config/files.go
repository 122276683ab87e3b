package config

import (
	"fmt"
	"os"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/webhook"
	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/internal/secretfile"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// named is a file, with the field that names it and the function that reads it.
type named struct {
	field, file string
	read        func(name string) ([]byte, error)
}

func (c AgentConfiguration) files() []named {
	files := append(authFiles("source.auth.", c.Source.Auth),
		named{"webhook.secretFile", c.Webhook.SecretFile, secretfile.Read},
		named{"webhook.certificateFile", c.Webhook.CertificateFile, webhook.ReadCertificate},
		named{"webhook.keyFile", c.Webhook.KeyFile, secretfile.Read},
		named{"kubernetes.kubeconfig", c.Kubernetes.Kubeconfig, secretfile.Read},
		named{"kubelet.api.clientCertificate", c.Kubelet.API.ClientCertificate, os.ReadFile},
		named{"kubelet.api.clientKey", c.Kubelet.API.ClientKey, os.ReadFile},
		named{"kubelet.api.certificateAuthority", c.Kubelet.API.CertificateAuthority, os.ReadFile},
		named{"etcd.certificateAuthority", c.Etcd.CertificateAuthority, os.ReadFile},
		named{"etcd.clientCertificate", c.Etcd.ClientCertificate, os.ReadFile},
		named{"etcd.clientKey", c.Etcd.ClientKey, os.ReadFile})
	for i, m := range c.Source.Mirrors {
		files = append(files, authFiles(fmt.Sprintf("source.mirrors[%d].auth.", i), m.Auth)...)
	}
	for i, n := range c.Notifications {
		field := fmt.Sprintf("notifications[%d].", i)
		files = append(files, named{field + "urlFile", n.URLFile, notify.ReadURL}, named{field + "secretFile", n.SecretFile, secretfile.Read},
			named{field + "bearerTokenFile", n.BearerTokenFile, secretfile.Read}, named{field + "caFile", n.CAFile, secretfile.ReadPublic})
	}
	return append(files, c.Secrets.files()...)
}

func authFiles(field string, c access.Config) []named {
	certificate := secretfile.ReadPublic
	if c.ClientKeyFile == "" { // the key is in there
		certificate = secretfile.Read
	}
	files := []named{{field + "passwordFile", c.PasswordFile, secretfile.Read}, {field + "tokenFile", c.TokenFile, secretfile.Read},
		{field + "bearerTokenFile", c.BearerTokenFile, secretfile.Read}, {field + "caFile", c.CAFile, secretfile.ReadPublic},
		{field + "clientCertificateFile", c.ClientCertificateFile, certificate}, {field + "clientKeyFile", c.ClientKeyFile, secretfile.Read},
		{field + "sshKeyFile", c.SSHKeyFile, secretfile.Read}, {field + "sshPassphraseFile", c.SSHPassphraseFile, secretfile.Read},
		{field + "knownHostsFile", c.KnownHostsFile, secretfile.ReadPublic}}
	if c.GitHubApp != nil {
		files = append(files, named{field + "githubApp.privateKeyFile", c.GitHubApp.PrivateKeyFile, secretfile.Read})
	}
	return files
}

// missing returns the files that this machine lacks, or that perch cannot use.
func (c AgentConfiguration) missing() (found strictyaml.Problems) {
	for _, f := range c.files() {
		if f.file == "" {
			continue
		}
		_, err := f.read(f.file)
		found.Note(f.field, err)
	}
	if c.Source.Verify.Mode == signature.Required {
		found.Note("source.verify", signature.New(c.Source.Verify).Ready())
	}
	if dir := c.Kubelet.StaticPodPath; dir != "" {
		found.Note("kubelet.staticPodPath", manifestdir.New(dir).Check())
	}
	return found
}
