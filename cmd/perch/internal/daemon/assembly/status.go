package assembly

import (
	"context"
	"errors"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// ReadStatus combines the stored state with the current health and certificates of the node's Pods.
func ReadStatus(ctx context.Context, c config.AgentConfiguration, report status.Reporter) (status.Node, error) {
	return readStatusWith(ctx, c, report, nil)
}

// readStatusWith prefers the record that a running agent has failed to save, unless that is nil.
func readStatusWith(ctx context.Context, c config.AgentConfiguration, report status.Reporter, unsaved *state.LastSync) (status.Node, error) {
	now, err := status.ReadWith(c.State.Dir, c.HoldFile, unsaved)
	now.SetName(c.Node.Name)
	if c.NewEtcd(etcd.Config{}) == nil { // No agent updates an observation from before etcd.mode was none.
		now.Etcd = nil
	}
	if err == nil {
		pods := now.ObservePods(ctx, c.Kubelet.StaticPodPath, report)
		now.AddMissingManifests(manifestset.FindMissing(listExpectedManifests(c, now), pods))
		now.Certificates = listCertificates(ctx, c, pods)
		_, memberErr := etcd.SelectMember(pods)
		now.HasExternalEtcd = errors.Is(memberErr, etcd.ErrExternal)
	}
	return now, err
}

// listExpectedManifests returns the manifests that perch owns, unless a change removes them. It returns none if the Pods were not
// observed, or if the state cannot be read, which a sync reports.
func listExpectedManifests(c config.AgentConfiguration, now status.Node) render.Manifests {
	if now.Live == nil || now.Confirmed == nil {
		return nil
	}
	store, err := state.OpenReadOnly(c.State.Dir)
	if err != nil {
		return nil
	}
	confirmed, _ := store.Load(now.Confirmed.Digest)
	owned := manifestset.SelectFiles(confirmed.Manifests, store.Ownership().Files)
	if now.InProgress == nil {
		return owned
	}
	next, _ := store.Load(now.InProgress.To.Digest)
	remaining := manifestset.WithoutFilesOf(next.Manifests, manifestset.StandIns(next.Manifests))
	return manifestset.SelectFiles(owned, manifestset.Files(remaining))
}

// NewControlNode returns the handle through which the current operator holds, releases or rolls back this node.
func NewControlNode(c config.AgentConfiguration) control.Node {
	return control.Node{Dir: c.State.Dir, HoldFile: c.HoldFile, Operator: control.CurrentUser()}
}

// NewSyncResult returns the result of the last sync, including the revision that is confirmed after it.
func NewSyncResult(now status.Node) api.Result {
	last := now.LastSync
	result := api.Result{Outcome: last.Outcome, Error: last.Error, Newest: now.Newest, Health: now.Health, Fallback: last.Fallback}
	if now.Wait != nil {
		result.WaitingFor = now.Wait.Check
	}
	if now.Confirmed != nil {
		result.Commit, result.Digest = now.Confirmed.Commit, now.Confirmed.Digest
	}
	return result
}
