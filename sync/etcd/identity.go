package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/state"
)

// IdentifyCluster returns the cluster of a manifest's member. If the member does not respond, its WAL provides the ID of
// the cluster but not the members. The result is nil if neither is available.
func (e *Client) IdentifyCluster(ctx context.Context, member render.Manifest) *state.EtcdCluster {
	membership, err := e.Membership(ctx, member.Pod)
	if err != nil {
		metadata, err := readWALMetadata(LocateData(member).WALDir)
		if err != nil {
			return nil
		}
		return &state.EtcdCluster{ID: metadata.ClusterID}
	}
	cluster := &state.EtcdCluster{ID: membership.ClusterID}
	for _, other := range membership.RemoteMembers() {
		cluster.Others = append(cluster.Others, state.EtcdMember{ID: other.ID, Name: other.Name, ClientURLs: other.ClientURLs})
	}
	return cluster
}

// CheckSameCluster returns a *health.UnhealthyError if a healthy member belongs to another cluster than before a change,
// or has lost other members. The check of the quorum notices neither, because one of one members is a quorum.
func (e *Client) CheckSameCluster(ctx context.Context, member render.Manifest, before state.EtcdCluster) error {
	deadline := time.Now().Add(3 * e.config.Timeout)
	for {
		membership, err := e.Membership(ctx, member.Pod)
		switch {
		case errors.Is(err, ErrNoEndpoint): // WrapHealthCheck has logged that.
			return nil
		case err == nil:
			return compareClusters(member, before, membership)
		case time.Now().After(deadline):
			return fmt.Errorf("verify the cluster of Pod %s: %w", member, err)
		case !wait.Sleep(ctx, pollInterval):
			return context.Cause(ctx)
		}
	}
}

func compareClusters(member render.Manifest, before state.EtcdCluster, after Membership) error {
	const advice = "repair the cluster as docs/disaster.md describes; if you have caused this on purpose, run `perch retry`"
	if after.ClusterID != before.ID {
		return &health.UnhealthyError{Reason: fmt.Sprintf("Pod %s: the etcd member was in cluster %x before the change, and is now in cluster %x; %s",
			member, before.ID, after.ClusterID, advice)}
	}
	var evicted []string
	for _, other := range before.Others {
		// A member that an operator has replaced has a new ID.
		if !slices.ContainsFunc(after.Members, func(m Member) bool { return m.ID == other.ID || m.Name == other.Name }) {
			evicted = append(evicted, other.Name)
		}
	}
	if len(evicted) > 0 {
		return &health.UnhealthyError{Reason: fmt.Sprintf("Pod %s: the etcd cluster no longer includes %s; %s", member, strings.Join(evicted, " and "), advice)}
	}
	return nil
}

// DatabaseSize returns the size of a member's database as it counts against the quota, or zero if the member does not
// respond.
func (e *Client) DatabaseSize(ctx context.Context, member render.Manifest) int64 {
	return e.localStatus(ctx, member.Pod).GetDbSize()
}
