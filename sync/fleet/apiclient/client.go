// Package apiclient sends requests to a cluster's API servers as an agent, a kubelet or an operator. With the kubelet's
// credential, it falls back to the other API servers that the node knows. Its errors say how to fix a rejected credential.
package apiclient

import (
	"net/http"
	"time"

	"github.com/sirupsen/logrus"
)

const (
	// DefaultTimeout is the usual limit of one request.
	DefaultTimeout = 10 * time.Second
	// IdleTimeout is how long a caller should keep an idle client.
	IdleTimeout = 30 * time.Second
)

// Access specifies how to reach a cluster, and with which identity.
type Access struct {
	// Kubeconfig is an absolute path or a file name in $CREDENTIALS_DIRECTORY. It is reread for each report.
	Kubeconfig string
	// IsOperator is true if Kubeconfig belongs to an operator. It is then a path list like $KUBECONFIG, and is loaded
	// the way kubectl loads it.
	IsOperator bool
	// Context replaces the current context of an operator's kubeconfig if it is not empty.
	Context string
	// Kubelet is set if Kubeconfig belongs to the kubelet, and the agent impersonates its own user with that credential.
	Kubelet *KubeletIdentity
	// Node is the name of this node's Node object.
	Node string
	// Namespace is the namespace of the fleet's Leases.
	Namespace string
	// Version is the version of perch.
	Version string
	Log     logrus.FieldLogger
	// Transport, if set, is used to reach the API server instead of the kubeconfig.
	Transport http.RoundTripper
	// RequiresAdmin is true if the requests need more permissions than the group perch:operators has.
	RequiresAdmin bool
	// WaitsWhenBusy is true if a request is repeated a few times while IsBusy holds. It is for commands; an agent must not block,
	// and has a backoff of its own.
	WaitsWhenBusy bool
	// MaxBusyDelay replaces the default limit on the sum of those delays for one request, if it is not zero.
	MaxBusyDelay time.Duration

	actsAsKubelet bool
}

// Client is a short-lived client of the API server. Each new client rereads the credential, which may have been
// rotated. It does not use client-go's transports because they are cached forever.
type Client struct {
	Access
	// endpoints lists the known API servers in order of preference.
	endpoints []*endpoint
	// selected is the endpoint that receives the requests. It is nil until the first request.
	selected *endpoint
	// ServerTime is the API server's time at its last response.
	ServerTime time.Time
}

// New loads the kubeconfig and returns a client. It does not open a connection.
func New(c Access, timeout time.Duration) (*Client, error) {
	endpoints, err := loadEndpoints(c, timeout)
	if err != nil {
		return nil, err
	}
	return &Client{Access: c, endpoints: endpoints}, nil
}

func loadEndpoints(c Access, timeout time.Duration) ([]*endpoint, error) {
	if c.Transport != nil {
		return []*endpoint{{url: "https://kubernetes", transport: &http.Transport{}, http: &http.Client{Transport: c.Transport, Timeout: timeout}}}, nil
	}
	config, err := c.loadRESTConfig()
	if err != nil {
		return nil, err
	}
	if config.ExecProvider != nil {
		timeout = execPluginTimeout
	}
	return newEndpoints(c, config, max(timeout, config.Timeout))
}

// execPluginTimeout is the request timeout when an exec plugin is used, which may prompt the user to log in.
const execPluginTimeout = 2 * time.Minute

// Server returns the URL of the server in the kubeconfig.
func (c *Client) Server() string { return c.endpoints[0].url }

// Close closes the idle connections.
func (c *Client) Close() {
	for _, e := range c.endpoints {
		e.close()
	}
}
