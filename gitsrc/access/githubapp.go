package access

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/perch-gitops/perch/internal/secretfile"
)

// tokenRenewalMargin is how long before its expiry a token is renewed. GitHub tokens are valid for one hour.
const tokenRenewalMargin = 5 * time.Minute

// tokenCache holds the most recent GitHub App token in memory.
type tokenCache struct {
	// lock is held while a token is being requested. It is a channel rather than a mutex so that waiting can be
	// canceled.
	lock    chan struct{}
	current atomic.Pointer[installationToken]
}

// installationToken is a GitHub App installation access token.
type installationToken struct {
	token     string
	expiresAt time.Time
	// keyDigest is the digest of the private key file that was used to request the token.
	keyDigest [sha256.Size]byte
}

// invalidate discards a token that the server rejected, so that the next request obtains a new one.
func (c *tokenCache) invalidate(token string) {
	if last := c.current.Load(); last != nil && last.token == token {
		c.current.CompareAndSwap(last, nil)
	}
}

// getInstallationToken returns a token that is valid for at least tokenRenewalMargin. If renewal fails, it falls back
// to the cached token as long as that has not expired.
func (a *Access) getInstallationToken(ctx context.Context, t *transports) (string, error) {
	key, err := secretfile.Read(a.config.GitHubApp.PrivateKeyFile)
	if err != nil {
		return "", fmt.Errorf("source.auth.githubApp.privateKeyFile: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	select {
	case a.appTokens.lock <- struct{}{}:
		defer func() { <-a.appTokens.lock }()
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	last := a.appTokens.current.Load()
	digest := sha256.Sum256(key)
	if last == nil || last.keyDigest != digest {
		last = new(installationToken)
	}
	if time.Until(last.expiresAt) > tokenRenewalMargin {
		return last.token, nil
	}
	next, err := a.requestInstallationToken(ctx, t, key)
	if err != nil {
		if time.Until(last.expiresAt) > 0 {
			return last.token, nil
		}
		return "", err
	}
	next.keyDigest = digest
	a.appTokens.current.Store(&next)
	return next.token, nil
}

// requestInstallationToken requests a new token from GitHub. See
// https://docs.github.com/en/rest/apps/apps#create-an-installation-access-token-for-an-app.
func (a *Access) requestInstallationToken(ctx context.Context, t *transports, key []byte) (installationToken, error) {
	g := a.config.GitHubApp
	if problem := g.describeAPIURLProblem(); problem != "" {
		return installationToken{}, fmt.Errorf("source.auth.githubApp.apiURL: %s", problem)
	}
	jwt, err := signAppJWT(key, g.AppID, time.Now())
	if err != nil {
		return installationToken{}, fmt.Errorf("source.auth.githubApp.privateKeyFile: secret file %q: %w", g.PrivateKeyFile, err)
	}
	a.secrets.add("", jwt)
	// Request only the permission that is needed, regardless of the permissions of the App.
	req, err := http.NewRequestWithContext(ctx, http.MethodPost,
		fmt.Sprintf("%s/app/installations/%d/access_tokens", g.baseURL(), g.InstallationID),
		bytes.NewReader([]byte(`{"permissions":{"contents":"read"}}`)))
	if err != nil {
		return installationToken{}, err
	}
	// The request names no API version, because GitHub responds with 410 once the support for a named version has ended
	// (https://docs.github.com/rest/about-the-rest-api/api-versions).
	req.Header.Set("Accept", "application/vnd.github+json")
	req.Header.Set("User-Agent", "perch")
	api := &authTransport{origin: originFromURL(req.URL), transports: t, header: "Bearer " + jwt}
	if api.origin != a.origin {
		// The client certificate must be presented only to the repository host.
		api.transports = &transports{origin: t.other, other: t.other}
	}
	resp, err := (&http.Client{Transport: api, CheckRedirect: checkRedirect}).Do(req)
	if err != nil {
		return installationToken{}, err
	}
	defer resp.Body.Close()
	return a.parseTokenResponse(resp)
}
