package etcd

import (
	"context"
	"fmt"
	"sync"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/state"
)

// MigrationState indicates whether a cluster has migrated to a newer minor version. Migration happens within seconds
// once all members run the newer version, regardless of their probes. From then on, an older binary exits at startup
// (server/etcdserver/version/downgrade.go, MustDetectDowngrade).
type MigrationState int

// These are the possible migration states.
const (
	// MaybeMigrated means that there is no evidence either way.
	MaybeMigrated MigrationState = iota
	// NotMigrated means that the cluster still uses the old version.
	NotMigrated
	// Migrated means that the cluster has migrated, or is about to because no member is known to run the old version.
	Migrated
)

// Migration is the result of checking whether the old etcd version can still start on its data.
type Migration struct {
	State  MigrationState
	Reason string // Reason describes the evidence, as a clause for use in messages.
}

// Baseline records the state of a Pod's member before its image changes. Fields that cannot be determined are left
// empty.
func (e *Client) Baseline(ctx context.Context, pod *corev1.Pod) state.EtcdBaseline {
	member, _ := controlplane.Find(pod, controlplane.Etcd)
	baseline := state.EtcdBaseline{Image: member.Container.Image, Version: e.localStatus(ctx, pod).GetVersion()}
	if baseline.Version != "" {
		baseline.Others = e.remoteMembers(ctx, pod)
	} else if data, err := readClusterVersion(pod); err == nil {
		baseline.Version = data.String()
	}
	return baseline
}

// CheckMigration reports whether the cluster has migrated beyond the minor version of Pod old, after Pod next may have
// run in its place. others lists the remote members, if known. CheckMigration queries all members, and reads the data
// directory if the local member does not respond.
func (e *Client) CheckMigration(ctx context.Context, old, next *corev1.Pod, oldVersion *version.Version, others []state.EtcdMember) Migration {
	local := e.localStatus(ctx, next, old)
	if local != nil && len(others) == 0 {
		others = e.remoteMembers(ctx, next)
	}
	statuses := e.remoteStatuses(ctx, others, old, next)

	// A member's storage version follows the cluster version (server/etcdserver/version/monitor.go,
	// UpdateStorageVersionIfNeeded).
	for _, status := range append([]*etcdserverpb.StatusResponse{local}, statuses...) {
		if storage := parseVersion(status.GetStorageVersion()); storage != nil && IsNewerMinor(storage, oldVersion) {
			return Migration{Migrated, "the cluster has migrated its data to " + formatMinor(storage)}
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
		return Migration{Migrated, fmt.Sprintf("the member runs %s, and no other member is known to run %s", local.GetVersion(), formatMinor(oldVersion))}
	}
	migration := CheckData(old, oldVersion)
	if migration.State == NotMigrated && len(others) > 0 && !otherResponded {
		// The leader may have raised the cluster version without the local member receiving the update.
		return Migration{MaybeMigrated, "no other member is responding"}
	}
	return migration
}

// CheckData is like CheckMigration but sends no requests. It only reads the database of Pod old, which is possible only
// while etcd does not have it open.
func CheckData(old *corev1.Pod, oldVersion *version.Version) Migration {
	data, err := readClusterVersion(old)
	switch {
	case err != nil:
		return Migration{MaybeMigrated, fmt.Sprintf("the version of its data cannot be read (%v)", err)}
	case IsNewerMinor(data, oldVersion):
		return Migration{Migrated, "it has migrated its data to " + formatMinor(data)}
	default:
		return Migration{NotMigrated, "its data is still at version " + formatMinor(data)}
	}
}

// IsNewerMinor reports whether version a belongs to a later minor release than version b.
func IsNewerMinor(a, b *version.Version) bool {
	return version.MajorMinor(b.Major(), b.Minor()).LessThan(version.MajorMinor(a.Major(), a.Minor()))
}

// localStatus returns the status of the member on this node, or nil. It tries the endpoint and certificates of each Pod.
func (e *Client) localStatus(ctx context.Context, pods ...*corev1.Pod) *etcdserverpb.StatusResponse {
	return e.firstStatus(ctx, pods, e.statusAt)
}

// remoteStatuses returns the status of each member, with nil for members that do not respond.
func (e *Client) remoteStatuses(ctx context.Context, others []state.EtcdMember, pods ...*corev1.Pod) []*etcdserverpb.StatusResponse {
	statuses := make([]*etcdserverpb.StatusResponse, len(others))
	var requests sync.WaitGroup
	for i, other := range others {
		requests.Go(func() {
			statuses[i] = e.firstStatus(ctx, pods, func(ctx context.Context, a localMember) *etcdserverpb.StatusResponse {
				return e.memberStatus(ctx, a, Member{ID: other.ID, ClientURLs: other.ClientURLs})
			})
		})
	}
	requests.Wait()
	return statuses
}

// firstStatus sends a request with the endpoint and certificates of each Pod, and returns the first response.
func (e *Client) firstStatus(ctx context.Context, pods []*corev1.Pod, request func(context.Context, localMember) *etcdserverpb.StatusResponse) *etcdserverpb.StatusResponse {
	statuses := make([]*etcdserverpb.StatusResponse, len(pods))
	first, _ := wait.First(ctx, len(pods), headStart, func(ctx context.Context, i int) error {
		a, err := e.locateMember(pods[i])
		if err != nil {
			return err
		}
		if statuses[i] = request(ctx, a); statuses[i] == nil {
			return errNoResponse
		}
		return nil
	})
	if first < 0 {
		return nil
	}
	return statuses[first]
}

// remoteMembers returns the members on other nodes, or nil if the member of the Pod does not respond.
func (e *Client) remoteMembers(ctx context.Context, pod *corev1.Pod) []state.EtcdMember {
	membership, err := e.Membership(ctx, pod)
	if err != nil {
		return nil
	}
	var others []state.EtcdMember
	for _, m := range membership.RemoteMembers() {
		others = append(others, state.EtcdMember{ID: m.ID, Name: m.Name, ClientURLs: m.ClientURLs})
	}
	return others
}

// parseVersion parses a version. It returns nil if text is not a valid version.
func parseVersion(text string) *version.Version {
	v, err := version.ParseGeneric(text)
	if err != nil {
		return nil
	}
	return v
}
