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

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/secretfile"
)

// origin is who may see the credentials: one scheme, host and port (RFC 6454).
type origin struct{ scheme, host, port string }

func originOf(u *url.URL) origin {
	scheme := strings.ToLower(u.Scheme)
	usual := map[string]string{"http": "80", "https": "443", "ssh": "22"}[scheme]
	return origin{scheme, strings.ToLower(u.Hostname()), cmp.Or(u.Port(), usual)}
}

// credential returns the Authorization header of one exchange, empty if there is none, and what to call when the server refuses it, if
// anything.
func (a *Access) credential(ctx context.Context, t *transports) (header string, refused func(), err error) {
	c, files := a.config, a.config.passwords()
	switch {
	case c.GitHubApp != nil:
		token, err := a.installationToken(ctx, t)
		if err != nil {
			return "", nil, fmt.Errorf("get a token for the GitHub App %d: %w", c.GitHubApp.AppID, err)
		}
		return a.basic(tokenUser, token), func() { a.app.drop(token) }, nil
	case len(files) == 0:
		return "", nil, nil
	}
	secret, err := a.readPassword(files[0])
	if err != nil {
		return "", nil, err
	}
	if c.BearerTokenFile != "" {
		a.secrets.remember("", secret)
		return "Bearer " + secret, nil, nil
	}
	return a.basic(cmp.Or(c.Username, tokenUser), secret), nil, nil
}

// tokenUser is the user name that GitHub documents for tokens. Most others take any; see Advice.
const tokenUser = "x-access-token"

func (a *Access) basic(user, password string) string {
	a.secrets.remember(user, password)
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// readPassword reads a secret that is one line.
func (a *Access) readPassword(f namedFile) (string, error) {
	data, err := secretfile.Read(f.name)
	if err != nil {
		return "", fmt.Errorf("source.auth.%s: %w", f.field, err)
	}
	if strings.ContainsFunc(string(data), sanitize.IsControl) {
		return "", fmt.Errorf("source.auth.%s: secret file %q: holds more than one line, or control characters; write the secret alone into it", f.field, f.name)
	}
	return string(data), nil
}

// authorizer is the transport of one exchange. It is the only place where an Authorization header is made, and each request of
// a chain of redirects passes through it: whom http.Client would trust with a header does not matter.
type authorizer struct {
	origin     origin
	transports *transports // the connections to use
	header     string      // for the origin alone; empty: none
	refused    func()      // called when the server refuses the header; may be nil
}

// CloseIdleConnections is what http.Client calls.
func (t *authorizer) CloseIdleConnections() { t.transports.close() }

func (t *authorizer) RoundTrip(req *http.Request) (*http.Response, error) {
	own := originOf(req.URL) == t.origin
	req = req.Clone(req.Context())
	// The Referer would tell another host the repository's name.
	for _, name := range []string{"Authorization", "Proxy-Authorization", "Cookie", "Referer"} {
		req.Header.Del(name)
	}
	through := t.transports.other
	if own {
		through = t.transports.own
		if t.header != "" {
			req.Header.Set("Authorization", t.header)
		}
	}
	resp, err := through.RoundTrip(req)
	if err != nil {
		return nil, hint(err)
	}
	if own && resp.StatusCode == http.StatusUnauthorized && t.refused != nil {
		t.refused()
	}
	return resp, nil
}

// maxRedirects is enough for a repository that moved, and moved again.
const maxRedirects = 5

// redirect says which redirects are followed. A POST's is not: its caller sees the answer, and asks again where a GET led.
func redirect(req *http.Request, via []*http.Request) error {
	last := via[len(via)-1].URL
	switch {
	case via[0].Method != http.MethodGet:
		return http.ErrUseLastResponse
	case len(via) > maxRedirects:
		return fmt.Errorf("the server redirects more than %d times", maxRedirects)
	case last.Scheme == "https" && req.URL.Scheme != "https":
		return errors.New("the server redirects from https to what is not encrypted, which is not followed")
	case req.URL.User != nil:
		return errors.New("the server redirects to a URL with a user or password in it, which is not followed")
	}
	return nil
}
