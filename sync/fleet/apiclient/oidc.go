package apiclient

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	_ "k8s.io/client-go/plugin/pkg/client/auth/oidc" // This registers the only auth-provider that kubectl still has.
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
)

// oidcTimeout is the request timeout with an OIDC auth-provider. It leaves time for a refresh, because an issuer may accept
// each refresh token only once, so that an interrupted refresh ends the login.
const oidcTimeout = 30 * time.Second

var (
	// refreshTimeout is the time after which a refresh counts as hung. Tests shorten it.
	refreshTimeout = oidcTimeout
	// hungRefreshes is part of the key of each provider. client-go holds a provider's mutex during a refresh, so the
	// requests after one that hangs need a new provider.
	hungRefreshes atomic.Int64
)

// installAuthProvider replaces the auth-provider of config, which must belong to the current context of file, with a wrapper of
// its transport. A refreshed token is saved to the file that defines the user.
func installAuthProvider(config *rest.Config, file *api.Config) error {
	name := file.Contexts[file.CurrentContext].AuthInfo
	if config.AuthProvider.Name != "oidc" {
		return fmt.Errorf("user %q: auth-provider %q is not supported; use oidc or an exec plugin", name, config.AuthProvider.Name)
	}
	origin := &clientcmd.ClientConfigLoadingRules{ExplicitPath: file.AuthInfos[name].LocationOfOrigin, DoNotResolvePaths: true}
	// client-go keeps the first provider for each address, with its tokens, for the life of the process. With the settings in
	// place of the address, a command that keeps running uses the tokens that kubectl or a new login has saved since.
	cacheKey := fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, origin.ExplicitPath, name, config.AuthProvider.Config, hungRefreshes.Load())))
	provider, err := rest.GetAuthProvider(cacheKey, config.AuthProvider, clientcmd.PersisterForUser(origin, name))
	if err != nil {
		return fmt.Errorf("user %q: auth-provider oidc: %w", name, err)
	}
	config.AuthProvider = nil
	config.Timeout = oidcTimeout
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return cancelableTransport{provider.WrapTransport(next)}
	})
	return nil
}

// cancelableTransport ends a request with its context. client-go refreshes a token without a context or a timeout
// (k8s.io/client-go/plugin/pkg/client/auth/oidc, idToken), so an issuer that hangs would block a command forever.
type cancelableTransport struct{ next http.RoundTripper }

func (t cancelableTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	type result struct {
		response *http.Response
		err      error
	}
	ctx := request.Context()
	done := make(chan result)
	// A request that is canceled earlier says nothing about the refresh, whose token must not be sent a second time.
	hung := time.AfterFunc(refreshTimeout, func() { hungRefreshes.Add(1) })
	// This goroutine cannot be stopped. If it outlives the request, it still saves the token, but sends nothing to the cluster.
	go func() {
		response, err := t.next.RoundTrip(request)
		hung.Stop()
		select {
		case done <- result{response, err}:
		case <-ctx.Done():
			if err == nil {
				response.Body.Close() //nolint:errcheck // The response is not needed.
			}
		}
	}()
	select {
	case r := <-done:
		return r.response, r.err
	case <-ctx.Done():
		return nil, fmt.Errorf("no response from the API server or the OIDC issuer: %w", context.Cause(ctx))
	}
}
