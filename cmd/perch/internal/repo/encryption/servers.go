package encryption

import (
	"fmt"
	"maps"
	"slices"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/standin"
)

// apiServer is an API server in a rendered manifest.
type apiServer struct {
	controlplane.Component
	// recipient is a key of upgrade.Fleet.Sets.
	recipient string
	manifest  render.Manifest
}

func (s apiServer) String() string { return fmt.Sprintf("Pod %s of %s", s.manifest, s.recipient) }

// configSource is the encrypted file that API servers get as their configuration.
type configSource struct {
	// name is relative to the directory of the cluster, and path is the value of the flag.
	name, path string
	text       []byte
}

// findConfiguration returns the API servers of a cluster, and the file that all of them use. That is nil if none has one.
func findConfiguration(fleet upgrade.Fleet) (servers []apiServer, source *configSource, err error) {
	if servers = listAPIServers(fleet); len(servers) == 0 {
		return nil, nil, refuse("the repository has no static Pod with an API server; pass the directory of the cluster as DIR")
	}
	for i, server := range servers {
		own, err := server.findSource()
		if err != nil {
			return nil, nil, err
		}
		if i > 0 && ((own == nil) != (source == nil) || (own != nil && own.name != source.name)) {
			return nil, nil, refuse("%s and %s do not have the same encryption configuration; give all API servers one file first", servers[0], server)
		}
		source = own
	}
	return servers, source, nil
}

func listAPIServers(fleet upgrade.Fleet) (servers []apiServer) {
	for _, recipient := range slices.Sorted(maps.Keys(fleet.Sets)) {
		for _, m := range fleet.Sets[recipient] {
			if component, isServer := controlplane.Find(m.Pod, controlplane.APIServer); isServer && !standin.IsStandIn(m.Pod) {
				servers = append(servers, apiServer{Component: component, recipient: recipient, manifest: m})
			}
		}
	}
	return servers
}

// findSource returns the file of the API server's configuration, or nil if it has none.
func (s apiServer) findSource() (*configSource, error) {
	const moveAdvice = "encrypt it with sops as a YAML file, list that under secretGenerator, and mount the Secret, without changing a key"
	if s.IncompleteReason != "" {
		return nil, refuse("the flags of %s are not known, because %s; write them in the manifest", s, s.IncompleteReason)
	}
	path := s.Get(controlplane.EncryptionConfigFlag)
	if path == "" {
		return nil, nil
	}
	hostFile, err := controlplane.HostFile(s.manifest.Pod, s.Container, path)
	if err != nil {
		return nil, refuse("%s: --%s: %v; correct the flag or the mount", s, controlplane.EncryptionConfigFlag, err)
	}
	switch file := configmap.FindFile(s.manifest.Volumes, hostFile); {
	case file == nil:
		return nil, refuse("%s reads its encryption configuration from %s on the host, which perch cannot see; %s", s, hostFile, moveAdvice)
	case file.Encrypted == nil:
		return nil, refuse("%s reads %s from a file that is not encrypted; %s", s, path, moveAdvice)
	case file.Encrypted.SecretKey != nil || !isStructured(file.Encrypted.Name):
		return nil, refuse("%s holds the encryption configuration as a single value, which sops cannot edit; %s", file.Encrypted.Name, moveAdvice)
	default:
		return &configSource{name: file.Encrypted.Name, path: path, text: file.Encrypted.Text}, nil
	}
}
