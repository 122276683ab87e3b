package rollout

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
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

// outageWatch remembers when one of the node's etcd members last lacked a quorum during an installation.
type outageWatch struct {
	etcd *etcddata.Protector

	sampledAt, lackedQuorumAt time.Time
}

// sampleIfDue is called with the Pods in the manifest directory while the node is unhealthy.
func (w *outageWatch) sampleIfDue(ctx context.Context, installed render.Manifests) {
	if time.Since(w.sampledAt) >= quorumSampleInterval {
		w.sample(ctx, installed)
	}
}

func (w *outageWatch) sample(ctx context.Context, installed render.Manifests) {
	if w.lacksQuorum(ctx, installed) {
		w.lackedQuorumAt = time.Now()
	}
	w.sampledAt = time.Now()
}

func (w *outageWatch) lacksQuorum(ctx context.Context, installed render.Manifests) bool {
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
	return &health.UnhealthyError{Check: state.CheckQuorum, IsExternal: true, Output: unhealthy.Output,
		Reason: "etcd on this node had no quorum, so the cause may be the network or other nodes: " + unhealthy.Reason}
}

// changesEtcd reports whether the two ends of a change differ in an etcd member.
func changesEtcd(t *ledger.Change) bool {
	return slices.ContainsFunc(t.ToManifests, func(m render.Manifest) bool {
		return manifestset.RunsEtcd(m) && !manifestset.Contains(t.FromManifests, m)
	})
}
