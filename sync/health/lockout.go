package health

import (
	"context"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
)

// This file checks that the kubelet can still use the API server. A ready API server may deny it, or serve an empty etcd.

const (
	// lockoutTimeout is how long a ready API server may deny the kubelet. Its authorizers fill their caches after it starts.
	lockoutTimeout = 10 * time.Second
	// lockoutInterval is the shortest time between two requests with the kubelet's credential.
	lockoutInterval = time.Second
	// viewTimeout limits the requests of one check.
	viewTimeout = 5 * time.Second
)

// lockoutTracker holds the result of the last request with the kubelet's credential.
type lockoutTracker struct {
	checkedAt time.Time
	problem   error
	// since is when the problem began.
	since time.Time
}

// ReadKubeletView returns what the kubelet's credential gets from the API server among the installed Pods. It returns nil
// if there is no such server, no usable credential or no Node.
func (n *Node) ReadKubeletView(ctx context.Context, installed render.Manifests) *kubeapi.KubeletView {
	n.config.Heartbeat()
	client, isUsable := n.newLocalKubeletClient(installed)
	if !isUsable {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	view, err := client.ReadKubeletView(ctx, n.config.NodeName)
	if err != nil {
		return nil
	}
	return &view
}

// NewKubeletClient returns a client with the running kubelet's current credential. An empty serverURL selects the kubelet's own server.
func (c *connection) NewKubeletClient(serverURL string) (kubeapi.Client, error) {
	return kubeapi.NewKubeletClient(c.kubeconfigPath(), c.config.RotatedCertificate, serverURL)
}

// newLocalKubeletClient returns a client that sends the kubelet's credential to this node's API server, even if the kubelet
// itself uses a load balancer.
func (c *connection) newLocalKubeletClient(manifests render.Manifests) (kubeapi.Client, bool) {
	url, _ := LocateAPIServer(manifests) // The health check reports an unknown address.
	if url == "" {
		return kubeapi.Client{}, false
	}
	client, err := c.NewKubeletClient(url)
	return client, err == nil
}

// checkLockout returns an error if the kubelet has lost its view through an API server that is ready. The error becomes
// permanent after lockoutTimeout.
func (n *Node) checkLockout(ctx context.Context, desired DesiredState, tracker *lockoutTracker) error {
	if time.Since(tracker.checkedAt) >= lockoutInterval {
		var problem error
		if client, isUsable := n.newLocalKubeletClient(desired.Running); isUsable {
			ctx, cancel := context.WithTimeout(ctx, viewTimeout)
			problem = client.CheckKubeletView(ctx, n.config.NodeName, *desired.KubeletView)
			cancel()
		}
		tracker.checkedAt = time.Now()
		if tracker.problem == nil {
			tracker.since = tracker.checkedAt
		}
		tracker.problem = problem
	}
	if tracker.problem != nil && tracker.checkedAt.Sub(tracker.since) >= lockoutTimeout {
		return &permanentError{tracker.problem}
	}
	return tracker.problem
}

// reportLockout returns nil unless the API server in the kubelet's kubeconfig definitely locks the kubelet out.
func (n *Node) reportLockout(ctx context.Context) *EndpointStatus {
	client, err := n.NewKubeletClient("")
	if err != nil {
		return nil
	}
	if err := client.CheckKubeletAccess(ctx, n.config.NodeName); err != nil {
		return new(newEndpointStatus(client.URL, err))
	}
	return nil
}
