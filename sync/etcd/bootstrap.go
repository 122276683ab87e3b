package etcd

import (
	"cmp"
	"errors"
	"os"
	"path"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// WouldBootstrapCluster reports whether a new etcd Pod would bootstrap a new cluster: it has no data on this node, and
// its flags refer to neither other members nor an existing cluster. That is correct only on the first node, whose
// manifest kubeadm never updates in this respect. If in doubt, it returns false.
func WouldBootstrapCluster(pod *corev1.Pod) bool {
	member, found := controlplane.Find(pod, controlplane.Etcd)
	if !found || member.IncompleteReason != "" {
		return false
	}
	if member.Get("initial-cluster-state") == "existing" || len(member.List("initial-cluster")) > 1 {
		return false
	}
	for _, flag := range []string{"config-file", "discovery", "discovery-srv", "discovery-token"} {
		if member.Get(flag) != "" {
			return false
		}
	}
	walDir, err := controlplane.HostFile(pod, member.Container, cmp.Or(member.Get("wal-dir"), path.Join(member.Get("data-dir"), "member", "wal")))
	if err != nil {
		return false
	}
	// Like etcd, check for the WAL directory. An earlier attempt may have left a data directory without one.
	_, err = os.Stat(walDir)
	return errors.Is(err, os.ErrNotExist)
}
