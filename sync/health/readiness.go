package health

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"strings"

	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
)

// Readiness is what the /readyz of a running API server has shown. The zero value means that nothing is known.
type Readiness struct {
	// Sandbox is the ID of the sandbox in which the server runs.
	Sandbox string
	// FailedChecks names the checks that fail.
	FailedChecks []string
	// Err is the reason why the server has listed no checks, or nil.
	Err error
}

// IsUnready reports whether the server is known to run without being ready.
func (r Readiness) IsUnready() bool { return len(r.FailedChecks) > 0 || r.Err != nil }

// Fails reports whether the name of a failing check has the given prefix.
func (r Readiness) Fails(prefix string) bool {
	return slices.ContainsFunc(r.FailedChecks, func(name string) bool { return strings.HasPrefix(name, prefix) })
}

// ReadReadiness asks the API server of an installed manifest why it is not ready. It never reports on a predecessor.
func (p *ClusterProber) ReadReadiness(ctx context.Context, server render.Manifest) Readiness {
	p.config.Heartbeat()
	url, _ := LocateAPIServer(render.Manifests{server}) // The health check reports an unknown address.
	sandbox := p.findRunningSandbox(ctx, server)
	if url == "" || sandbox == "" {
		return Readiness{}
	}
	// The anonymous request comes first, because it does not depend on the kubelet's credential or CA.
	anonymous := kubeapi.Client{URL: url, TLS: &tls.Config{InsecureSkipVerify: true}} //nolint:gosec // It is local, and has no credential.
	failed, err := anonymous.ListFailedChecks(ctx)
	if kubeapi.IsDenied(err) {
		client, isUsable := p.newLocalKubeletClient(render.Manifests{server})
		if !isUsable {
			return Readiness{}
		}
		if failed, err = client.ListFailedChecks(ctx); err != nil {
			return Readiness{}
		}
	}
	if ctx.Err() != nil {
		return Readiness{}
	}
	return Readiness{Sandbox: sandbox, FailedChecks: failed, Err: err}
}

// findRunningSandbox returns the ID of a manifest's sandbox if a container runs in it, and otherwise an empty string.
func (c *connection) findRunningSandbox(ctx context.Context, manifest render.Manifest) string {
	sandboxes, _ := c.client.ListReadySandboxes(ctx) // The health check reports an unreachable runtime.
	own := c.filterSandboxes(manifest, sandboxes)
	if len(own) != 1 || !isSandboxOf(own[0], manifest) {
		return ""
	}
	running := &criv1.ContainerStateValue{State: criv1.ContainerState_CONTAINER_RUNNING}
	containers, _ := c.client.LatestContainers(ctx, &criv1.ContainerFilter{PodSandboxId: own[0].Id, State: running})
	if len(containers) == 0 {
		return ""
	}
	return own[0].Id
}

// MayHaveReadyPeer reports whether another API server is ready, or answers without telling. The node's own server must be
// unready, because the endpoint may lead to it.
func (p *ClusterProber) MayHaveReadyPeer(ctx context.Context, installed render.Manifests) bool {
	servers := p.listPeers(installed)
	if endpoint, err := p.FindEndpoint(ctx, installed); !errors.Is(err, ErrNoEndpoint) && !endpoint.IsLocalAPIServer {
		servers = append(servers, endpoint.URL)
	}
	return slices.ContainsFunc(servers, func(server string) bool {
		p.config.Heartbeat()
		client, err := p.NewKubeletClient(server)
		if err != nil {
			return true
		}
		client.TLS.ServerName = "" // The kubeconfig may name this node, which the certificate of another server does not.
		err = client.Get(ctx, "/readyz", nil)
		return err == nil || kubeapi.IsDenied(err) || kubeapi.IsUntrusted(err)
	})
}
