package fleet

import (
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// apiClient reads and writes the Nodes, Leases and Events of a fleet.
type apiClient struct {
	*apiclient.Client
	limits    Limits
	createdAt time.Time
	// leaseCache holds the slot Leases by name, as of the last list request for each group.
	leaseCache map[string]*coordinationv1.Lease
}

func newAPIClient(c Config, timeout time.Duration) (*apiClient, error) {
	client, err := apiclient.New(c.Access, timeout)
	if err != nil {
		return nil, err
	}
	return &apiClient{Client: client, limits: c.Limits, createdAt: time.Now(), leaseCache: map[string]*coordinationv1.Lease{}}, nil
}
