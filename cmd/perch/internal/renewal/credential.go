package renewal

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"sigs.k8s.io/yaml"
)

// credential is a certificate with its key, either in two files or embedded in a kubeconfig.
type credential struct {
	file string
	// keyFile is empty for a kubeconfig.
	keyFile string
	// ca is the path of the CA's files, without the extension.
	ca string
}

// listRenewable returns the credentials that exist and whose CA key is on the node, which are those that kubeadm renews.
// See https://kubernetes.io/docs/setup/best-practices/certificates/#certificate-paths.
func listRenewable(certificateDir string) []credential {
	newPair := func(name, ca string) credential {
		path := filepath.Join(certificateDir, name)
		return credential{file: path + ".crt", keyFile: path + ".key", ca: filepath.Join(certificateDir, ca)}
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
	for _, name := range []string{"admin.conf", "super-admin.conf", "controller-manager.conf", "scheduler.conf"} {
		all = append(all, credential{file: filepath.Join(kubeconfigDir, name), ca: filepath.Join(certificateDir, "ca")})
	}
	return slices.DeleteFunc(all, func(c credential) bool { return isMissing(c.file) || isMissing(c.ca+".key") })
}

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

func readCertificates(credentials []credential) ([]*x509.Certificate, error) {
	var certificates []*x509.Certificate
	for _, c := range credentials {
		pair, err := c.load()
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", c.file, err)
		}
		certificates = append(certificates, pair.Leaf)
	}
	return certificates, nil
}

// load returns an error unless the certificate and the key are readable and match.
func (c credential) load() (tls.Certificate, error) {
	if c.keyFile != "" {
		return tls.LoadX509KeyPair(c.file, c.keyFile)
	}
	data, err := os.ReadFile(c.file)
	if err != nil {
		return tls.Certificate{}, err
	}
	var kubeconfig struct {
		CurrentContext string `json:"current-context"`
		Contexts       []struct {
			Name    string
			Context struct{ User string }
		}
		Users []struct {
			Name string
			User struct {
				Certificate []byte `json:"client-certificate-data"`
				Key         []byte `json:"client-key-data"`
			}
		}
	}
	if yaml.Unmarshal(data, &kubeconfig) != nil {
		return tls.Certificate{}, errors.New("it is not a valid kubeconfig") // The parser's error could quote the key.
	}
	for _, context := range kubeconfig.Contexts {
		for _, user := range kubeconfig.Users {
			isCurrent := context.Name == kubeconfig.CurrentContext && user.Name == context.Context.User
			if isCurrent && len(user.User.Certificate) > 0 {
				return tls.X509KeyPair(user.User.Certificate, user.User.Key)
			}
		}
	}
	return tls.Certificate{}, errors.New("its current context has no embedded client certificate, which kubeadm requires")
}

// verifyRenewal returns an error unless the new certificate can replace the old one. The organization may differ, because
// kubeadm migrates it (certConfigMutators in its package renewal).
func (c credential) verifyRenewal(before, after *x509.Certificate) error {
	if after.Equal(before) {
		return errors.New("kubeadm has not renewed it; check that its configuration uses the same certificate directory and etcd")
	}
	authorities, err := os.ReadFile(c.ca + ".crt")
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authorities)
	if _, err := after.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: before.ExtKeyUsage}); err != nil {
		return fmt.Errorf("it is not valid for the CA %s.crt: %w", c.ca, err)
	}
	if after.Subject.CommonName != before.Subject.CommonName {
		return fmt.Errorf("its common name has changed from %q to %q", before.Subject.CommonName, after.Subject.CommonName)
	}
	for _, name := range before.DNSNames {
		if !slices.Contains(after.DNSNames, name) {
			return fmt.Errorf("it no longer covers the name %q", name)
		}
	}
	for _, ip := range before.IPAddresses {
		if !slices.ContainsFunc(after.IPAddresses, func(other net.IP) bool { return other.Equal(ip) }) {
			return fmt.Errorf("it no longer covers the address %s", ip)
		}
	}
	return nil
}
