package etcd

import (
	"cmp"
	"os"
	"path"
	"path/filepath"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// MayBootstrapCluster reports whether starting a Pod could create an etcd cluster, alone or together with other members.
// Unlike WouldBootstrapCluster, it returns true if in doubt. Only existing data and --initial-cluster-state=existing rule
// out a bootstrap (server/etcdserver/bootstrap.go, bootstrapCluster).
func MayBootstrapCluster(pod *corev1.Pod) bool {
	member, found := controlplane.Find(pod, controlplane.Etcd)
	if !found {
		return false
	}
	// With --config-file, etcd ignores all other flags (server/etcdmain/config.go, parse).
	if member.IncompleteReason != "" || member.Get("config-file") != "" {
		return !slices.ContainsFunc(pod.Spec.Volumes, containsWAL)
	}
	if member.RequiresExistingCluster() {
		return false
	}
	walDir := cmp.Or(member.Get("wal-dir"), path.Join(member.Get("data-dir"), "member", "wal"))
	hostDir, err := controlplane.HostFile(pod, member.Container, walDir)
	if err != nil {
		return !slices.ContainsFunc(pod.Spec.Volumes, containsWAL)
	}
	return !isWALDir(hostDir)
}

func containsWAL(volume corev1.Volume) bool { return findDataDir(volume) != "" }

// findDataDir returns the etcd data directory that is a volume or one of its immediate subdirectories, or "".
func findDataDir(volume corev1.Volume) string {
	if volume.HostPath == nil {
		return ""
	}
	root := volume.HostPath.Path
	if isWALDir(filepath.Join(root, "member", "wal")) {
		return root
	}
	entries, _ := os.ReadDir(root) // An unreadable directory is no evidence of data.
	for _, entry := range entries {
		if dir := filepath.Join(root, entry.Name()); isWALDir(filepath.Join(dir, "member", "wal")) {
			return dir
		}
	}
	return ""
}

// isWALDir reports whether dir contains a write-ahead log. It mirrors Exist in etcd's server/storage/wal.
func isWALDir(dir string) bool {
	entries, _ := os.ReadDir(dir) // An unreadable directory is no evidence of data.
	return slices.ContainsFunc(entries, isWALSegment)
}
