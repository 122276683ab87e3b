package peers

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// ObserveSoleAPIServer probes this node's API server, provided that the node has the only member of its etcd cluster. It
// reports whether that server is down, and for how long it has been down at every observation.
func (t *Tracker) ObserveSoleAPIServer(ctx context.Context, installed []*corev1.Pod) (downFor time.Duration, isDown bool) {
	hasControlPlane := findPod(installed, controlplane.APIServer) != nil && findPod(installed, controlplane.Etcd) != nil
	url, err := t.locateAPIServer(installed)
	if !hasControlPlane || err != nil || len(t.record.Membership.Members) != 1 {
		t.soleDownSince = time.Time{}
		return 0, false
	}
	result := t.probe(ctx, url)
	if ctx.Err() != nil {
		return 0, false
	}
	isDown = result.readiness != ready && result.readiness != unauthorized
	if !isDown || time.Since(t.soleCheckedAt) > maxObservationGap {
		t.soleDownSince = time.Time{}
	}
	t.soleCheckedAt = time.Now()
	if !isDown {
		return 0, false
	}
	if t.soleDownSince.IsZero() {
		t.soleDownSince = t.soleCheckedAt
	}
	return time.Since(t.soleDownSince), true
}

// IsSole reports whether the last check has shown that no other node runs an etcd member or an API server of this cluster.
func (t *Tracker) IsSole() bool {
	return t.discoveryErr == nil && len(t.record.Peers) == 0 && len(t.record.Membership.Members) == 1
}
