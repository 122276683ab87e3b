package rehearsal

import (
	"context"
	"fmt"
	"slices"
)

const (
	// sparePods is the number of Pods that must still fit beside the temporary ones. The scheduler does not see temporary
	// Pods, and may assign others to the node at any time.
	sparePods = 2
	// minAvailableBytes covers an empty API server with its etcd, and the kubelet's default eviction threshold of 100 MiB.
	minAvailableBytes = 512 << 20
)

// checkCapacity returns an error if the temporary Pods could displace others. The kubelet treats every static Pod as
// critical, and evicts Pods to admit it (pkg/kubelet/preemption). Without resource requests, only maxPods can cause that.
func (r *Rehearser) checkCapacity(ctx context.Context, trials []*trial) error {
	count, err := r.Node.CountPods(ctx)
	if err != nil {
		return err
	}
	if count+len(trials)+sparePods > r.MaxPods {
		return fmt.Errorf("the node is full: it runs %d of at most %d Pods", count, r.MaxPods)
	}
	if !slices.ContainsFunc(trials, func(t *trial) bool { return t.readyzURL != "" }) {
		return nil
	}
	available, err := r.Host.AvailableMemory()
	if err != nil {
		return err
	}
	if available < minAvailableBytes {
		return fmt.Errorf("the node is full: a second API server needs %d MiB of memory, but only %d MiB are available", minAvailableBytes>>20, available>>20)
	}
	return nil
}
