package fleet

import (
	"context"
	"net/http"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/status"
)

const (
	// maxLeaders limits the requests for Leases. Most clusters need two.
	maxLeaders = 8
	// minStaleLeaseAge outlasts a new election, and the restart of a component that has lost its API server.
	minStaleLeaseAge = 90 * time.Second
)

// Leader is the state of a leader election. Renewals of its Lease also stop if etcd rejects all writes, which /readyz does not show.
type Leader struct {
	status.Lease
	// RenewedAt is zero if the Lease was not checked, because it is missing or forbidden.
	RenewedAt time.Time `json:"renewedAt,omitzero"`
	IsStale   bool      `json:"stale,omitempty"`
}

// readLeaders reads the Leases of the controller managers and schedulers.
func readLeaders(ctx context.Context, c Config, f Fleet) (leaders []Leader, err error) {
	leases := listLeases(f.Members)
	if len(leases) == 0 {
		return nil, nil
	}
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	for _, name := range leases {
		var lease coordinationv1.Lease
		err := client.Get(ctx, "/apis/coordination.k8s.io/v1/namespaces/"+name.Namespace+"/leases/"+name.Name, &lease)
		if err != nil && !apiclient.HasStatusCode(err, http.StatusNotFound) && !apiclient.HasStatusCode(err, http.StatusForbidden) {
			return nil, err
		}
		leaders = append(leaders, newLeader(name, lease.Spec, f.Time))
	}
	return leaders, nil
}

// listLeases returns the Leases that the members have published. It skips invalid names, which could select another resource.
func listLeases(members []Member) (leases []status.Lease) {
	for _, m := range members {
		if m.Overview.ControlPlane == nil {
			continue
		}
		for _, lease := range m.Overview.ControlPlane.Leases {
			isValid := len(validation.IsDNS1123Label(lease.Namespace)) == 0 && len(validation.IsDNS1123Subdomain(lease.Name)) == 0
			if isValid && len(leases) < maxLeaders && !slices.Contains(leases, lease) {
				leases = append(leases, lease)
			}
		}
	}
	return leases
}

func newLeader(name status.Lease, spec coordinationv1.LeaseSpec, now time.Time) Leader {
	if spec.RenewTime == nil {
		return Leader{Lease: name}
	}
	limit := minStaleLeaseAge
	if seconds := spec.LeaseDurationSeconds; seconds != nil {
		limit = max(limit, 2*time.Duration(*seconds)*time.Second)
	}
	return Leader{Lease: name, RenewedAt: spec.RenewTime.UTC(), IsStale: now.Sub(spec.RenewTime.Time) > limit}
}
