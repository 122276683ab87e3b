package renewal

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/kubeconfig"
	"github.com/perch-gitops/perch/sync/certificates"
)

// superAdminKubeconfig bypasses authorization, so administrators move it off the node. See
// https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/create-cluster-kubeadm/.
const superAdminKubeconfig = "super-admin.conf"

// credential is a certificate with its key, either in two files or embedded in a kubeconfig.
type credential struct {
	// name is the argument of kubeadm certs renew.
	name string
	file string
	// keyFile is empty for a kubeconfig.
	keyFile string
	// ca is the path of the CA's files, without the extension.
	ca string
}

// listCredentials returns the credentials that kubeadm knows, whether or not they exist. See
// https://kubernetes.io/docs/setup/best-practices/certificates/#certificate-paths.
func listCredentials(certificateDir, kubeconfigDir string) []credential {
	newPair := func(name, ca string) credential {
		path := filepath.Join(certificateDir, name)
		return credential{name: strings.ReplaceAll(name, "/", "-"), file: path + ".crt", keyFile: path + ".key", ca: filepath.Join(certificateDir, ca)}
	}
	all := []credential{
		newPair("apiserver", "ca"),
		newPair("apiserver-kubelet-client", "ca"),
		newPair("front-proxy-client", "front-proxy-ca"),
		newPair("apiserver-etcd-client", "etcd/ca"),
		newPair("etcd/server", "etcd/ca"),
		newPair("etcd/peer", "etcd/ca"),
		newPair("etcd/healthcheck-client", "etcd/ca"),
	}
	for _, name := range []string{"admin.conf", superAdminKubeconfig, "controller-manager.conf", "scheduler.conf"} {
		all = append(all, credential{name: name, file: filepath.Join(kubeconfigDir, name), ca: filepath.Join(certificateDir, "ca")})
	}
	return all
}

// hasLocalCA reports whether the credential exists together with the key of its CA, without which kubeadm skips it.
func (c credential) hasLocalCA() bool { return !isMissing(c.file) && !isMissing(c.ca+".key") }

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, os.ErrNotExist)
}

func (c credential) listFiles() []string {
	if c.keyFile == "" {
		return []string{c.file}
	}
	return []string{c.file, c.keyFile}
}

// readCA returns the certificate with which kubeadm signs, which is the first one in the file (TryLoadCertFromDisk in its
// package pkiutil).
func (c credential) readCA() (*x509.Certificate, error) {
	data, err := os.ReadFile(c.ca + ".crt")
	if err != nil {
		return nil, err
	}
	authorities := certificates.ParseValid(data)
	if len(authorities) == 0 {
		return nil, fmt.Errorf("%s.crt contains no certificate", c.ca)
	}
	return authorities[0], nil
}

func isIssuedBy(certificate, ca *x509.Certificate) bool {
	return certificate.Issuer.String() == ca.Subject.String() && certificate.CheckSignatureFrom(ca) == nil
}

// version is the content of a credential at one time.
type version struct {
	// contents holds the content of each file, in the order of listFiles.
	contents [][]byte
	leaf     *x509.Certificate
	// chain holds the certificates that follow the leaf, in DER form.
	chain [][]byte
	// kubeconfig is nil for a pair of files.
	kubeconfig *kubeconfig.Document
}

func (v version) isEqual(other version) bool {
	return slices.EqualFunc(v.contents, other.contents, bytes.Equal)
}

// load returns the current version. It returns an error unless the certificate and the key are readable and match.
func (c credential) load() (version, error) { return c.loadFrom(c.listFiles()) }

// loadFrom is like load, but reads other files, such as copies.
func (c credential) loadFrom(files []string) (v version, err error) {
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return version{}, err
		}
		v.contents = append(v.contents, data)
	}
	var pair tls.Certificate
	if c.keyFile != "" {
		pair, err = tls.X509KeyPair(v.contents[0], v.contents[1])
	} else if v.kubeconfig, err = parseKubeconfig(v.contents[0]); err == nil {
		pair, err = tls.X509KeyPair(v.kubeconfig.User.ClientCertificateData, v.kubeconfig.User.ClientKeyData)
	}
	if err != nil {
		return version{}, err
	}
	v.leaf = pair.Leaf
	v.chain = pair.Certificate[1:]
	return v, nil
}

// write makes a version the current one.
func (c credential) write(v version) (err error) {
	for i, file := range c.listFiles() {
		err = errors.Join(err, overwrite(file, v.contents[i]))
	}
	return err
}

// restoreTrust puts back the CAs that kubeadm has dropped from a renewed file, and reports whether there were any. kubeadm
// writes no intermediate certificates, and makes a kubeconfig trust only the first certificate of ca.crt (readwriter.go in
// its package renewal). That breaks a CA rotation, and the clients of an API server whose certificate has another CA.
func (c credential) restoreTrust(before, after version) (isRestored bool, err error) {
	hasSameChain := slices.EqualFunc(before.chain, after.chain, bytes.Equal)
	hasSameRoots := before.kubeconfig == nil || slices.Equal(listRoots(before.kubeconfig), listRoots(after.kubeconfig))
	if hasSameChain && hasSameRoots {
		return false, nil
	}
	var data []byte
	for _, der := range slices.Concat([][]byte{after.leaf.Raw}, before.chain) {
		data = append(data, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	if after.kubeconfig != nil {
		if data, err = after.kubeconfig.EncodeWith(data, before.kubeconfig.Cluster.CertificateAuthorityData); err != nil {
			return false, err
		}
	}
	return true, overwrite(c.file, data)
}

// overwrite writes a file in place, as kubeadm does. A rename would change its owner, and Pods that mount the single file
// would keep the replaced one.
func overwrite(path string, data []byte) error {
	if current, err := os.ReadFile(path); err == nil && bytes.Equal(current, data) {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	return errors.Join(err, file.Sync(), file.Close())
}
