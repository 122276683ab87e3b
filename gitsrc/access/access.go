// Package access provides authenticated HTTP clients and SSH configurations for a repository.
//
// Secrets are stored in files, which can be rotated while the agent runs and protected from other users; see
// secretfile.Read for the requirements. Secrets, CA certificates and host keys are read on every use. Credentials are
// sent only to the origin of the repository, even after a redirect, and never cross a network unencrypted.
//
// Errors from this package never contain secrets. Errors from a server can, because servers echo their input, so all
// text that is displayed or logged must be passed through Redact before it is truncated.
package access

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"
)

// Access holds the credentials and connections for one repository. It is safe for concurrent use.
type Access struct {
	config  Config
	origin  origin
	timeout time.Duration
	// defaultKnownHosts lists the known_hosts files to use if the configuration does not specify one.
	defaultKnownHosts []string
	secrets           secretSet
	appTokens         tokenCache

	mu         sync.Mutex
	transports *transports
	// retired holds the previous transports. They must be closed again later, because HTTP/2 keeps a connection that
	// was in use when the idle ones were closed.
	retired *transports
}

// New returns an Access for the repository at the given scheme (http, https or ssh) and host, which may include a port.
// The configuration must be valid. The timeout applies to each network wait; the context of a call limits its total
// duration.
func New(c Config, scheme, host string, timeout time.Duration) *Access {
	return &Access{
		config:            c,
		origin:            originFromURL(&url.URL{Scheme: scheme, Host: host}),
		timeout:           timeout,
		defaultKnownHosts: []string{"/etc/perch/known_hosts", "/etc/ssh/ssh_known_hosts"},
		appTokens:         tokenCache{lock: make(chan struct{}, 1)},
	}
}

// HTTPClient returns a client for one request to the repository. It reads the credential files and obtains a GitHub App
// token if necessary. Connections are reused across clients until the content of a certificate, key or CA file changes.
//
// The client sends credentials only to the scheme, host and port of the repository. It follows up to five redirects,
// only for GET requests, and never from https to http. It does not decompress responses.
func (a *Access) HTTPClient(ctx context.Context) (*http.Client, error) {
	hasCredentials := len(a.config.credentialFields()) > 0
	isLoopback := IsLoopback(net.JoinHostPort(a.origin.host, a.origin.port))
	switch {
	case a.origin.scheme != "http" && a.origin.scheme != "https":
		return nil, fmt.Errorf("cannot create an HTTP client for scheme %s", a.origin.scheme)
	case a.origin.scheme == "http" && hasCredentials && !isLoopback:
		return nil, errors.New("refusing to send credentials unencrypted; use https in source.url")
	}
	t, err := a.getTransports()
	if err != nil {
		return nil, err
	}
	header, onUnauthorized, err := a.buildAuthHeader(ctx, t)
	if err != nil {
		return nil, err
	}
	return &http.Client{Transport: &authTransport{a.origin, t, header, onUnauthorized}, CheckRedirect: checkRedirect}, nil
}

// Close closes idle connections.
func (a *Access) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.retired.close()
	a.transports.close()
}
