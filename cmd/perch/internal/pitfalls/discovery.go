package pitfalls

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

const (
	// kubeadm's token discovery requests clusterInfoPath without credentials (cmd/kubeadm/app/discovery/token).
	clusterInfoPath  = "/api/v1/namespaces/kube-public/configmaps/cluster-info"
	discoveryWarning = "--%s denies anonymous requests for " + clusterInfoPath + ", so `kubeadm join --token` fails, also on workers; " +
		"allow that path, or join with --discovery-file, as docs/nodes.md describes"
)

// NeedsDiscoveryFile reports whether kubeadm's token discovery may fail at an API server among the manifests. That includes
// one whose configuration cannot be read, because a discovery file works in either case.
func NeedsDiscoveryFile(set render.Manifests, read guard.FileReader) bool {
	return slices.ContainsFunc(set, func(m render.Manifest) bool {
		flag, err := findDiscoveryLimit(m, read)
		return flag != "" || err != nil
	})
}

func checkDiscovery(s subject) []string {
	if flag, _ := findDiscoveryLimit(s.Manifest, s.read); flag != "" {
		return []string{fmt.Sprintf(discoveryWarning, flag)}
	}
	return nil
}

// findDiscoveryLimit returns the flag that breaks kubeadm's token discovery, or an empty string. The file's anonymous
// section excludes --anonymous-auth (k8s.io/kubernetes/pkg/kubeapiserver/options/authentication.go), and its paths must match
// exactly (k8s.io/apiserver/pkg/authentication/request/anonymous).
func findDiscoveryLimit(m render.Manifest, read guard.FileReader) (flag string, _ error) {
	server, _ := controlplane.Find(m.Pod, controlplane.APIServer)
	if acceptsTokens, _ := strconv.ParseBool(server.Get("enable-bootstrap-token-auth")); !acceptsTokens {
		return "", nil // The nodes of this cluster join in another way.
	}
	if isAllowed, err := strconv.ParseBool(server.Get("anonymous-auth")); err == nil && !isAllowed {
		return "anonymous-auth", nil
	}
	file := server.Get("authentication-config")
	if file == "" {
		return "", nil
	}
	type condition struct{ Path string }
	var config struct {
		Anonymous *struct {
			Enabled    bool
			Conditions []condition
		}
	}
	if err := read.Decode(m, server.Container, file, &config); err != nil || config.Anonymous == nil {
		return "", err
	}
	coversPath := len(config.Anonymous.Conditions) == 0 || slices.Contains(config.Anonymous.Conditions, condition{clusterInfoPath})
	if config.Anonymous.Enabled && coversPath {
		return "", nil
	}
	return "authentication-config", nil
}
