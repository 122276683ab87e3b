package health

import (
	"context"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/render/configmap"
)

// VolumesInUse returns the digests of the volumes that any sandbox may have mounted. It includes sandboxes in every
// state: containers may restart in a ready sandbox, and may still be terminating in one that is not ready.
func (n *Node) VolumesInUse(ctx context.Context) (digests []string, err error) {
	sandboxes, err := n.client.ListAllSandboxes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list sandboxes to find the volumes in use: %w", err)
	}
	for _, sandbox := range sandboxes {
		digests = append(digests, strings.Fields(sandbox.GetAnnotations()[configmap.Annotation])...)
	}
	return digests, nil
}
