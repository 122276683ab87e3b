package enroll

import (
	"context"
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// CheckAccess verifies that an agent can use rollout slots, and that the admission policy restricts it to its own Node.
// All of its writes are dry runs. The error may wrap apiclient.ErrNotEnrolled or ErrPolicyNotInForce.
func CheckAccess(ctx context.Context, c apiclient.Access) error {
	client, err := newAPIClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	node, err := client.GetNodeMetadata(ctx, c.Node)
	if err != nil {
		return err
	}
	if node.Name == "" {
		return fmt.Errorf("the cluster has no Node %s; the kubelet registers the Node at startup, and node.name must match the kubelet's node name", c.Node)
	}
	if _, err := client.listNames(ctx, client.LeasesPath(), fleet.LabelGroup); err != nil {
		return err
	}
	for _, write := range []apiclient.Request{newNodeProbe(c.Node, probeAnnotation), client.newLeaseProbe(c.Node), newEventProbe(c.Node)} {
		if err := client.Do(ctx, write, nil); err != nil {
			return err
		}
	}
	err = client.probePolicies(ctx, nil)
	if errors.Is(err, ErrPolicyNotInForce) {
		return fmt.Errorf("%w; as a cluster administrator, run `%s`", err, apiclient.EnrollCommand(c.Node, c.Namespace))
	}
	return err
}
