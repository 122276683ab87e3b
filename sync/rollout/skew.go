package rollout

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/state"
)

const (
	// CheckSkew is the name of the check that delays a change until the versions on other nodes allow it.
	CheckSkew = "skew"
	// CheckBarrier is the name of the agent's check that delays a commit until all nodes have reached its barrier.
	CheckBarrier = "barrier"
)

const (
	// skewRetryInterval is how often all Nodes are read while a change to a minor version is waiting.
	skewRetryInterval = 30 * time.Second
	// skewWarningTTL is how long the warnings of the last check are shown.
	skewWarningTTL = time.Hour
)

// skewState holds the warnings of the last check of the version skew across the cluster.
type skewState struct {
	warnings  []string
	checkedAt time.Time
}

// checkClusterSkew delays a change to a minor version that would worsen the skew with other nodes. It comes before the
// request for a slot, so that a waiting node does not hold up the nodes that it is waiting for.
func (r *Rollout) checkClusterSkew(ctx context.Context, p *plan) error {
	return r.checkSkewWithin(ctx, p, skewRetryInterval)
}

// recheckClusterSkew repeats the check with current data once the node holds a slot. If two nodes have acquired slots
// concurrently, at least one of them sees the other's desired versions.
func (r *Rollout) recheckClusterSkew(ctx context.Context, p *plan) error {
	return r.checkSkewWithin(ctx, p, 0)
}

func (r *Rollout) checkSkewWithin(ctx context.Context, p *plan, maxAge time.Duration) error {
	if err := r.checkClusterDowngrade(ctx, p, maxAge); err != nil {
		return err
	}
	if p.ReadVersions == nil || !r.needsSlot(p) {
		return nil
	}
	change := guard.ClusterChange{Before: r.describeVersions(p.inPlace), After: r.describeVersions(p.resultingManifests()), GroupIndex: p.next.Place.Index}
	if change.After.IsZero() || change.After.Equal(change.Before) {
		return nil
	}
	var err error
	if change.Others, err = p.ReadVersions(ctx, maxAge); err != nil {
		return newReadVersionsError(p, err)
	}
	verdict := guard.CheckCluster(change)
	r.skewState = skewState{warnings: verdict.Warnings, checkedAt: time.Now()}
	if err := p.checkObjections(verdict.Refusals...); err != nil {
		return newRefusalError(CheckGuard, err)
	}
	if p.checkObjections(verdict.Delays...) == nil {
		return nil
	}
	var reasons, overrides []string
	for _, delay := range guard.RemoveOverridden(verdict.Delays, p.next.Overrides) {
		reasons = append(reasons, delay.Reason)
		overrides = append(overrides, fmt.Sprintf("{guard: %s, of: %q}", delay.Guard, delay.Of))
	}
	return newSkewWaitError(p, strings.Join(reasons, "; ")+"; update those nodes first or, to force the change, add to the overrides in the fleet file: "+strings.Join(overrides, ", "))
}

// checkClusterDowngrade refuses a downgrade of the API server that the state of another API server rules out. It also
// applies to changes that need no slot. Those may be urgent, so a cluster that does not respond does not delay them.
func (r *Rollout) checkClusterDowngrade(ctx context.Context, p *plan, maxAge time.Duration) error {
	if p.from.Digest == p.next.Digest || p.isPutBack() {
		return nil
	}
	before := p.inPlace
	if p.replaces != nil { // The change that is being replaced has not succeeded, so a fix may undo it.
		before = p.from.Manifests
	}
	change := guard.ClusterChange{Before: r.describeVersions(before), After: r.describeVersions(p.resultingManifests())}
	if !change.IsDowngrade() {
		return nil
	}
	if p.ReadVersions != nil {
		var err error
		if change.Others, err = p.ReadVersions(ctx, maxAge); err != nil && r.needsSlot(p) {
			return newReadVersionsError(p, err)
		}
	}
	// The API servers themselves cover the nodes that publish nothing, and fleets without access to the Kubernetes API.
	if r.Peers != nil {
		for _, server := range r.Peers.ReadVersions(ctx, p.inPlace) {
			running := guard.Versions{APIServer: server.Emulated, MinCompatibility: server.MinCompatibility}
			change.Others = append(change.Others, guard.ClusterNode{Name: server.Peer, Published: &guard.NodeVersions{Running: running}})
		}
	}
	if err := p.checkObjections(guard.CheckDowngrade(change)...); err != nil {
		return newRefusalError(CheckGuard, err)
	}
	return context.Cause(ctx)
}

func newReadVersionsError(p *plan, err error) error {
	return newSkewWaitError(p, fmt.Sprintf("failed to read the versions of the other nodes from the cluster: %v; run `perch sync --alone` to proceed anyway", err))
}

func newSkewWaitError(p *plan, reason string) error {
	reason = fmt.Sprintf("commit %s is waiting because of version skew: %s", p.next.ShortCommit(), reason)
	return &PreflightError{Wait: state.Wait{Check: CheckSkew, Reason: reason, RetryAt: time.Now().Add(skewRetryInterval)}}
}

func (r *Rollout) skewWarnings() (warnings []state.Warning) {
	if time.Since(r.skewState.checkedAt) > skewWarningTTL {
		return nil
	}
	for _, message := range r.skewState.warnings {
		warnings = append(warnings, state.Warning{Kind: state.WarningVersion, Message: message})
	}
	return warnings
}

// PublishedVersions returns the versions that other nodes check their changes against, given the manifest directory and
// the desired manifests. It returns nil for a node that has never had such a component.
func (r *Rollout) PublishedVersions(inPlace, desired render.Manifests) *guard.NodeVersions {
	stored := r.Store.State()
	versions := &guard.NodeVersions{Running: r.describeVersions(inPlace), Desired: r.describeVersions(union(desired, inPlace)), Highest: stored.HighestKubernetes}
	versions.HighestMinCompatibility = stored.HighestMinCompatibility
	if stored.InProgress == nil {
		versions.HighestMinCompatibility = guard.NewerMinor(versions.HighestMinCompatibility, versions.Running.MinCompatibility)
		versions.Highest = guard.NewerMinor(versions.Highest, versions.Running.APIServer)
	}
	if versions.Running.IsZero() && versions.Desired.IsZero() && versions.Highest == "" {
		return nil
	}
	return versions
}

// describeVersions omits stand-ins, which run only while the API server is down.
func (r *Rollout) describeVersions(set render.Manifests) guard.Versions {
	return guard.DescribeVersions(withoutFilesOf(set, filterStandIns(set)), r.KubeletConfig.Name, func(m render.Manifest, client controlplane.Component) string {
		return controlplane.ReadClientServer(m.Pod, client)
	})
}

// highestKubernetes returns the highest effective version of an API server that the node has confirmed or adopted.
func (r *Rollout) highestKubernetes(p *plan) string {
	return guard.NewerMinor(r.Store.State().HighestKubernetes, guard.DescribeVersions(p.from.Manifests, "", nil).APIServer)
}

// highestMinCompatibility returns the highest --min-compatibility-version of an API server that the node has confirmed or
// adopted.
func (r *Rollout) highestMinCompatibility(p *plan) string {
	return guard.NewerMinor(r.Store.State().HighestMinCompatibility, guard.DescribeVersions(p.from.Manifests, "", nil).MinCompatibility)
}
