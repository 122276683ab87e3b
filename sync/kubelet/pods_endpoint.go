package kubelet

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/localnet"
)

// APIConfig configures access to the /pods endpoint of the kubelet's HTTPS server. The files are reloaded for every
// request, because they are rotated.
type APIConfig struct {
	// URL has the form https://host:port. It defaults to https://127.0.0.1:10250.
	URL string `json:"url,omitempty"`
	// ClientCertificate is the path of a PEM file. If it is empty, the endpoint is not used.
	ClientCertificate string `json:"clientCertificate,omitempty"`
	// ClientKey is the path of a PEM file, which may be the same as ClientCertificate.
	ClientKey string `json:"clientKey,omitempty"`
	// CertificateAuthority is the path of a PEM file. If it is empty, the server is not verified, which is allowed only
	// for local addresses.
	CertificateAuthority string `json:"certificateAuthority,omitempty"`
}

// DefaultPollTimeout limits one request to /pods. A kubelet that delegates authorization to the API server does not
// respond while the API server is down.
const DefaultPollTimeout = 2 * time.Second

func (k APIConfig) validate() error {
	address, err := url.Parse(k.baseURL())
	if err != nil {
		return fmt.Errorf("kubelet API: %w", err)
	}
	switch {
	case address.Scheme != "https" || address.Hostname() == "":
		return fmt.Errorf("kubelet API: %s is not an https:// URL", k.URL)
	case (k.ClientCertificate == "") != (k.ClientKey == ""):
		return errors.New("kubelet API: the client certificate and key must be set together")
	case k.CertificateAuthority == "" && !isLocalHost(address.Hostname()):
		return fmt.Errorf("kubelet API: %s is not a local address, so its certificate must be verified; "+
			"set a certificate authority", k.URL)
	}
	return nil
}

func (k APIConfig) baseURL() string {
	return strings.TrimSuffix(cmp.Or(k.URL, "https://127.0.0.1:10250"), "/")
}

func isLocalHost(host string) bool {
	return host == "localhost" || localnet.IsLocalIP(net.ParseIP(host))
}

// PollPods returns the kubelet's desired Pods from its /pods endpoint, including those that have not started yet. For
// static Pods, the response contains the kubelet's own status (pkg/kubelet/kubelet_getters.go, GetPods). An error means
// that the endpoint cannot be used to evaluate health.
func (c *Client) PollPods(ctx context.Context) ([]*corev1.Pod, error) {
	api := c.config.KubeletAPI
	if api.ClientCertificate == "" {
		return nil, errors.New("no client certificate is configured for the kubelet's /pods endpoint")
	}
	tlsConfig, err := api.tlsConfig(c.config.NodeName)
	if err != nil {
		c.config.Alertf("failed to query the kubelet's /pods endpoint, falling back to the %s: %v", SourceRuntime, err)
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.PollTimeout)
	defer cancel()
	body, err := getPods(ctx, tlsConfig, api.baseURL()+"/pods")
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		c.config.Alertf("failed to query the kubelet's /pods endpoint, falling back to the %s: %v", SourceRuntime, err)
	}
	if err != nil {
		return nil, err
	}
	return decodePods(body)
}

// tlsConfig returns the TLS configuration for a request. The kubelet's certificate must be valid for the host in the
// URL or for the node name; a self-signed one has only the node name (cmd/kubelet/app/server.go, InitializeTLS).
func (k APIConfig) tlsConfig(nodeName string) (*tls.Config, error) {
	certificate, err := tls.LoadX509KeyPair(k.ClientCertificate, k.ClientKey)
	if err != nil {
		return nil, fmt.Errorf("load the client certificate %s: %w", k.ClientCertificate, err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true} //nolint:gosec // VerifyConnection verifies the server, and validate requires a CA for remote hosts.
	if k.CertificateAuthority == "" {
		return config, nil
	}
	caPEM, err := os.ReadFile(k.CertificateAuthority)
	if err != nil {
		return nil, fmt.Errorf("load the kubelet's certificate authority: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(caPEM) {
		return nil, fmt.Errorf("load the kubelet's certificate authority: %s contains no PEM certificate", k.CertificateAuthority)
	}
	// The URL has already been validated.
	address, _ := url.Parse(k.baseURL())
	config.VerifyConnection = func(state tls.ConnectionState) error {
		err := verifyChain(state.PeerCertificates, roots, address.Hostname())
		if err != nil && verifyChain(state.PeerCertificates, roots, nodeName) == nil {
			return nil
		}
		return err
	}
	return config, nil
}

func verifyChain(chain []*x509.Certificate, roots *x509.CertPool, name string) error {
	options := x509.VerifyOptions{Roots: roots, DNSName: name, Intermediates: x509.NewCertPool()}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

func getPods(ctx context.Context, tlsConfig *tls.Config, address string) ([]byte, error) {
	client := &http.Client{
		Transport:     &http.Transport{TLSClientConfig: tlsConfig, DisableKeepAlives: true, ForceAttemptHTTP2: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	status, body, err := get(ctx, client, address, maxResponseBytes+1)
	switch {
	case err != nil:
		return nil, err
	case status != http.StatusOK:
		return nil, fmt.Errorf("%s returned %d %s", address, status, http.StatusText(status))
	case len(body) > maxResponseBytes:
		return nil, fmt.Errorf("response from %s exceeds %d bytes", address, maxResponseBytes)
	}
	return body, nil
}

// decodePods decodes a response from /pods and drops the mirror Pods.
func decodePods(body []byte) ([]*corev1.Pod, error) {
	var list corev1.PodList
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, fmt.Errorf("decode the kubelet's Pods: %w", err)
	}
	// Without this check, any JSON object would decode as an empty list.
	if list.Kind != "PodList" || list.APIVersion != "v1" {
		return nil, fmt.Errorf("decode the kubelet's Pods: expected a v1 PodList, got kind %q and apiVersion %q", list.Kind, list.APIVersion)
	}
	var pods []*corev1.Pod
	for i := range list.Items {
		if _, isMirror := list.Items[i].Annotations[AnnotationMirror]; !isMirror {
			pods = append(pods, &list.Items[i])
		}
	}
	return pods, nil
}
