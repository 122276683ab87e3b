package rollout

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// checkEtcdDowngrade keeps a running member while its data is too new for the older etcd that would replace it. That etcd
// would exit at startup (Validate in server/storage/schema, and MustDetectDowngrade in server/etcdserver/version), so no
// override, and no kind of change, is exempt.
//
// The storage version follows the cluster version (UpdateStorageVersionIfNeeded in server/etcdserver/version). It is
// therefore the older one once a downgrade has been enabled, and also for as long as an upgrade is only half done.
func (pf *preflight) checkEtcdDowngrade(ctx context.Context, p *plan) error {
	resulting := p.resultingManifests()
	for _, next := range p.writtenManifests() {
		old := manifestset.FindEtcdCounterpart(next, resulting, p.inPlace)
		if old == nil {
			continue
		}
		successor := manifestset.FindEtcd(next)
		from, to := manifestset.FindEtcd(*old).Version(), successor.Version()
		mayDowngrade := to != nil && (from == nil || etcd.IsNewerMinor(from, to))
		if !mayDowngrade || locateEtcdData(*old) != locateEtcdData(next) { // Other data may come from an older backup.
			continue
		}
		format := pf.member.DataFormat(ctx, *old)
		// A tag with another major version is that of a vendor, and says nothing about etcd's.
		if format.StorageVersion == nil || format.StorageVersion.Major() != to.Major() || !etcd.IsNewerMinor(format.StorageVersion, to) {
			continue
		}
		return newEtcdWaitError(fmt.Sprintf("%s is waiting because the image %s in %s cannot start on the data of Pod %s, "+
			"whose storage version is %s; nothing was changed; %s; to keep the current version, %s",
			p.subject(), successor.Container.Image, next.File, old, formatEtcdMinor(format.StorageVersion),
			adviseOnEtcdDowngrade(format, to), p.adviseOnKeepingEtcd()))
	}
	return nil
}

// locateEtcdData returns the host path of a member's data directory, or an empty string if it has none.
func locateEtcdData(m render.Manifest) string {
	member := manifestset.FindEtcd(m)
	dir, _ := controlplane.HostFile(m.Pod, member.Container, member.Get("data-dir"))
	return dir
}

// adviseOnEtcdDowngrade returns the next step toward an older version. etcd accepts only the previous minor version as a
// target (DowngradeValidate), and lowers the cluster version only while all members respond (decideClusterVersion).
func adviseOnEtcdDowngrade(format etcd.DataFormat, target *version.Version) string {
	previous := version.MajorMinor(format.StorageVersion.Major(), format.StorageVersion.Minor()-1)
	switch {
	case etcd.IsNewerMinor(previous, target):
		return "downgrade one minor version at a time, starting with " + formatEtcdMinor(previous)
	case format.IsDowngradeEnabled:
		return "the downgrade is enabled, so if this wait lasts, check that all members are running, " +
			`and search etcd's log for "failed to update storage version"`
	default:
		return fmt.Sprintf("to continue, run `etcdctl downgrade enable %s` while all members are running",
			formatEtcdMinor(target))
	}
}

func (p *plan) adviseOnKeepingEtcd() string {
	if p.next.Source == state.SourceOperator {
		return "cancel the rollback with `perch release`"
	}
	return "push a commit with its image"
}

func formatEtcdMinor(v *version.Version) string { return fmt.Sprintf("%d.%d", v.Major(), v.Minor()) }
