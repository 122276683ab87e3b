package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// This file reaches the etcd of a control-plane node that has no member. It uses the API server's endpoints and certificate, so it
// does not matter how that etcd is run.

// MountedFiles reads a file as a container sees it. It is implemented by volumes.Dir.
type MountedFiles interface {
	ReadMountedFile(m render.Manifest, container corev1.Container, file string) ([]byte, error)
}

// IsExternal reports whether a node has an API server, but no etcd member.
func IsExternal(installed render.Manifests) bool {
	_, err := SelectMember(installed)
	return errors.Is(err, ErrExternal)
}

// NodeStatus is like Status for the etcd that a node runs, or else for that of its API server, in which no member is local. It
// returns ErrNoMember if the node has neither.
func (e *Client) NodeStatus(ctx context.Context, installed render.Manifests, files MountedFiles) (ClusterStatus, error) {
	if member, err := SelectMember(installed); err == nil {
		return e.Status(ctx, member.Pod)
	} else if errors.Is(err, ErrSeveralMembers) {
		return ClusterStatus{}, err
	}
	if storage, isExternal := findExternalStorage(installed, files); isExternal {
		return e.externalStatus(ctx, storage)
	}
	return ClusterStatus{}, ErrNoMember
}

// findExternalStorage returns the main etcd of a node's API server, unless the node has a member.
func findExternalStorage(installed render.Manifests, files MountedFiles) (Storage, bool) {
	if !IsExternal(installed) {
		return Storage{}, false
	}
	for _, m := range installed {
		if server, isServer := controlplane.Find(m.Pod, controlplane.APIServer); isServer {
			readFile := func(file string) ([]byte, error) { return files.ReadMountedFile(m, server.Container, file) }
			return ListStorage(nil, server, readFile)[0], true
		}
	}
	return Storage{}, false
}

// externalStatus returns the status through one of the endpoints, preferably one that has a quorum.
func (e *Client) externalStatus(ctx context.Context, s Storage) (ClusterStatus, error) {
	sources, locateErr := e.locateEndpoints(s)
	if len(sources) == 0 {
		return ClusterStatus{}, locateErr
	}
	c, err := e.inspectThroughAny(ctx, sources)
	if err != nil {
		return ClusterStatus{}, fmt.Errorf("no member in the API server's --etcd-servers responds: %w", errors.Join(err, locateErr))
	}
	status := c.describeStatus()
	for i := range status.Members {
		status.Members[i].IsLocal = false
	}
	return status, nil
}

// Source returns the member through which the cluster was queried. That is the local one, if there is one.
func (s ClusterStatus) Source() MemberStatus {
	return s.Members[slices.IndexFunc(s.Members, func(m MemberStatus) bool { return m.id == s.sourceID })]
}

// SaveTemporarySnapshot is like Client.SaveTemporarySnapshot for the Source.
func (s ClusterStatus) SaveTemporarySnapshot(ctx context.Context, path string) (SnapshotFile, error) {
	return s.source.saveSnapshot(ctx, path, saveOptions{progress: func(string) {}})
}

// ReachesOthers reports whether a member other than the Source has responded at the address that it advertises.
func (s ClusterStatus) ReachesOthers() bool {
	return slices.ContainsFunc(s.Members, func(m MemberStatus) bool { return m.endpoint != "" })
}
