package health

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"

	"k8s.io/apimachinery/pkg/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

// apiServer returns nil if the API server is ready: the one among the wanted Pods, or the configured one once the whole set is checked.
func (n *Node) apiServer(ctx context.Context, want Want) error {
	url, hidden := locate(want.Running)
	if n.config.APIServer != "" && (want.Whole || hidden != nil) {
		url, hidden = n.config.APIServer, nil
	}
	if hidden != nil {
		n.alert("the API server is not asked whether it is ready, and its Pod's own probes decide, since it is not known where it listens: %v; set health.apiServer in the agent's configuration", hidden)
	}
	return apiServerReady(ctx, url)
}

// apiServerURL is the URL of the API server that this node depends on, or empty if none is known.
func (n *Node) apiServerURL(set render.Manifests) string {
	url, _ := locate(set)
	return cmp.Or(n.config.APIServer, url)
}

// apiServerReady asks an API server whether it is ready. An empty URL counts as ready.
//
// 401 and 403 count as ready: the server serves, and where anonymous requests are off nothing more can be learnt without
// a credential. The Pod's own Ready condition has been checked before this.
func apiServerReady(ctx context.Context, url string) error {
	if url == "" {
		return nil
	}
	status, body, err := kubelet.GetLocal(ctx, url+"/readyz")
	if err != nil {
		return fmt.Errorf("the API server does not answer: %w", err)
	}
	switch status {
	case http.StatusOK, http.StatusUnauthorized, http.StatusForbidden:
		return nil
	default:
		return fmt.Errorf("the API server is not ready: %s/readyz says %d %s", url, status, bytes.TrimSpace(body))
	}
}

// APIServerVersion asks the API server of a Pod for its version, such as "v1.37.2". Config.APIServer is not asked, since it may be a load balancer.
// Anonymous clients may read /version by default (the ClusterRole system:public-info-viewer).
func (n *Node) APIServerVersion(ctx context.Context, manifest render.Manifest) (string, error) {
	url, err := locate(render.Manifests{manifest})
	if err != nil || url == "" {
		return "", err
	}
	status, body, err := kubelet.GetLocal(ctx, url+"/version")
	if err != nil {
		return "", fmt.Errorf("ask the API server for its version: %w", err)
	}
	if status != http.StatusOK {
		return "", fmt.Errorf("ask the API server for its version: %s/version returned status %d", url, status)
	}
	var info version.Info
	if err := json.Unmarshal(body, &info); err != nil {
		return "", fmt.Errorf("decode the response from %s/version: %w", url, err)
	}
	return info.GitVersion, nil
}

// locate says where the API server among the Pods listens on this machine; empty if there is none, or if that is hidden.
func locate(set render.Manifests) (url string, hidden error) {
	for _, manifest := range set {
		server, runs := controlplane.Find(manifest.Pod, controlplane.APIServer)
		if !runs {
			continue
		}
		host, port := server.Get("bind-address"), server.Get("secure-port")
		switch {
		case port == "" && server.Hidden != "":
			return "", fmt.Errorf("container %q of Pod %s: %s", server.Container.Name, manifest, server.Hidden)
		case port == "":
			port = "6443" // kube-apiserver's default
		case !controlplane.IsKnown(port):
			return "", fmt.Errorf("container %q of Pod %s has --secure-port=%s, which is only known on the node", server.Container.Name, manifest, port)
		}
		if host != controlplane.NodeIP && !controlplane.IsKnown(host) {
			return "", fmt.Errorf("container %q of Pod %s has --bind-address=%s, which is only known on the node", server.Container.Name, manifest, host)
		}
		host = controlplane.Resolve(host, port)
		if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
			host = "127.0.0.1"
		}
		return "https://" + net.JoinHostPort(host, port), nil
	}
	return "", nil
}
