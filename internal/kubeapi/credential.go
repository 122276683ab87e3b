package kubeapi

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/kubeconfig"
)

// NewKubeletClient is like FromKubeconfigIn for the kubelet. rotatedCertificate is the file in which the kubelet rotates its client
// certificate and key, or empty if rotation is disabled. Once that file exists, the kubelet ignores the certificate in its
// kubeconfig, which may have expired long ago (k8s.io/client-go/util/certificate, getCurrentCertificateOrBootstrap).
func NewKubeletClient(file, rotatedCertificate, serverURL string) (Client, error) {
	if info, err := os.Stat(rotatedCertificate); err != nil || !info.Mode().IsRegular() {
		rotatedCertificate = ""
	}
	return loadClient(os.ReadFile, file, rotatedCertificate, serverURL)
}

// FromKubeconfigIn returns a client with the credential and the trust of a kubeconfig. If serverURL is not empty, the client
// connects there instead, but still expects a certificate for the name in the kubeconfig. An error means that the
// credential is missing, has expired or comes from a plugin, or that the kubeconfig does not verify its server.
// readFile provides the kubeconfig and the files that it names.
func FromKubeconfigIn(readFile func(string) ([]byte, error), file, serverURL string) (Client, error) {
	return loadClient(readFile, file, "", serverURL)
}

// loadClient takes the client certificate and its key from pairFile, unless that is empty.
func loadClient(readFile func(string) ([]byte, error), file, pairFile, serverURL string) (Client, error) {
	data, err := readFile(file)
	if err != nil {
		return Client{}, err
	}
	client, err := parseClient(readFile, data, filepath.Dir(file), pairFile, serverURL)
	if err != nil {
		return Client{}, fmt.Errorf("%s: %w", file, err)
	}
	return client, nil
}

func parseClient(readFile func(string) ([]byte, error), data []byte, dir, pairFile, serverURL string) (Client, error) {
	cluster, user, err := parseCurrent(data, dir)
	if err != nil {
		return Client{}, err
	}
	if cluster.InsecureSkipTLSVerify {
		return Client{}, errors.New("it would send its credential to any server")
	}
	if serverURL == "" && cluster.ProxyURL != "" {
		return Client{}, errors.New("its server is behind a proxy")
	}
	client := Client{URL: strings.TrimSuffix(cmp.Or(serverURL, cluster.Server), "/")}
	if client.TLS, err = newTLSConfig(readFile, cluster); err != nil {
		return Client{}, err
	}
	if pairFile != "" {
		user.ClientCertificate, user.ClientCertificateData = pairFile, nil
		user.ClientKey, user.ClientKeyData = pairFile, nil
	}
	err = client.setCredential(readFile, user)
	return client, err
}

// parseCurrent returns the cluster and the user of the current context of a kubeconfig in the given directory.
func parseCurrent(data []byte, dir string) (kubeconfig.Cluster, kubeconfig.User, error) {
	config, err := kubeconfig.Parse(data)
	if err != nil {
		return kubeconfig.Cluster{}, kubeconfig.User{}, err
	}
	config.ResolvePaths(dir)
	return config.Current()
}

// newTLSConfig returns the settings that verify the server of a cluster.
func newTLSConfig(readFile func(string) ([]byte, error), cluster kubeconfig.Cluster) (*tls.Config, error) {
	config := &tls.Config{ServerName: ServerName(cluster)}
	authority, err := readInlineOrFile(readFile, cluster.CertificateAuthorityData, cluster.CertificateAuthority)
	if len(authority) > 0 {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(authority)
	}
	return config, err
}

// ServerName returns the name for which the server of a cluster must have a certificate.
func ServerName(cluster kubeconfig.Cluster) string {
	server, err := url.Parse(cluster.Server)
	if err != nil {
		return cluster.TLSServerName
	}
	return cmp.Or(cluster.TLSServerName, server.Hostname())
}

func (c *Client) setCredential(readFile func(string) ([]byte, error), user kubeconfig.User) error {
	token, tokenErr := readInlineOrFile(readFile, []byte(user.Token), user.TokenFile)
	certificate, certificateErr := readInlineOrFile(readFile, user.ClientCertificateData, user.ClientCertificate)
	key, keyErr := readInlineOrFile(readFile, user.ClientKeyData, user.ClientKey)
	if err := errors.Join(tokenErr, certificateErr, keyErr); err != nil {
		return err
	}
	c.Token = strings.TrimSpace(string(token))
	if len(certificate) == 0 {
		if c.Token == "" {
			return errors.New("it has neither a client certificate nor a token")
		}
		return nil
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return err
	}
	if time.Now().After(pair.Leaf.NotAfter) {
		return errors.New("its client certificate has expired")
	}
	// Like client-go, this sends the certificate even if the server does not list its issuer.
	c.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	return nil
}

func readInlineOrFile(readFile func(string) ([]byte, error), inline []byte, file string) ([]byte, error) {
	if len(inline) > 0 || file == "" {
		return inline, nil
	}
	return readFile(file)
}
