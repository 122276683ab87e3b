package apiclient

import (
	"cmp"
	"context"
	"net/url"
)

// Server is the address of a single API server.
type Server struct {
	URL string
	// IsLocal is true for this node's server, which must have a certificate for the host in the kubeconfig. That host may be
	// this node, so another server must have a certificate for its own address instead.
	IsLocal bool
}

// DirectClient sends requests to one API server, without a proxy and without falling back to another server. Its errors have
// no advice. It is safe for concurrent use.
type DirectClient struct{ endpoint *endpoint }

// NewDirectClient loads the kubeconfig and returns a client. It does not open a connection.
func NewDirectClient(c Access, server Server) (*DirectClient, error) {
	config, err := c.loadRESTConfig()
	if err != nil {
		return nil, err
	}
	configured, err := url.Parse(config.Host)
	if err != nil {
		return nil, err
	}
	config.ServerName = cmp.Or(config.ServerName, configured.Hostname())
	if !server.IsLocal {
		config.ServerName = ""
	}
	config.Host = server.URL
	config.Proxy = nil
	config.UserAgent = "perch/" + c.Version
	e, err := newEndpoint(c, config, DefaultTimeout)
	if err != nil {
		return nil, err
	}
	return &DirectClient{endpoint: e}, nil
}

// Do sends a request, and decodes the response into out, unless out is nil.
func (c *DirectClient) Do(ctx context.Context, r Request, out any) error {
	_, err := c.endpoint.send(ctx, r, out)
	return err
}

// Close closes the idle connections.
func (c *DirectClient) Close() { c.endpoint.close() }
