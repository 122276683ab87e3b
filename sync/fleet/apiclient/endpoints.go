package apiclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"k8s.io/client-go/rest"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/wait"
)

// endpoint is the connection to one API server or load balancer.
type endpoint struct {
	// url has the form https://host:port.
	url string
	// source describes where the URL was found.
	source string
	http   *http.Client
	// transport is the transport beneath the authentication wrapper, which does not forward CloseIdleConnections.
	transport *http.Transport
}

// newEndpoints returns the endpoint of config, followed by the fallbacks of a kubelet identity. All of them verify the
// server against the CA of config, so a wrong address never receives the credential.
func newEndpoints(c Access, config *rest.Config, timeout time.Duration) ([]*endpoint, error) {
	config.UserAgent = "perch/" + c.Version
	var endpoints []*endpoint
	for i, address := range listServers(c, config.Host) {
		serverConfig := rest.CopyConfig(config)
		serverConfig.Host = address.url
		if i > 0 {
			serverConfig.ServerName = "" // tls-server-name applies only to the server of the kubeconfig.
		}
		routes, err := listRoutes(c, serverConfig)
		if err != nil {
			return nil, err
		}
		for _, route := range routes {
			e, err := newEndpoint(c, route, timeout)
			if err != nil {
				return nil, err
			}
			e.source = address.source
			endpoints = append(endpoints, e)
		}
	}
	return endpoints, nil
}

// listRoutes returns one configuration for each way to a server, in order of preference. An agent's proxy is usually meant
// for Git and cannot reach the cluster, but it may also be the only way there. It therefore follows the direct route, which
// delays a new client by fallbackDelay if it hangs. As in kubectl, an operator's proxy and a proxy-url are never bypassed.
func listRoutes(c Access, config *rest.Config) ([]*rest.Config, error) {
	proxy, err := findProxy(config.Host)
	switch {
	case config.Proxy == nil && err != nil && c.IsOperator: // An agent reports an invalid proxy when it fetches from Git.
		return nil, &permanentError{err}
	case config.Proxy != nil || proxy == nil:
		return []*rest.Config{config}, nil
	}
	proxied := rest.CopyConfig(config)
	proxied.Proxy = http.ProxyURL(proxy)
	if c.IsOperator {
		return []*rest.Config{proxied}, nil
	}
	return []*rest.Config{config, proxied}, nil
}

// findProxy returns the environment's proxy for a server, or nil.
func findProxy(address string) (*url.URL, error) {
	proxyForURL, proxyErr := access.ProxyFromEnvironment()
	server, err := url.Parse(address)
	if err := errors.Join(proxyErr, err); err != nil {
		return nil, err
	}
	return proxyForURL(server)
}

func newEndpoint(c Access, config *rest.Config, timeout time.Duration) (*endpoint, error) {
	tlsConfig, err := rest.TLSConfigFor(config)
	if err != nil {
		return nil, c.newKubeconfigError(err)
	}
	transport := &http.Transport{Proxy: config.Proxy, DialContext: (&net.Dialer{Timeout: timeout}).DialContext, TLSClientConfig: tlsConfig,
		TLSHandshakeTimeout: timeout, IdleConnTimeout: 2 * IdleTimeout, MaxResponseHeaderBytes: 64 << 10}
	// An operator may have a slow link. For a thousand agents, compression would only cost the API server CPU time.
	transport.DisableCompression = !c.IsOperator
	transport.OnProxyConnectResponse = access.CheckProxyResponse
	authenticated, err := rest.HTTPWrappersForConfig(config, transport)
	if err != nil {
		return nil, c.newKubeconfigError(err)
	}
	client := &http.Client{Transport: authenticated, Timeout: timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return &endpoint{url: config.Host, http: client, transport: transport}, nil
}

func (e *endpoint) close() { e.transport.CloseIdleConnections() }

// probe reads the agent's Node. Unlike /readyz, this also fails on an API server that is ready but rejects the agent,
// for example after a change to its authentication flags.
func (e *endpoint) probe(ctx context.Context, node string) error {
	_, err := e.send(ctx, Request{Method: http.MethodGet, Path: NodePath(node)}, nil)
	if HasStatusCode(err, http.StatusNotFound) {
		return nil
	}
	return err
}

// fallbackDelay is how long a server may take to respond to a probe before the next one is probed as well. An API
// server whose etcd is down accepts requests and then hangs.
const fallbackDelay = 500 * time.Millisecond

// selectEndpoint returns an endpoint that serves this agent, preferring earlier ones. A sole endpoint is not probed.
func (c *Client) selectEndpoint(ctx context.Context) (*endpoint, error) {
	if len(c.endpoints) == 1 {
		return c.endpoints[0], nil
	}
	selected, errs := findEndpoint(ctx, c.endpoints, func(ctx context.Context, e *endpoint) error { return e.probe(ctx, c.Node) })
	for _, e := range c.endpoints {
		if e != selected {
			e.close()
		}
	}
	if selected == nil {
		return nil, c.newNoEndpointError(errs)
	}
	if selected != c.endpoints[0] && c.Log != nil {
		c.Log.WithError(errs[0]).WithField("server", selected.url).Debug("falling back to another API server")
	}
	return selected, nil
}

// findEndpoint returns the first endpoint to pass check, or nil, and the result of each check.
func findEndpoint(ctx context.Context, endpoints []*endpoint, check func(context.Context, *endpoint) error) (*endpoint, []error) {
	first, errs := wait.First(ctx, len(endpoints), fallbackDelay, func(ctx context.Context, i int) error { return check(ctx, endpoints[i]) })
	if first < 0 {
		return nil, errs
	}
	return endpoints[first], errs
}

// newNoEndpointError combines the failed probes. If a server rejected the agent, only that is reported, because the
// other servers are then irrelevant to the fix.
func (c *Client) newNoEndpointError(errs []error) error {
	var failures []string
	for i, err := range errs {
		if HasStatusCode(err, http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests) {
			return fmt.Errorf("%s: %w", c.endpoints[i].url, c.explainRejection(err))
		}
		failures = append(failures, c.endpoints[i].url+": "+err.Error())
	}
	return fmt.Errorf("no API server is available: %s", strings.Join(failures, "; "))
}
