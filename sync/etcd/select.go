package etcd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// ErrNoMember means that a node runs no etcd member. ErrExternal is the case in which it has an API server.
var (
	ErrNoMember = errors.New("this node runs no etcd member")
	ErrExternal = fmt.Errorf("%w: its API server uses an external etcd; run this command on an etcd host, or see docs/external-etcd.md", ErrNoMember)
)

// ErrSeveralMembers means that a node has several etcd Pods, and that nothing shows which is the main one.
var ErrSeveralMembers = errors.New("this node runs several etcd members, and perch does not guess which has the cluster's objects; name that Pod etcd")

// SelectMember returns the manifest of the member that holds the API server's objects, rather than, for example, its events.
func SelectMember(installed render.Manifests) (render.Manifest, error) {
	pods := installed.ListPods()
	_, server, hasServer := controlplane.FindAmong(pods, controlplane.APIServer)
	// A script or a configuration file may hide the member's ports.
	used, _, isKnown := controlplane.FindLocalEtcd(pods, server)
	members := slices.DeleteFunc(slices.Clone(installed), func(m render.Manifest) bool {
		member, isMember := controlplane.Find(m.Pod, controlplane.Etcd)
		return !isMember || controlplane.IsSecondEtcd(member, server) || (isKnown && m.Pod != used)
	})
	if hasSeveralPods(members) {
		members = slices.DeleteFunc(members, func(m render.Manifest) bool { return m.Name != controlplane.Etcd })
		if len(members) == 0 || hasSeveralPods(members) {
			return render.Manifest{}, ErrSeveralMembers
		}
	}
	switch {
	case len(members) > 0:
		return members[0], nil
	case hasServer:
		return render.Manifest{}, ErrExternal
	default:
		return render.Manifest{}, ErrNoMember
	}
}

// hasSeveralPods does not count a stray copy of a manifest, since the kubelet runs only one Pod for both files.
func hasSeveralPods(manifests render.Manifests) bool {
	return slices.ContainsFunc(manifests, func(m render.Manifest) bool { return m.String() != manifests[0].String() })
}

// ListSkipped describes each etcd of a node or of its API server that SelectMember passes over.
func ListSkipped(installed render.Manifests) (skipped []string) {
	selected, err := SelectMember(installed)
	if errors.Is(err, ErrSeveralMembers) {
		return nil
	}
	_, server, _ := controlplane.FindAmong(installed.ListPods(), controlplane.APIServer)
	for resource, endpoints := range server.EtcdOverrides() {
		if !slices.ContainsFunc(endpoints, func(endpoint string) bool { return slices.Contains(server.EtcdServers(), endpoint) }) {
			skipped = append(skipped, fmt.Sprintf("the etcd for %s at %s", strings.TrimPrefix(resource, "/"), strings.Join(endpoints, ",")))
		}
	}
	for _, m := range installed {
		if member, isMember := controlplane.Find(m.Pod, controlplane.Etcd); isMember && m.String() != selected.String() && !controlplane.IsSecondEtcd(member, server) {
			skipped = append(skipped, "the etcd in Pod "+m.String())
		}
	}
	slices.Sort(skipped)
	return skipped
}
