package rollout

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout/etcddata"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file keeps a revision from being blamed for an outage of etcd. Without a quorum, etcd and the API server are unready with
// any manifest. If the network returns during the rollback, the old revision merely seems to be the cure.

const (
	// quorumSampleInterval is the time between two requests to etcd while the node is unhealthy.
	quorumSampleInterval = 5 * time.Second
	// outageRecoveryTime is how long the Pods may need to become ready once the quorum is back.
	outageRecoveryTime = time.Minute
	// crashReportDelay is how late the kubelet may report a crash that an outage has caused.
	crashReportDelay = 15 * time.Second
)

// probeExternalEtcd records whether an external etcd has a quorum before a change. Otherwise, its later silence proves nothing,
// because perch may never have been able to reach it.
func (pf *preflight) probeExternalEtcd(ctx context.Context, p *plan) error {
	if storage := findExternalStorage(p.from.Manifests, p.inPlace, pf.planner.readFile); storage != nil && !p.hasSameEnds() {
		p.hasExternalQuorum = pf.member.HasExternalQuorum(ctx, *storage)
	}
	return nil
}

// findExternalStorage returns the external etcd of a node, or nil. It prefers the confirmed API server to the installed one,
// whose endpoints may be the mistake.
func findExternalStorage(confirmed, installed render.Manifests, read guard.FileReader) *etcd.Storage {
	set := manifestset.Union(confirmed, installed)
	if !etcd.IsExternal(set) {
		return nil
	}
	manifest := cmp.Or(manifestset.FindAPIServer(confirmed), manifestset.FindAPIServer(set))
	server, _ := controlplane.Find(manifest.Pod, controlplane.APIServer)
	return &etcd.ListStorage(nil, server, func(file string) ([]byte, error) { return read(*manifest, server.Container, file) })[0]
}

// outageWatch remembers when the node's etcd last lacked a quorum during an installation.
type outageWatch struct {
	etcd     etcddata.Member
	change   *ledger.Change
	readFile guard.FileReader

	sampledAt, lackedQuorumAt time.Time
	// isLacking is the result of the last sample.
	isLacking bool
}

// sampleIfDue is called with the Pods in the manifest directory while the node is unhealthy.
func (w *outageWatch) sampleIfDue(ctx context.Context, installed render.Manifests) {
	if time.Since(w.sampledAt) >= quorumSampleInterval {
		w.sample(ctx, installed)
	}
}

func (w *outageWatch) sample(ctx context.Context, installed render.Manifests) {
	if w.isLacking = w.lacksQuorum(ctx, installed); w.isLacking {
		w.lackedQuorumAt = time.Now()
	}
	w.sampledAt = time.Now()
}

func (w *outageWatch) lacksQuorum(ctx context.Context, installed render.Manifests) bool {
	if w.change.HadExternalQuorum {
		if storage := findExternalStorage(w.change.FromManifests, installed, w.readFile); storage != nil && w.etcd.LacksExternalQuorum(ctx, *storage) {
			return true
		}
	}
	return slices.ContainsFunc(installed, func(m render.Manifest) bool { return manifestset.RunsEtcd(m) && w.etcd.LacksQuorum(ctx, m) })
}

// excuse returns the error of a health check, and marks it as external if an outage may have caused it.
func (w *outageWatch) excuse(ctx context.Context, installed render.Manifests, healthErr error) error {
	unhealthy, isUnhealthy := errors.AsType[*health.UnhealthyError](healthErr)
	if !isUnhealthy {
		return healthErr
	}
	period := outageRecoveryTime
	if unhealthy.IsPermanent {
		period = crashReportDelay
	}
	if time.Since(w.lackedQuorumAt) > period { // A Pod without a readiness probe shows no outage, and so causes no samples.
		w.sample(ctx, installed)
	}
	if time.Since(w.lackedQuorumAt) > period {
		return healthErr
	}
	problem := "etcd on this node had no quorum"
	if w.change.HadExternalQuorum {
		problem = "the external etcd showed no quorum"
	}
	return &health.UnhealthyError{Check: state.CheckQuorum, IsExternal: true, Output: unhealthy.Output,
		Reason: problem + ", so the cause may be the network or other nodes: " + unhealthy.Reason}
}

// mayCauseOutage reports whether a change affects an etcd member, or a Pod with a container that may be the proxy to an external etcd.
func mayCauseOutage(t *ledger.Change) bool {
	return slices.ContainsFunc(slices.Concat(t.FromManifests, t.ToManifests), func(m render.Manifest) bool {
		isUnchanged := manifestset.Contains(t.FromManifests, m) && manifestset.Contains(t.Target(), m)
		mayBeProxy := t.HadExternalQuorum && len(controlplane.LongRunningContainers(m.Pod.Spec)) > len(controlplane.Detect(m.Pod))
		return !isUnchanged && (manifestset.RunsEtcd(m) || mayBeProxy)
	})
}
