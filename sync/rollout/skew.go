package rollout

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/safeguard"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/stopgate"
	"github.com/perch-gitops/perch/sync/volumes"
)

const (
	// skewRetryInterval is how often all Nodes are read while a change to a minor version is waiting.
	skewRetryInterval = 30 * time.Second
	// skewWarningTTL is how long the warnings of the last check are shown.
	skewWarningTTL = time.Hour
)

// SkewChecker compares the versions and keys of this node's control plane with those on other nodes.
type SkewChecker struct {
	kubelet guard.Node
	cluster stopgate.Cluster
	store   *state.Store
	ledger  *ledger.Ledger
	volumes *volumes.Dir

	// warnings holds the warnings of the last check across the cluster, which was at checkedAt.
	warnings  []lifecycle.Advice
	checkedAt time.Time
}

// listChecks returns the checks against the other nodes, which use what those have published at most maxAge ago.
func (s *SkewChecker) listChecks(maxAge time.Duration) []preflightCheck {
	withMaxAge := func(check func(context.Context, *plan, time.Duration) error) func(context.Context, *plan) error {
		return func(ctx context.Context, p *plan) error { return check(ctx, p, maxAge) }
	}
	return []preflightCheck{
		{row: safeguard.ClusterDowngrade, run: withMaxAge(s.checkClusterDowngrade), hasSideEffects: true},
		{row: safeguard.KeyOrder, run: withMaxAge(s.checkKeys), hasSideEffects: true},
		{row: safeguard.ClusterSkew, run: withMaxAge(s.checkClusterSkew), hasSideEffects: true},
		{row: safeguard.ClusterSkew, run: s.checkOtherNodes, hasSideEffects: true},
	}
}

// checkClusterSkew delays a change to a minor version that would worsen the skew with other nodes.
func (s *SkewChecker) checkClusterSkew(ctx context.Context, p *plan, maxAge time.Duration) error {
	if !p.Fleet.HasSlots() {
		return nil
	}
	change := guard.ClusterChange{Before: s.describeVersions(p.inPlace), After: s.describeVersions(p.resultingManifests()), GroupIndex: p.next.Place.Index}
	if change.After.IsZero() || change.After.Equal(change.Before) {
		return nil
	}
	var err error
	if change.Others, err = p.Fleet.ReadVersions(ctx, maxAge); err != nil {
		return newReadVersionsError(p, err)
	}
	verdict := guard.CheckCluster(change)
	s.warnings = verdict.Warnings
	s.checkedAt = time.Now()
	if err := p.checkObjections(verdict.Refusals...); err != nil {
		return newRefusalError(lifecycle.CheckGuard, err)
	}
	if p.checkObjections(verdict.Delays...) == nil {
		return nil
	}
	var reasons, overrides []string
	for _, delay := range guard.RemoveOverridden(verdict.Delays, p.next.Overrides) {
		reasons = append(reasons, delay.Rule.Name+": "+delay.Reason)
		overrides = append(overrides, delay.Override().String())
	}
	return newSkewWaitError(p, strings.Join(reasons, "; ")+"; update those nodes first or, to force the change, add to the overrides in the fleet file: "+strings.Join(overrides, ", "))
}

// checkClusterDowngrade refuses a downgrade of the API server that the state of another API server rules out. It also
// applies to changes that need no slot. Those may be urgent, so a cluster that does not respond does not delay them.
func (s *SkewChecker) checkClusterDowngrade(ctx context.Context, p *plan, maxAge time.Duration) error {
	if p.from.Digest == p.next.Digest || p.isPutBack() {
		return nil
	}
	before := p.inPlace
	if p.replaces != nil { // The change that is being replaced has not succeeded, so a fix may undo it.
		before = p.from.Manifests
	}
	change := guard.ClusterChange{Before: s.describeVersions(before), After: s.describeVersions(p.resultingManifests())}
	if !change.IsDowngrade() {
		return nil
	}
	var err error
	if change.Others, err = p.Fleet.ReadVersions(ctx, maxAge); err != nil && p.needsSlot() {
		return newReadVersionsError(p, err)
	}
	// The API servers themselves cover the nodes that publish nothing, and fleets without access to the Kubernetes API.
	if s.cluster.Peers != nil {
		for _, server := range s.cluster.Peers.ReadVersions(ctx, p.inPlace.ListPods()) {
			running := guard.Versions{APIServer: server.Emulated, MinCompatibility: server.MinCompatibility}
			change.Others = append(change.Others, guard.ClusterNode{Name: server.Peer, Published: &guard.NodeVersions{Running: running}})
		}
	}
	if err := p.checkObjections(guard.CheckDowngrade(change)...); err != nil {
		return newRefusalError(lifecycle.CheckGuard, err)
	}
	return context.Cause(ctx)
}

func newReadVersionsError(p *plan, err error) error {
	return newSkewWaitError(p, fmt.Sprintf("failed to read the versions of the other nodes from the cluster: %v; run `perch sync --alone` to proceed anyway", err))
}

func newSkewWaitError(p *plan, reason string) error {
	reason = fmt.Sprintf("commit %s is waiting because of version skew: %s", p.next.ShortCommit(), reason)
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckSkew, Reason: reason, RetryAt: time.Now().Add(skewRetryInterval)}}
}

func (s *SkewChecker) skewWarnings() []state.Warning {
	if time.Since(s.checkedAt) > skewWarningTTL {
		return nil
	}
	return state.NewWarnings(state.WarningVersion, s.warnings...)
}

// PublishedVersions returns the versions that other nodes check their changes against, given the manifest directory and
// the desired manifests. It returns nil for a node that has never had such a component.
func (s *SkewChecker) PublishedVersions(inPlace, desired render.Manifests) *guard.NodeVersions {
	stored := s.store.State()
	versions := &guard.NodeVersions{Running: s.describeVersions(inPlace), Desired: s.describeVersions(manifestset.Union(desired, inPlace)), Highest: stored.HighestKubernetes}
	versions.HighestMinCompatibility = stored.HighestMinCompatibility
	versions.Keys = s.summarizeKeys(inPlace)
	versions.Issuers = guard.ListIssuers(inPlace)
	versions.EmptyStartURLs = guard.ListEmptyStartURLs(manifestset.Union(desired, inPlace))
	if stored.InProgress == nil {
		versions.HighestMinCompatibility = guard.NewerMinor(versions.HighestMinCompatibility, versions.Running.MinCompatibility)
		versions.Highest = guard.NewerMinor(versions.Highest, versions.Running.APIServer)
	}
	if versions.Running.IsZero() && versions.Desired.IsZero() && versions.Highest == "" && versions.Keys == nil {
		return nil
	}
	return versions
}

// describeVersions omits stand-ins, which run only while the API server is down.
func (s *SkewChecker) describeVersions(set render.Manifests) guard.Versions {
	return guard.DescribeVersions(manifestset.WithoutFilesOf(set, manifestset.StandIns(set)), s.kubelet.Name, func(m render.Manifest, client controlplane.Component) string {
		return controlplane.ReadClientServer(m.Pod, client)
	})
}

// highestKubernetes returns the highest effective version of an API server that the node has confirmed or adopted.
func (s *SkewChecker) highestKubernetes(p *plan) string {
	return guard.NewerMinor(s.store.State().HighestKubernetes, guard.DescribeVersions(p.from.Manifests, "", nil).APIServer)
}

// highestMinCompatibility returns the highest --min-compatibility-version of an API server that the node has confirmed or
// adopted.
func (s *SkewChecker) highestMinCompatibility(p *plan) string {
	return guard.NewerMinor(s.store.State().HighestMinCompatibility, guard.DescribeVersions(p.from.Manifests, "", nil).MinCompatibility)
}
