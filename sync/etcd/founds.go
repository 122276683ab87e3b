package etcd

import (
	"cmp"
	"errors"
	"os"
	"path"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// Founds reports whether a new etcd Pod would found its own cluster: it has no data here, and its flags name neither other members nor an existing
// cluster. That is right only on the first node, whose manifest kubeadm leaves so for good. In doubt it reports false.
func Founds(pod *corev1.Pod) bool {
	member, found := controlplane.Find(pod, controlplane.Etcd)
	if !found || member.Hidden != "" || member.Get("initial-cluster-state") == "existing" || len(member.List("initial-cluster")) > 1 {
		return false
	}
	for _, elsewhere := range []string{"config-file", "discovery", "discovery-srv", "discovery-token"} {
		if member.Get(elsewhere) != "" {
			return false
		}
	}
	log, err := controlplane.HostFile(pod, member.Container, cmp.Or(member.Get("wal-dir"), path.Join(member.Get("data-dir"), "member", "wal")))
	if err != nil {
		return false
	}
	_, err = os.Stat(log) // what etcd itself goes by: an earlier try may have left a folder without it
	return errors.Is(err, os.ErrNotExist)
}
