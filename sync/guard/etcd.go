package guard

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"
)

// checkEtcdVersionChanges runs all checks that apply when the version of etcd changes.
func checkEtcdVersionChanges(c Change) (objections []Objection) {
	for _, m := range findVersionChanges(planTransitions(c.findVersionedInstances(c.Before, etcd), c.findVersionedInstances(c.After, etcd)), etcd) {
		objections = slices.Concat(objections, checkEtcdVersion(m), checkEtcdPatch(c, m), checkEtcdFlags(m))
	}
	return objections
}

// checkEtcdVersion prevents etcd from starting on incompatible data. Upgrades must not skip a minor version
// (https://etcd.io/docs/v3.6/upgrades/upgrading-etcd/), and a downgrade by one minor version must first be enabled on
// the cluster (https://etcd.io/docs/v3.7/downgrades/). Patch releases share a data format.
func checkEtcdVersion(m versionChange) []Objection {
	from, to := m.from.version, m.to.version
	delta := m.minorDelta()
	var reason string
	switch {
	case from.Major() != to.Major():
		reason = "etcd data is not compatible across major versions; set up a new etcd cluster and restore a snapshot into it"
	case delta < -1:
		reason = fmt.Sprintf("etcd cannot start on data written by a newer version; "+
			"downgrade one minor version at a time, starting with %s", formatMinor(from, -1))
	case delta == -1:
		// The cluster keeps its version until the last member is upgraded, and until then it rejects that version as the
		// target of a downgrade (DowngradeValidate in server/etcdserver/version). The manifests do not show the other members.
		reason = fmt.Sprintf("etcd cannot start on data written by a newer version; "+
			"if a member still runs %[1]s (see `perch etcd status`), the data has not been converted, so only override this guard; "+
			"if none does, first enable the downgrade on the cluster (etcdctl downgrade enable %[1]s)", formatMinor(to, 0))
	case delta > 1:
		reason = "etcd must be upgraded one minor version at a time; " + describeUpgradePath(from, to)
	default:
		return nil
	}
	return []Objection{EtcdVersion.Object(reason, m.from, m.formatTarget())}
}

// formatMinor formats the major and minor version, such as "3.6", after adding offset to the minor version.
func formatMinor(v *version.Version, offset int) string {
	return fmt.Sprintf("%d.%d", v.Major(), int(v.Minor())+offset)
}
