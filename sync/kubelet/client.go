// Package kubelet provides access to the kubelet and the container runtime on this machine: the kubelet's process, its
// healthz endpoint, its Pods API and /pods endpoint, and the CRI. Package health evaluates the results.
package kubelet

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
)

// Config holds the endpoints of the kubelet and the container runtime.
type Config struct {
	// NodeName is the kubelet's node name. Its serving certificate may be issued for this name only.
	NodeName string
	// Healthz is the URL of the kubelet's healthz endpoint.
	Healthz string
	// PodsAPI is the path of the kubelet's pods-api.sock.
	PodsAPI string
	// KubeletAPI configures the /pods endpoint, which is the fallback for kubelets without a Pods API.
	KubeletAPI APIConfig
	// CRI is the endpoint of the container runtime.
	CRI string
	// Alertf reports a problem that needs an operator. It may be nil.
	Alertf func(format string, args ...any)
}

// Client is a client for the kubelet and the container runtime of one node. It is safe for concurrent use.
type Client struct {
	// PollTimeout limits one request to /pods. It must not be changed after the first request.
	PollTimeout time.Duration

	config Config
	pods   *grpc.ClientConn
	cri    *grpc.ClientConn

	// mutex guards the fields below.
	mutex   sync.Mutex
	podsAPI podsAPIState
	// listener is where the kubelet was last found.
	listener listener
	version  cachedVersion
}

// NewClient returns a Client, which must be closed after use. It connects lazily, so the sockets need not exist yet.
func NewClient(config Config) (*Client, error) {
	if err := config.KubeletAPI.validate(); err != nil {
		return nil, err
	}
	if config.Alertf == nil {
		config.Alertf = func(string, ...any) {}
	}
	pods, err := dial("unix://" + config.PodsAPI)
	if err != nil {
		return nil, fmt.Errorf("kubelet Pods API: %w", err)
	}
	cri, err := dial(NormalizeEndpoint(config.CRI))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("container runtime: %w", err), pods.Close())
	}
	return &Client{PollTimeout: DefaultPollTimeout, config: config, pods: pods, cri: cri}, nil
}

// Close closes the connections.
func (c *Client) Close() error { return errors.Join(c.pods.Close(), c.cri.Close()) }

// RuntimeConn returns the connection to the container runtime. It is valid until Close is called.
func (c *Client) RuntimeConn() *grpc.ClientConn { return c.cri }

// UnavailableError indicates that the Pods cannot be observed, for example because the kubelet or the container runtime
// is unreachable. It implies nothing about their health.
type UnavailableError struct{ Err error }

func (e *UnavailableError) Error() string { return e.Err.Error() }

func (e *UnavailableError) Unwrap() error { return e.Err }
