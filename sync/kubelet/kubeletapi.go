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
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// KubeletAPI is how the kubelet's own HTTPS server is asked for its Pods. The files are read anew at each use, since they
// are rotated.
type APIConfig struct {
	URL                  string `json:"url,omitempty"`                  // https://host:port; empty: https://127.0.0.1:10250
	ClientCertificate    string `json:"clientCertificate,omitempty"`    // PEM file; empty: this API is not asked
	ClientKey            string `json:"clientKey,omitempty"`            // PEM file; may be the same one
	CertificateAuthority string `json:"certificateAuthority,omitempty"` // PEM file; empty: the server is not verified, which only this machine is trusted for
}

// DefaultPollTimeout bounds one poll. While the API server is away, a kubelet that has to ask it who may see Pods says nothing.
const DefaultPollTimeout = 2 * time.Second

func (k APIConfig) check() error {
	address, err := url.Parse(k.address())
	if err != nil {
		return fmt.Errorf("kubelet API: %w", err)
	}
	switch {
	case address.Scheme != "https" || address.Hostname() == "":
		return fmt.Errorf("kubelet API: %s is not an https:// URL", k.URL)
	case (k.ClientCertificate == "") != (k.ClientKey == ""):
		return errors.New("kubelet API: a client certificate and its key go together; one of them is missing")
	case k.CertificateAuthority == "" && address.Hostname() != "localhost" && !IsLocalIP(net.ParseIP(address.Hostname())):
		return fmt.Errorf("kubelet API: %s is no address of this machine: its certificate has to be verified, "+
			"name a certificate authority", k.URL)
	}
	return nil
}

func (k APIConfig) address() string {
	return strings.TrimSuffix(cmp.Or(k.URL, "https://127.0.0.1:10250"), "/")
}

// IsLocalIP reports whether an address is this machine's own: what is sent there does not leave it.
func IsLocalIP(ip net.IP) bool {
	own, err := net.InterfaceAddrs()
	return ip.IsLoopback() || err == nil && slices.ContainsFunc(own, func(address net.Addr) bool {
		network, ok := address.(*net.IPNet)
		return ok && ip != nil && network.IP.Equal(ip)
	})
}

// PollPods asks the kubelet for the Pods that it should run, those that wait included. For static Pods it puts its own
// status in (pkg/kubelet/kubelet_getters.go, GetPods). An error says that this cannot be judged by.
func (c *Client) PollPods(ctx context.Context) ([]*corev1.Pod, error) {
	api := c.config.KubeletAPI
	if api.ClientCertificate == "" {
		return nil, errors.New("no client certificate for the kubelet's /pods is configured")
	}
	credentials, err := api.credentials(c.config.NodeName)
	if err != nil {
		c.config.Alertf("the kubelet's /pods cannot be asked, so Pods are judged by the %s: %v", SourceRuntime, err)
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.PollTimeout)
	defer cancel()
	body, err := getPods(ctx, credentials, api.address()+"/pods")
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		c.config.Alertf("the kubelet's /pods cannot be asked, so Pods are judged by the %s: %v", SourceRuntime, err)
	}
	if err != nil {
		return nil, err
	}
	return decodePods(body)
}

// credentials prepares a conversation with a kubelet. Its certificate names the address that is asked, or only the node, as the one
// does that a kubelet makes for itself (cmd/kubelet/app/server.go, InitializeTLS).
func (k APIConfig) credentials(node string) (*tls.Config, error) {
	certificate, err := tls.LoadX509KeyPair(k.ClientCertificate, k.ClientKey)
	if err != nil {
		return nil, fmt.Errorf("load the client certificate %s: %w", k.ClientCertificate, err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true} //nolint:gosec // see check, and below
	if k.CertificateAuthority == "" {
		return config, nil
	}
	authorities, err := os.ReadFile(k.CertificateAuthority)
	if err != nil {
		return nil, fmt.Errorf("load the kubelet's certificate authority: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authorities) {
		return nil, fmt.Errorf("load the kubelet's certificate authority: %s holds no PEM certificate", k.CertificateAuthority)
	}
	address, _ := url.Parse(k.address()) // which check has parsed
	config.VerifyConnection = func(state tls.ConnectionState) error {
		err := verify(state.PeerCertificates, roots, address.Hostname())
		if err != nil && verify(state.PeerCertificates, roots, node) == nil {
			return nil
		}
		return err
	}
	return config, nil
}

func verify(chain []*x509.Certificate, roots *x509.CertPool, name string) error {
	options := x509.VerifyOptions{Roots: roots, DNSName: name, Intermediates: x509.NewCertPool()}
	for _, intermediate := range chain[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

func getPods(ctx context.Context, credentials *tls.Config, address string) ([]byte, error) {
	client := &http.Client{
		Transport:     &http.Transport{TLSClientConfig: credentials, DisableKeepAlives: true, ForceAttemptHTTP2: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	status, body, err := get(ctx, client, address, maxMessage+1)
	switch {
	case err != nil:
		return nil, err
	case status != http.StatusOK:
		return nil, fmt.Errorf("%s says %d %s", address, status, http.StatusText(status))
	case len(body) > maxMessage:
		return nil, fmt.Errorf("%s says more than %d bytes", address, maxMessage)
	}
	return body, nil
}

func decodePods(body []byte) ([]*corev1.Pod, error) {
	var list corev1.PodList
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, fmt.Errorf("decode the kubelet's Pods: %w", err)
	}
	if list.Kind != "PodList" || list.APIVersion != "v1" { // else any answer would say that the kubelet has no Pod
		return nil, fmt.Errorf("decode the kubelet's Pods: they are a %q of %q, not a v1 PodList", list.Kind, list.APIVersion)
	}
	var pods []*corev1.Pod
	for i := range list.Items {
		if _, mirror := list.Items[i].Annotations[AnnotationMirror]; !mirror {
			pods = append(pods, &list.Items[i])
		}
	}
	return pods, nil
}
