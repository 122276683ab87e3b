package guard

import (
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
)

// checkEtcdFlags objects to an upgrade to etcd 3.7 that keeps flags removed in that release, because etcd would fail to
// start (https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/#flags-removed). The manifests that kubeadm generated for etcd
// 3.5 and 3.6 contain two such flags (kubernetes/kubeadm#3240).
func checkEtcdFlags(m versionChange) []Objection {
	// The flags are sorted, so the list is the same on every node.
	var removed []string
	for _, name := range m.to.flags {
		if strings.HasPrefix(name, "experimental-") {
			removed = append(removed, "--"+name)
		}
	}
	isUpgradeTo37 := m.minorDelta() == 1 && formatMinor(m.to.version, 0) == "3.7"
	if len(removed) == 0 || !isUpgradeTo37 {
		return nil
	}
	// The Of text is a released identifier. Do not change it.
	return []Objection{{Guard: nodeselect.VersionSkew, Of: m.String() + " with " + strings.Join(removed, ", "), BorrowsGuard: true, PreventsStart: true,
		Reason: "etcd 3.7 does not support --experimental-* flags; in the same commit, replace " +
			"--experimental-initial-corrupt-check=true with --feature-gates=InitialCorruptCheck=true and " +
			"--experimental-watch-progress-notify-interval with --watch-progress-notify-interval; for other flags, see " +
			"https://etcd.io/docs/v3.7/upgrades/upgrade_3_6/"}}
}
