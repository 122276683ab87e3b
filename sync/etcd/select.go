package etcd

import (
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// ErrNoMember means that a node runs no etcd member. ErrExternal is the case in which it has an API server.
var (
	ErrNoMember = errors.New("this node runs no etcd member")
	ErrExternal = fmt.Errorf("%w: its API server uses an external etcd; run this command on an etcd host, or see docs/external-etcd.md", ErrNoMember)
)

// SelectMember returns the manifest of the member that holds the API server's objects, rather than, for example, its events.
func SelectMember(installed render.Manifests) (render.Manifest, error) {
	pods := installed.ListPods()
	_, server, hasServer := controlplane.FindAmong(pods, controlplane.APIServer)
	pod, _, isFound := controlplane.FindLocalEtcd(pods, server)
	if !isFound { // A script or a configuration file may hide the member's ports.
		pod, _, _ = controlplane.FindAmong(pods, controlplane.Etcd)
	}
	for _, manifest := range installed {
		if manifest.Pod == pod {
			return manifest, nil
		}
	}
	if hasServer {
		return render.Manifest{}, ErrExternal
	}
	return render.Manifest{}, ErrNoMember
}
