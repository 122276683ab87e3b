//go:build e2ekubeadm

package kubeadm

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
)

const (
	projectRoot    = "../../../"
	encryptionFile = "encryption-at-rest/encryption.sops.yaml"
)

// installKey copies one of the test keys to /etc/perch/age.txt on the node, and returns its public key.
func (u *upgraded) installKey(name string) string {
	u.Helper()
	u.must(os.MkdirAll(filepath.Dir(u.keyFile()), 0o700))
	u.must(os.WriteFile(u.keyFile(), []byte(u.readFile(projectRoot+"internal/sops/testdata/keys/"+name)), 0o600))
	identities, err := sops.ReadIdentities([]string{u.keyFile()})
	u.must(err)
	return identities[0].Recipient
}

// keyFile returns the path of the node's /etc/perch/age.txt outside its mount namespace.
func (u *upgraded) keyFile() string { return filepath.Join(u.n.Dir, "etc", "perch", "age.txt") }

// sops runs the real sops in the repository, with this node's key.
func (u *upgraded) sops(args ...string) {
	u.Helper()
	program, err := built.Sops()
	u.must(err)
	testutil.Isolated(u, u.git.Dir, "HOME="+u.n.Dir, "SOPS_AGE_KEY_FILE="+u.keyFile()).Run(program, args...).Want(0)
}

// enableEncryptionAndAudit rolls out the two examples together with any other edits, and creates the canary Secret.
func (u *upgraded) enableEncryptionAndAudit() {
	u.Helper()
	u.confirms(u.commitEncryptionAndAudit())
	u.createCanary()
}

func (u *upgraded) commitEncryptionAndAudit() string {
	u.Helper()
	for _, example := range []string{"secrets/encryption-at-rest", "configmaps/audit"} {
		u.must(os.CopyFS(filepath.Join(u.git.Dir, filepath.Base(example)), os.DirFS(projectRoot+"examples/"+example)))
	}
	u.git.Write(".sops.yaml", "creation_rules:\n- encrypted_regex: ^secret$\n  age:\n  - "+u.installKey("age.txt")+"\n")
	u.git.Write(encryptionFile, `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - secretbox: {keys: [{name: key1, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
  - identity: {}
`)
	u.sops("encrypt", "--in-place", encryptionFile)
	u.appendToFile("base/kustomization.yaml", "components: [../encryption-at-rest, ../audit]\n")
	// This flag shortens the later restarts.
	u.git.Edit("base/kube-apiserver.yaml", "    - kube-apiserver\n", "    - kube-apiserver\n    - --shutdown-watch-termination-grace-period=2s\n")
	return u.git.CommitAll("Enable encryption at rest and audit")
}

func (u *upgraded) createCanary() {
	u.Helper()
	canary := map[string]any{"metadata": map[string]string{"name": canaryName}, "stringData": map[string]string{"password": secretValue}}
	u.must(u.n.APICreate(u.Context(), secretsPath, canary))
}

// protectAgainstPlainKubeadm adds the documented flags to kubeadm's configuration, and returns the added text.
func (u *upgraded) protectAgainstPlainKubeadm() string {
	u.Helper()
	fields := manual.Blocks(u.T, "docs/operations.md", "Plain kubeadm", "yaml")[0]
	u.editKubeadmConfig("kind: ClusterConfiguration\n", "kind: ClusterConfiguration\n"+fields)
	return fields
}

// editKubeadmConfig replaces a text in kubeadm's configuration, and uploads it.
func (u *upgraded) editKubeadmConfig(old, replacement string) {
	u.Helper()
	u.must(u.n.EditKubeadmConfig(func(text string) string {
		if !strings.Contains(text, old) {
			u.Fatalf("kubeadm's configuration does not contain %q:\n%s", old, text)
		}
		return strings.Replace(text, old, replacement, 1)
	}))
	u.must(u.n.UploadKubeadmConfig(u.Context()))
}

func (u *upgraded) appendToFile(name, text string) {
	u.Helper()
	u.git.Write(name, u.readFile(filepath.Join(u.git.Dir, name))+text)
}

func (u *upgraded) readFile(path string) string {
	u.Helper()
	data, err := os.ReadFile(filepath.Clean(path))
	u.must(err)
	return string(data)
}

func (u *upgraded) must(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}
