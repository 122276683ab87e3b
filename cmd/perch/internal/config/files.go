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

// fileReference is a configuration field that refers to a file, with the function that reads the file.
type fileReference struct {
	field, path string
	read        func(name string) ([]byte, error)
}

func (c AgentConfiguration) fileReferences() []fileReference {
	files := append(authFileReferences("source.auth.", c.Source.Auth),
		fileReference{"webhook.secretFile", c.Webhook.SecretFile, secretfile.ReadBinary},
		fileReference{"webhook.certificateFile", c.Webhook.CertificateFile, webhook.ReadCertificate},
		fileReference{"webhook.keyFile", c.Webhook.KeyFile, secretfile.Read},
		fileReference{"kubernetes.kubeconfig", c.Kubernetes.Kubeconfig, secretfile.Read},
		fileReference{"kubelet.api.clientCertificate", c.Kubelet.API.ClientCertificate, os.ReadFile},
		fileReference{"kubelet.api.clientKey", c.Kubelet.API.ClientKey, os.ReadFile},
		fileReference{"kubelet.api.certificateAuthority", c.Kubelet.API.CertificateAuthority, os.ReadFile},
		fileReference{"etcd.certificateAuthority", c.Etcd.CertificateAuthority, os.ReadFile},
		fileReference{"etcd.clientCertificate", c.Etcd.ClientCertificate, os.ReadFile},
		fileReference{"etcd.clientKey", c.Etcd.ClientKey, os.ReadFile})
	if c.Kubernetes.Identity == IdentityKubelet {
		files = append(files, fileReference{"kubelet.kubeconfig", c.Kubelet.KubeconfigPath, secretfile.Read})
	}
	for i, m := range c.Source.Mirrors {
		files = append(files, authFileReferences(fmt.Sprintf("source.mirrors[%d].auth.", i), m.Auth)...)
	}
	for i, n := range c.Notifications {
		prefix := fmt.Sprintf("notifications[%d].", i)
		files = append(files,
			fileReference{prefix + "urlFile", n.URLFile, notify.ReadURL},
			fileReference{prefix + "secretFile", n.SecretFile, secretfile.ReadBinary},
			fileReference{prefix + "bearerTokenFile", n.BearerTokenFile, secretfile.ReadToken},
			fileReference{prefix + "caFile", n.CAFile, secretfile.ReadPublic})
	}
	files = append(files, c.backupFileReferences()...)
	return append(files, c.Secrets.fileReferences()...)
}

func authFileReferences(prefix string, c access.Config) []fileReference {
	readCertificate := secretfile.ReadPublic
	if c.ClientKeyFile == "" {
		// The certificate file also contains the private key.
		readCertificate = secretfile.Read
	}
	files := []fileReference{
		{prefix + "passwordFile", c.PasswordFile, secretfile.ReadLine},
		{prefix + "tokenFile", c.TokenFile, secretfile.ReadToken},
		{prefix + "bearerTokenFile", c.BearerTokenFile, secretfile.ReadToken},
		{prefix + "caFile", c.CAFile, secretfile.ReadPublic},
		{prefix + "clientCertificateFile", c.ClientCertificateFile, readCertificate},
		{prefix + "clientKeyFile", c.ClientKeyFile, secretfile.Read},
		{prefix + "sshKeyFile", c.SSHKeyFile, secretfile.Read},
		{prefix + "sshPassphraseFile", c.SSHPassphraseFile, secretfile.ReadLine},
		{prefix + "knownHostsFile", c.KnownHostsFile, secretfile.ReadPublic},
	}
	if c.GitHubApp != nil {
		files = append(files, fileReference{prefix + "githubApp.privateKeyFile", c.GitHubApp.PrivateKeyFile, secretfile.Read})
	}
	return files
}

// checkFiles reports the referenced files that are missing or unusable on this machine.
func (c AgentConfiguration) checkFiles() (problems strictyaml.Problems) {
	for _, f := range c.fileReferences() {
		if f.path == "" {
			continue
		}
		_, err := f.read(f.path)
		problems.AddError(f.field, err)
	}
	if c.Source.Verify.Mode == signature.ModeRequired {
		problems.AddError("source.verify", signature.New(c.Source.Verify).CheckTrustFiles())
	}
	if dir := c.Kubelet.StaticPodPath; dir != "" {
		problems.AddError("kubelet.staticPodPath", manifestdir.New(dir).CheckExists())
	}
	return problems
}
