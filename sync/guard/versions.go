package guard

import (
	"maps"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/keyring"
	"github.com/perch-gitops/perch/render"
)

// Versions holds the effective minor versions, such as "1.36", of the components on a node that interact with other nodes.
type Versions struct {
	// APIServer is empty if the node has no API server, or if its version is unknown.
	APIServer string `json:"apiServer,omitempty"`
	// Binary is the minor version of the API server's image.
	Binary string `json:"binary,omitempty"`
	// MinCompatibility is the API server's --min-compatibility-version. It is empty if the flag is not set.
	MinCompatibility string `json:"minCompatibility,omitempty"`
	// RemoteClients holds, by component, the clients that can reach the API servers of other nodes.
	RemoteClients map[string]string `json:"remoteClients,omitempty"`
}

// NodeVersions holds the versions that an agent publishes for other nodes.
type NodeVersions struct {
	Running Versions `json:"running"`
	Desired Versions `json:"desired"`
	// Highest is the highest effective version of an API server that the node has confirmed.
	Highest string `json:"highest,omitempty"`
	// HighestMinCompatibility is the highest --min-compatibility-version that the node has confirmed.
	HighestMinCompatibility string `json:"highestMinCompatibility,omitempty"`
	// Keys describes the keys of the node's API server. It is nil if they are unknown.
	Keys *keyring.Summary `json:"keys,omitempty"`
	// Issuers lists the token issuers of the installed API server. It is empty if they are unknown.
	Issuers []string `json:"issuers,omitempty"`
	// EmptyStartURLs lists the client URLs of the node's etcd if its desired manifest lets it start an empty cluster.
	EmptyStartURLs []string `json:"emptyStartURLs,omitempty"`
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
			versions.Binary = formatOptionalMinor(found.Version())
			versions.MinCompatibility = formatOptionalMinor(found.MinCompatibilityVersion())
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

func formatOptionalMinor(v *version.Version) string {
	if v == nil {
		return ""
	}
	return formatMinor(v, 0)
}

// Equal reports whether two nodes have the same versions as far as the skew policy is concerned, which ignores Binary.
func (v Versions) Equal(other Versions) bool {
	return v.APIServer == other.APIServer && v.MinCompatibility == other.MinCompatibility && maps.Equal(v.RemoteClients, other.RemoteClients)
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

// isOlderMinor reports whether a and b are versions, and a is the older one.
func isOlderMinor(a, b string) bool {
	first, second := parseMinor(a), parseMinor(b)
	return first != nil && second != nil && first.LessThan(second)
}

// checkDowngradeLimit applies checkHighestVersion to the history of the node itself.
func checkDowngradeLimit(c Change) []Objection {
	before := DescribeVersions(c.establishedPods(), "", nil).APIServer
	if c.HighestVersion == "" || before == "" || c.IsDriftRepair {
		return nil
	}
	return checkHighestVersion(before, DescribeVersions(c.After, "", nil).APIServer, c.HighestVersion)
}
