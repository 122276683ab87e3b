package access

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"golang.org/x/net/http/httpproxy"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// transportConfig holds all inputs from which transports are built. Connections are reused until it changes.
type transportConfig struct {
	// ca, certificate and key are PEM-encoded, or empty if they are not configured.
	ca, certificate, key string
	proxies              httpproxy.Config
}

// loadTransportConfig reads the TLS files and the proxy settings. Doing so on every request is cheap because the files
// are small and in the page cache.
func (c Config) loadTransportConfig() (cfg transportConfig, err error) {
	cfg.proxies = Proxies()
	if err := validateProxies(cfg.proxies); err != nil {
		return cfg, err
	}
	readFile := func(f fileField, read func(string) ([]byte, error)) (content string) {
		if err != nil || f.name == "" {
			return ""
		}
		data, readErr := read(f.name)
		if readErr != nil {
			err = fmt.Errorf("source.auth.%s: %w", f.field, readErr)
		}
		return string(data)
	}
	cfg.ca = readFile(fileField{"caFile", c.CAFile}, secretfile.ReadPublic)
	readCertificate := secretfile.ReadPublic
	if c.ClientKeyFile == "" {
		// The certificate file also contains the private key.
		readCertificate = secretfile.Read
	}
	cfg.certificate = readFile(fileField{"clientCertificateFile", c.ClientCertificateFile}, readCertificate)
	cfg.key = cfg.certificate
	if c.ClientKeyFile != "" {
		cfg.key = readFile(fileField{"clientKeyFile", c.ClientKeyFile}, secretfile.Read)
	}
	return cfg, err
}

// transports holds the HTTP transports that were built from one transportConfig.
type transports struct {
	config transportConfig
	// origin connects to the origin of the repository and presents the client certificate.
	origin *http.Transport
	// other connects to redirect targets and to the GitHub API.
	other *http.Transport
}

// close closes idle connections.
func (t *transports) close() {
	if t == nil {
		return
	}
	t.origin.CloseIdleConnections()
	t.other.CloseIdleConnections()
}

// getTransports returns the cached transports, or new ones if a file or the environment has changed.
func (a *Access) getTransports() (*transports, error) {
	cfg, err := a.config.loadTransportConfig()
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.retired.close()
	if a.transports != nil && a.transports.config == cfg {
		return a.transports, nil
	}
	next, err := a.newTransports(cfg)
	if err != nil {
		return nil, err
	}
	a.transports.close()
	a.retired = a.transports
	a.transports = next
	return next, nil
}

func (a *Access) newTransports(cfg transportConfig) (*transports, error) {
	tlsConfig := &tls.Config{MinVersion: tls.VersionTLS12}
	if cfg.ca != "" {
		tlsConfig.RootCAs = x509.NewCertPool()
		if !tlsConfig.RootCAs.AppendCertsFromPEM([]byte(cfg.ca)) {
			return nil, fmt.Errorf("source.auth.caFile: file %q: no PEM certificates found", a.config.CAFile)
		}
	}
	t := &transports{config: cfg}
	t.other = newTransport(tlsConfig, cfg.proxies, a.timeout)
	t.origin = t.other
	if cfg.certificate != "" {
		pair, err := tls.X509KeyPair([]byte(cfg.certificate), []byte(cfg.key))
		if err != nil {
			return nil, fmt.Errorf("source.auth.clientCertificateFile: file %q: %w", a.config.ClientCertificateFile, err)
		}
		withCertificate := tlsConfig.Clone()
		withCertificate.Certificates = []tls.Certificate{pair}
		t.origin = newTransport(withCertificate, cfg.proxies, a.timeout)
	}
	return t, nil
}

// These settings make HTTP/2 ping a connection that is in use but silent. If a firewall has dropped the connection,
// net/http would otherwise cancel only the request and keep reusing the connection.
var (
	sendPingTimeout = 15 * time.Second
	pingTimeout     = 5 * time.Second
)

// newTransport returns a dedicated transport. http.DefaultTransport has no response timeout and shares its connections
// with the rest of the process. The request context is the overall limit; the timeouts set here identify which phase
// was slow.
func newTransport(config *tls.Config, proxies httpproxy.Config, timeout time.Duration) *http.Transport {
	connectTimeout := min(timeout, 30*time.Second)
	config = config.Clone()
	// Session resumption avoids transferring the server's certificates again on nodes that poll less often than idle
	// connections expire.
	config.ClientSessionCache = tls.NewLRUClientSessionCache(4)
	proxy := proxies.ProxyFunc()
	return &http.Transport{
		Proxy:                  func(r *http.Request) (*url.URL, error) { return proxy(r.URL) },
		OnProxyConnectResponse: CheckProxyResponse,
		DialContext:            (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig:        config,
		TLSHandshakeTimeout:    connectTimeout,
		ResponseHeaderTimeout:  timeout,
		// Polls typically run about every 30 seconds.
		IdleConnTimeout:        5 * time.Minute,
		MaxResponseHeaderBytes: 64 << 10,
		ForceAttemptHTTP2:      true,
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: sendPingTimeout, PingTimeout: pingTimeout},
		// Without compression, limits apply to the bytes on the wire and responses cannot expand.
		DisableCompression: true,
	}
}

// addTLSHint adds a remediation hint to TLS errors.
func addTLSHint(err error) error {
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return fmt.Errorf("%w; if the server uses a private CA, set source.auth.caFile", err)
	}
	// crypto/tls does not export the type of the alerts that it receives (RFC 8446, section 6), so match on the text.
	alert, ok := errors.AsType[*net.OpError](err)
	isAlert := ok && alert.Op == "remote error"
	if isAlert && strings.Contains(alert.Err.Error(), "certificate") {
		return fmt.Errorf("%w; the server requires a different client certificate: check source.auth.clientCertificateFile", err)
	}
	// In TLS 1.3 the alert arrives after the handshake and is lost if the request is already in flight. Over HTTP/2,
	// net/http then returns an unexported error.
	isReset := errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
	if isReset || strings.Contains(err.Error(), "client conn could not be established") {
		return fmt.Errorf("%w; if this persists, the server may require a different client certificate: "+
			"check source.auth.clientCertificateFile", err)
	}
	return err
}
