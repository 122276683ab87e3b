package etcd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// WouldBootstrapCluster reports whether a new etcd Pod would bootstrap a new cluster: it has no data on this node, and
// its flags refer to neither other members nor an existing cluster. That is correct only on the first node, whose
// manifest kubeadm never updates in this respect. If in doubt, it returns false.
func WouldBootstrapCluster(pod *corev1.Pod) bool {
	member, lacksData := findMemberWithoutData(pod)
	return lacksData && member.HasNoPeers() && !member.RequiresExistingCluster()
}

// MustJoinCluster reports whether an etcd Pod has no data on this node, and refuses to create a cluster. If in doubt, as
// when an init container may provide the data, it returns false.
func MustJoinCluster(pod *corev1.Pod) bool {
	member, lacksData := findMemberWithoutData(pod)
	return lacksData && member.RequiresExistingCluster() && len(pod.Spec.InitContainers) == 0
}

// HasNoClusterToJoin reports whether an etcd Pod is certain to exit, because it must join a cluster and lists no other
// member.
func HasNoClusterToJoin(pod *corev1.Pod) bool {
	member, _ := controlplane.Find(pod, controlplane.Etcd)
	return MustJoinCluster(pod) && member.HasNoPeers()
}

// AdviseOnLostData explains the failure of a member for which MustJoinCluster is true. It has forgotten its votes, so it can
// return only as a new member (https://etcd.io/docs/v3.6/op-guide/runtime-configuration/#replace-a-failed-machine).
func AdviseOnLostData(m render.Manifest) string {
	data := LocateData(m)
	if !controlplane.IsResolved(data.Name) {
		data.Name = "NAME"
	}
	return fmt.Sprintf("etcd has no data in %s, so mount its disk if that is missing; otherwise, run `perch etcd remove-member %s` "+
		"on the node of a working member, and follow its output; if no member works, see docs/disaster.md", data, data.Name)
}

// findMemberWithoutData returns the member of a Pod, and whether it is known to have no data on this node.
func findMemberWithoutData(pod *corev1.Pod) (controlplane.Component, bool) {
	member, found := controlplane.Find(pod, controlplane.Etcd)
	if !found || member.IncompleteReason != "" || member.Get("config-file") != "" {
		return member, false
	}
	walDir, err := controlplane.HostFile(pod, member.Container, cmp.Or(member.Get("wal-dir"), path.Join(member.Get("data-dir"), "member", "wal")))
	if err != nil {
		return member, false
	}
	// Like etcd, check for the WAL directory. An earlier attempt may have left a data directory without one.
	_, err = os.Stat(walDir)
	return member, errors.Is(err, os.ErrNotExist)
}
