package guard

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/nodeselect"
)

// etcdMoves has the rules for an etcd that changes its version.
func etcdMoves(c Change) (objections []Objection) {
	for _, m := range moves(transitions(c.versionedParts(c.Before, etcd), c.versionedParts(c.After, etcd)), etcd) {
		objections = slices.Concat(objections, etcdVersion(m), etcdPatch(c, m), etcdFlags(m))
	}
	return objections
}

// etcdVersion keeps an etcd from starting on data that it is not made for: it may go up one minor release at a time
// (https://etcd.io/docs/v3.6/upgrades/upgrading-etcd/), and down one only after the cluster was told to
// (https://etcd.io/docs/v3.7/downgrades/). Patch releases share their data.
func etcdVersion(m move) []Objection {
	from, to, up, reason := m.from.version, m.to.version, m.minors(), ""
	switch {
	case from.Major() != to.Major():
		reason = "etcd's data does not go from one major version to another; set up a new etcd and restore a snapshot into it"
	case up < -1:
		reason = fmt.Sprintf("an older etcd does not start on data that a newer one has written; "+
			"go one down at a time, and first enable each downgrade on the cluster (etcdctl downgrade enable %s)", minorOf(from, -1))
	case up == -1:
		reason = fmt.Sprintf("an older etcd does not start on data that a newer one has written; "+
			"first enable the downgrade on the cluster (etcdctl downgrade enable %s), then override this", minorOf(to, 0))
	case up > 1:
		reason = "etcd goes up one minor version at a time; " + wayUp(from, to)
	default:
		return nil
	}
	// The Of text is a released identifier. Do not change it.
	return []Objection{{Guard: nodeselect.EtcdVersion, Of: m.String(), Reason: reason}}
}

// minorOf gives a version without its patch, some minors away: "3.6".
func minorOf(v *version.Version, away int) string {
	return fmt.Sprintf("%d.%d", v.Major(), int(v.Minor())+away)
}
