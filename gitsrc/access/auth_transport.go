package access

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// origin is the scheme, host and port (RFC 6454) to which credentials may be sent.
type origin struct{ scheme, host, port string }

func originFromURL(u *url.URL) origin {
	scheme := strings.ToLower(u.Scheme)
	defaultPort := map[string]string{"http": "80", "https": "443", "ssh": "22"}[scheme]
	return origin{scheme, strings.ToLower(u.Hostname()), cmp.Or(u.Port(), defaultPort)}
}

// buildAuthHeader returns the Authorization header for a request, or an empty string if no credentials are configured.
// It also returns an optional function to call if the server rejects the header.
func (a *Access) buildAuthHeader(ctx context.Context, t *transports) (header string, onUnauthorized func(), err error) {
	c := a.config
	files := c.credentialFields()
	switch {
	case c.GitHubApp != nil:
		token, err := a.getInstallationToken(ctx, t)
		if err != nil {
			return "", nil, fmt.Errorf("get token for GitHub App %d: %w", c.GitHubApp.AppID, err)
		}
		return a.buildBasicAuthHeader(defaultTokenUsername, token), func() { a.appTokens.invalidate(token) }, nil
	case len(files) == 0:
		return "", nil, nil
	}
	secret, err := a.readPassword(files[0])
	if err != nil {
		return "", nil, err
	}
	if c.BearerTokenFile != "" {
		a.secrets.add("", secret)
		return "Bearer " + secret, nil, nil
	}
	return a.buildBasicAuthHeader(cmp.Or(c.Username, defaultTokenUsername), secret), nil, nil
}

// defaultTokenUsername is the username that GitHub documents for tokens. Most other hosts accept any username; see
// AuthFailureHint.
const defaultTokenUsername = "x-access-token"

func (a *Access) buildBasicAuthHeader(user, password string) string {
	a.secrets.add(user, password)
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// readPassword reads a single-line secret. Only a password or a passphrase can start or end with a space.
func (a *Access) readPassword(f fileField) (string, error) {
	read := secretfile.ReadLine
	if f.field == "tokenFile" || f.field == "bearerTokenFile" {
		read = secretfile.ReadToken
	}
	data, err := read(f.name)
	if err != nil {
		return "", fmt.Errorf("source.auth.%s: %w", f.field, err)
	}
	return string(data), nil
}

// authTransport is an http.RoundTripper that adds credentials to requests. It is the only place where the Authorization
// header is set, and every request in a redirect chain passes through it, so http.Client's own rules for forwarding
// headers do not apply.
type authTransport struct {
	origin     origin
	transports *transports
	// header is the Authorization header for requests to origin. It may be empty.
	header string
	// onUnauthorized, if set, is called when the server rejects the header.
	onUnauthorized func()
}

// CloseIdleConnections is called by http.Client.CloseIdleConnections.
func (t *authTransport) CloseIdleConnections() { t.transports.close() }

func (t *authTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	isOrigin := originFromURL(req.URL) == t.origin
	req = req.Clone(req.Context())
	// The Referer header would leak the repository name to another host.
	for _, name := range []string{"Authorization", "Proxy-Authorization", "Cookie", "Referer"} {
		req.Header.Del(name)
	}
	transport := t.transports.other
	if isOrigin {
		transport = t.transports.origin
		if t.header != "" {
			req.Header.Set("Authorization", t.header)
		}
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, addTLSHint(err)
	}
	if isOrigin && resp.StatusCode == http.StatusUnauthorized && t.onUnauthorized != nil {
		t.onUnauthorized()
	}
	return resp, nil
}

// maxRedirects is enough for a repository that has moved several times.
const maxRedirects = 5

// checkRedirect is the redirect policy. Redirects of a POST are not followed; the caller receives the response and
// rediscovers the location with a GET.
func checkRedirect(req *http.Request, via []*http.Request) error {
	last := via[len(via)-1].URL
	switch {
	case via[0].Method != http.MethodGet:
		return http.ErrUseLastResponse
	case len(via) > maxRedirects:
		return fmt.Errorf("stopped after %d redirects", maxRedirects)
	case last.Scheme == "https" && req.URL.Scheme != "https":
		return errors.New("refusing to follow a redirect from https to an unencrypted URL")
	case req.URL.User != nil:
		return errors.New("refusing to follow a redirect to a URL that contains a username or password")
	}
	return nil
}
