package health

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/version"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

var addressFault = faults.Fault{
	Summary: "the API server's address is unknown, so only its Pod's probes judge it",
	Fix:     "set health.apiServer in the agent configuration",
}

// checkAPIServer returns an error if the API server is not ready. It checks the API server among the desired Pods, or
// the configured one if the desired state is complete or the Pod's address cannot be determined.
func (n *Node) checkAPIServer(ctx context.Context, desired DesiredState) error {
	url, locateErr := LocateAPIServer(desired.Running)
	if n.config.APIServer != "" && (desired.IsComplete || locateErr != nil) {
		url, locateErr = n.config.APIServer, nil
	}
	if url != "" || locateErr != nil || desired.IsComplete {
		n.config.Faults.Record(addressFault, locateErr)
	}
	if locateErr != nil {
		n.alert("cannot determine the API server's address, so its readiness is based only on the Pod's probes: %v; set health.apiServer in the agent configuration", locateErr)
	}
	return checkAPIServerReady(ctx, url)
}

// isAPIServerServing reports whether the API server of one of the manifests, rather than its predecessor, is ready. Its
// own /readyz decides, because an API server with a mistyped probe serves like any other. The Pod's condition counts only
// if that endpoint is unknown or needs credentials.
func (n *Node) isAPIServerServing(ctx context.Context, manifests render.Manifests, healthy []runningPod, sandboxes []*criv1.PodSandbox) bool {
	i := slices.IndexFunc(manifests, func(m render.Manifest) bool { return controlplane.HasComponent(m.Pod, controlplane.APIServer) })
	if i < 0 {
		return false
	}
	server := manifests[i]
	own := n.filterSandboxes(server, sandboxes)
	if len(own) != 1 || !isSandboxOf(own[0], server) {
		return false
	}
	isPodReady := slices.ContainsFunc(healthy, func(pod runningPod) bool { return pod.manifest.File == server.File })
	url, err := LocateAPIServer(render.Manifests{server})
	if err != nil {
		return isPodReady
	}
	status, _, err := kubelet.GetLocal(ctx, url+"/readyz")
	needsCredentials := status == http.StatusUnauthorized || status == http.StatusForbidden
	return err == nil && (status == http.StatusOK || (needsCredentials && isPodReady))
}

// apiServerURL returns the URL of the API server that this node depends on, or an empty string if it is unknown.
func (c *connection) apiServerURL(manifests render.Manifests) string {
	url, _ := LocateAPIServer(manifests)
	return cmp.Or(c.config.APIServer, url)
}

// checkAPIServerReady returns an error if an API server is not ready. An empty URL counts as ready.
//
// Status 401 and 403 also count as ready: the server is serving, and with anonymous requests disabled, no more
// information is available without credentials. The Pod's Ready condition is checked separately beforehand.
func checkAPIServerReady(ctx context.Context, url string) error {
	if url == "" {
		return nil
	}
	status, body, err := kubelet.GetLocal(ctx, url+"/readyz")
	if err != nil {
		return fmt.Errorf("the API server is unreachable: %w", err)
	}
	switch status {
	case http.StatusOK, http.StatusUnauthorized, http.StatusForbidden:
		return nil
	default:
		// If an authorization webhook fails, the body quotes its URL, which may come from a Secret.
		return fmt.Errorf("the API server is not ready: %s/readyz returned %d %s", url, status, sanitize.ReduceURLs(string(bytes.TrimSpace(body))))
	}
}

// APIServerVersion returns the version of the API server in a Pod, such as "v1.37.2". It does not use Config.APIServer,
// which may be a load balancer. Anonymous clients may read /version by default (ClusterRole system:public-info-viewer).
func (n *Node) APIServerVersion(ctx context.Context, manifest render.Manifest) (string, error) {
	url, err := LocateAPIServer(render.Manifests{manifest})
	if err != nil || url == "" {
		return "", err
	}
	status, body, err := kubelet.GetLocal(ctx, url+"/version")
	if err != nil {
		return "", fmt.Errorf("get the API server version: %w", err)
	}
	if status != http.StatusOK {
		return "", fmt.Errorf("get the API server version: %s/version returned status %d", url, status)
	}
	var info version.Info
	if err := json.Unmarshal(body, &info); err != nil {
		return "", fmt.Errorf("decode the response from %s/version: %w", url, err)
	}
	return info.GitVersion, nil
}

// LocateAPIServer returns the local URL of the API server among the given Pods, or an empty string if there is none. It
// returns an error if the URL cannot be derived from the manifest.
func LocateAPIServer(manifests render.Manifests) (string, error) {
	return LocateAPIServerAmong(manifests.ListPods())
}

// LocateAPIServerAmong is like LocateAPIServer, but takes Pods.
func LocateAPIServerAmong(pods []*corev1.Pod) (string, error) {
	for _, pod := range pods {
		server, found := controlplane.Find(pod, controlplane.APIServer)
		if !found {
			continue
		}
		name := cmp.Or(pod.Namespace, corev1.NamespaceDefault) + "/" + pod.Name
		host := server.Get("bind-address")
		port := server.Get("secure-port")
		switch {
		case port == "" && server.IncompleteReason != "":
			return "", fmt.Errorf("container %q of Pod %s: %s", server.Container.Name, name, server.IncompleteReason)
		case port == "":
			// This is the default of kube-apiserver.
			port = "6443"
		case !controlplane.IsResolved(port):
			return "", fmt.Errorf("container %q of Pod %s has --secure-port=%s, which cannot be resolved from the manifest", server.Container.Name, name, port)
		}
		if host != controlplane.NodeIP && !controlplane.IsResolved(host) {
			return "", fmt.Errorf("container %q of Pod %s has --bind-address=%s, which cannot be resolved from the manifest", server.Container.Name, name, host)
		}
		host = controlplane.ResolveHost(host, port)
		if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
			host = "127.0.0.1"
		}
		return "https://" + net.JoinHostPort(host, port), nil
	}
	return "", nil
}
