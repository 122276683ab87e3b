package etcd

import (
	"context"
	"fmt"
	"sync"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/state"
)

// MigrationState says whether a cluster has moved to a newer minor version. That happens within seconds once all members run the newer version, whatever
// their probes say, and from then on an older binary exits at every start (server/etcdserver/version/downgrade.go, MustDetectDowngrade).
type MigrationState int

// The states of a migration.
const (
	MaybeMigrated MigrationState = iota // there is no evidence either way
	NotMigrated
	Migrated // or about to be, because no member is known to hold the cluster back
)

// Migration is the answer to whether the old etcd can still start on its data.
type Migration struct {
	State  MigrationState
	Reason string // the evidence, as a clause
}

// Baseline describes the member of a Pod before it gets another image. It leaves out what cannot be learned.
func (e *Etcd) Baseline(ctx context.Context, pod *corev1.Pod) state.EtcdBaseline {
	member, _ := controlplane.Find(pod, controlplane.Etcd)
	baseline := state.EtcdBaseline{Image: member.Container.Image, Version: e.localStatus(ctx, pod).GetVersion()}
	if baseline.Version != "" {
		baseline.Others = e.otherMembers(ctx, pod)
	} else if data, err := readClusterVersion(pod); err == nil {
		baseline.Version = data.String()
	}
	return baseline
}

// CheckMigration reports whether the cluster has moved beyond the minor version that Pod old runs, after Pod next may have run in its place. Others are
// the other members if they are known. CheckMigration asks all members, and reads the data if the member on this node does not respond.
func (e *Etcd) CheckMigration(ctx context.Context, old, next *corev1.Pod, oldVersion *version.Version, others []state.EtcdMember) Migration {
	local := e.localStatus(ctx, next, old)
	if local != nil && len(others) == 0 {
		others = e.otherMembers(ctx, next)
	}
	statuses := e.statusOfOthers(ctx, others, old, next)

	// A member's storage version follows the cluster version (server/etcdserver/version/monitor.go, UpdateStorageVersionIfNeeded).
	for _, status := range append([]*etcdserverpb.StatusResponse{local}, statuses...) {
		if storage := parseVersion(status.GetStorageVersion()); storage != nil && IsNewerMinor(storage, oldVersion) {
			return Migration{Migrated, "the cluster has migrated its data to " + minorOf(storage)}
		}
	}
	isOld := func(status *etcdserverpb.StatusResponse) bool {
		running := parseVersion(status.GetVersion())
		return running != nil && !IsNewerMinor(running, oldVersion)
	}
	if isOld(local) {
		return Migration{NotMigrated, "the member runs " + local.GetVersion()}
	}
	otherResponded := false
	for i, status := range statuses {
		if isOld(status) {
			return Migration{NotMigrated, fmt.Sprintf("member %s still runs %s", others[i].Name, status.GetVersion())}
		}
		otherResponded = otherResponded || status != nil
	}
	if local != nil {
		return Migration{Migrated, fmt.Sprintf("the member runs %s, and no other member is known to run %s", local.GetVersion(), minorOf(oldVersion))}
	}
	migration := CheckData(old, oldVersion)
	if migration.State == NotMigrated && len(others) > 0 && !otherResponded {
		// The leader may have raised the cluster version without this member learning of it.
		return Migration{MaybeMigrated, "none of the other members responds"}
	}
	return migration
}

// CheckData is CheckMigration for an etcd that must not be asked. It only reads the data of Pod old, which is possible while no etcd has them open.
func CheckData(old *corev1.Pod, oldVersion *version.Version) Migration {
	data, err := readClusterVersion(old)
	switch {
	case err != nil:
		return Migration{MaybeMigrated, fmt.Sprintf("the version of its data cannot be read (%v)", err)}
	case IsNewerMinor(data, oldVersion):
		return Migration{Migrated, "it has migrated its data to " + minorOf(data)}
	default:
		return Migration{NotMigrated, "its data still have version " + minorOf(data)}
	}
}

// IsNewerMinor reports whether version a belongs to a later minor release than version b.
func IsNewerMinor(a, b *version.Version) bool {
	return version.MajorMinor(b.Major(), b.Minor()).LessThan(version.MajorMinor(a.Major(), a.Minor()))
}

// localStatus returns the status of the member on this node, or nil. It tries the endpoint and certificates of each Pod.
func (e *Etcd) localStatus(ctx context.Context, pods ...*corev1.Pod) *etcdserverpb.StatusResponse {
	return e.firstStatus(ctx, pods, func(ctx context.Context, a access) *etcdserverpb.StatusResponse {
		status, err := a.keys.statusOf(ctx, a.endpoint)
		if err != nil {
			return nil
		}
		return status
	})
}

// statusOfOthers returns the status of each member, or nil for one that does not respond.
func (e *Etcd) statusOfOthers(ctx context.Context, others []state.EtcdMember, pods ...*corev1.Pod) []*etcdserverpb.StatusResponse {
	statuses := make([]*etcdserverpb.StatusResponse, len(others))
	var requests sync.WaitGroup
	for i, other := range others {
		requests.Go(func() {
			statuses[i] = e.firstStatus(ctx, pods, func(ctx context.Context, a access) *etcdserverpb.StatusResponse {
				return e.statusOfMember(ctx, a, Member{ID: other.ID, ClientURLs: other.ClientURLs})
			})
		})
	}
	requests.Wait()
	return statuses
}

// firstStatus sends a request with the access of one Pod after another, within one timeout, and returns the first response.
func (e *Etcd) firstStatus(ctx context.Context, pods []*corev1.Pod, request func(context.Context, access) *etcdserverpb.StatusResponse) *etcdserverpb.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, e.config.Timeout)
	defer cancel()
	for _, pod := range pods {
		a, err := e.access(pod)
		if err != nil {
			continue
		}
		if status := request(ctx, a); status != nil {
			return status
		}
	}
	return nil
}

// otherMembers returns nil if the member of a Pod does not respond.
func (e *Etcd) otherMembers(ctx context.Context, pod *corev1.Pod) []state.EtcdMember {
	membership, err := e.Membership(ctx, pod)
	if err != nil {
		return nil
	}
	var others []state.EtcdMember
	for _, m := range membership.Others() {
		others = append(others, state.EtcdMember{ID: m.ID, Name: m.Name, ClientURLs: m.ClientURLs})
	}
	return others
}

// parseVersion returns nil if the text is no version.
func parseVersion(text string) *version.Version {
	v, err := version.ParseGeneric(text)
	if err != nil {
		return nil
	}
	return v
}
