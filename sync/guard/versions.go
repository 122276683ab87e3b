package guard

import (
	"maps"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// Versions holds the effective minor versions, such as "1.36", of the components on a node that interact with other nodes.
type Versions struct {
	// APIServer is empty if the node has no API server, or if its version is unknown.
	APIServer string `json:"apiServer,omitempty"`
	// RemoteClients holds, by component, the clients that can reach the API servers of other nodes.
	RemoteClients map[string]string `json:"remoteClients,omitempty"`
}

// NodeVersions holds the versions that an agent publishes for other nodes.
type NodeVersions struct {
	Running Versions `json:"running"`
	Desired Versions `json:"desired"`
	// Highest is the highest effective version of an API server that the node has confirmed.
	Highest string `json:"highest,omitempty"`
}

// DescribeVersions returns the versions in a set of manifests. clientServer returns the URL of the API server that a client
// uses, or an empty string if that is unknown. If it is nil, no client counts as remote.
func DescribeVersions(set render.Manifests, nodeName string, clientServer func(render.Manifest, controlplane.Component) string) Versions {
	var versions Versions
	var server *controlplane.Component
	for _, m := range set {
		if found, ok := controlplane.Find(m.Pod, apiServer); ok {
			server = &found
			versions.APIServer = formatEffectiveVersion(found)
		}
	}
	for _, m := range set {
		for _, client := range controlplane.Detect(m.Pod) {
			if clientServer == nil || !controlplane.IsAPIClient(client.Name) || client.Version() == nil {
				continue
			}
			if server != nil && !controlplane.IsRemoteServer(clientServer(m, client), *server, nodeName) {
				continue
			}
			if versions.RemoteClients == nil {
				versions.RemoteClients = map[string]string{}
			}
			versions.RemoteClients[client.Name] = formatEffectiveVersion(client)
		}
	}
	return versions
}

func formatEffectiveVersion(c controlplane.Component) string {
	if effective := c.EffectiveVersion(); effective != nil {
		return effective.String()
	}
	return ""
}

// Equal reports whether two nodes have the same versions.
func (v Versions) Equal(other Versions) bool {
	return v.APIServer == other.APIServer && maps.Equal(v.RemoteClients, other.RemoteClients)
}

// IsZero reports whether no version is known.
func (v Versions) IsZero() bool { return v.Equal(Versions{}) }

func (v Versions) of(component string) string {
	if component == apiServer {
		return v.APIServer
	}
	return v.RemoteClients[component]
}

// NewerMinor returns the newer of two minor versions. Text that is not a version counts as the oldest.
func NewerMinor(a, b string) string {
	first, second := parseMinor(a), parseMinor(b)
	if second != nil && (first == nil || first.LessThan(second)) {
		return b
	}
	return a
}

// checkDowngradeLimit applies checkHighestVersion to the history of the node itself.
func checkDowngradeLimit(c Change) []Objection {
	before := DescribeVersions(c.establishedPods(), "", nil).APIServer
	if c.HighestVersion == "" || before == "" || c.IsDriftRepair {
		return nil
	}
	return checkHighestVersion(before, DescribeVersions(c.After, "", nil).APIServer, c.HighestVersion)
}
