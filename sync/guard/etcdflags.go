package guard

import (
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
)

// etcdFlags objects to an etcd that goes to 3.7 with flags that 3.7 does not have any more: it would not start
// (https://etcd.io/docs/v3.7/upgrades/upgrade_3_7/#flags-removed). Manifests that kubeadm wrote for etcd 3.5 and 3.6 have two of them
// (kubernetes/kubeadm#3240).
func etcdFlags(m move) []Objection {
	var gone []string // in the same order on each node
	for _, name := range m.to.flags {
		if strings.HasPrefix(name, "experimental-") {
			gone = append(gone, "--"+name)
		}
	}
	if len(gone) == 0 || m.minors() != 1 || minorOf(m.to.version, 0) != "3.7" {
		return nil
	}
	// The Of text is a released identifier. Do not change it.
	return []Objection{{Guard: nodeselect.VersionSkew, Of: m.String() + " with " + strings.Join(gone, ", "),
		Reason: "etcd 3.7 does not start with flags that begin with --experimental-; in the same commit write --feature-gates=InitialCorruptCheck=true for " +
			"--experimental-initial-corrupt-check=true, --watch-progress-notify-interval for --experimental-watch-progress-notify-interval, " +
			"and others as https://etcd.io/docs/v3.7/upgrades/upgrade_3_6/ lists them"}}
}
