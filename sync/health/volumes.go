package health

import (
	"context"
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/render/configmap"
)

// Volumes returns the digests of the folders that sandboxes may mount in place of ConfigMaps, in whatever state they are: containers may start
// again in one that is ready, and may still be ending in one that is not.
func (n *Node) Volumes(ctx context.Context) (digests []string, err error) {
	sandboxes, err := n.client.ListAllSandboxes(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask the container runtime which folders are in use: %w", err)
	}
	for _, sandbox := range sandboxes {
		digests = append(digests, strings.Fields(sandbox.GetAnnotations()[configmap.Annotation])...)
	}
	return digests, nil
}
