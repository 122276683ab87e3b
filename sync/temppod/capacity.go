package temppod

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/headroom"
	"github.com/perch-gitops/perch/render"
)

const (
	// sparePods is the number of Pods that must still fit beside the temporary ones. The scheduler does not see temporary
	// Pods, and may assign others to the node at any time.
	sparePods = 2
	// minAvailableBytes covers an empty API server with its etcd, and the kubelet's default eviction threshold of 100 MiB.
	minAvailableBytes = 512 << 20
	// EvictionBytes is the kubelet's default eviction threshold for memory.
	EvictionBytes = 100 << 20
	// minClientBytes covers a controller manager and a scheduler, and the same threshold.
	minClientBytes = 320 << 20
	// minEtcdBytes covers an empty etcd, and the same threshold.
	minEtcdBytes = 160 << 20
)

// ErrNodeFull means that the node has no room for temporary Pods.
var ErrNodeFull = errors.New("the node is full")

// CheckRoom returns an error that wraps ErrNodeFull if the installed control plane could not be rehearsed now.
func (r *Runner) CheckRoom(ctx context.Context, installed render.Manifests) error {
	if err := r.checkPodCount(ctx, len(installed)); err != nil {
		return err
	}
	if _, hasServer := FindComponent(installed, controlplane.APIServer); hasServer {
		return r.CheckMemory("a second control plane needs", minAvailableBytes+minClientBytes)
	}
	if _, hasEtcd := FindComponent(installed, controlplane.Etcd); hasEtcd {
		return r.CheckMemory("a second etcd needs", minEtcdBytes)
	}
	return nil
}

func (r *Runner) checkPodCount(ctx context.Context, added int) error {
	count, err := r.Node.CountPods(ctx)
	if err == nil && count+added+sparePods > r.MaxPods {
		return fmt.Errorf("%w: it runs %d of at most %d Pods", ErrNodeFull, count, r.MaxPods)
	}
	return err
}

// checkCapacity returns an error if the temporary Pods could displace others. The kubelet treats every static Pod as
// critical, and evicts Pods to admit it (pkg/kubelet/preemption). Without resource requests, only maxPods can cause that.
func (r *Runner) checkCapacity(ctx context.Context, pods []*Pod) error {
	if err := r.checkPodCount(ctx, len(pods)); err != nil {
		return err
	}
	switch {
	case slices.ContainsFunc(pods, func(pod *Pod) bool { return pod.readyzURL != "" }):
		return r.CheckMemory("a second API server needs", minAvailableBytes)
	case slices.ContainsFunc(pods, func(pod *Pod) bool { return pod.isClient }):
		return r.CheckMemory("a second controller manager and scheduler need", minClientBytes)
	case slices.ContainsFunc(pods, func(pod *Pod) bool { return pod.etcdHealthURL != "" }):
		return r.CheckMemory("a second etcd needs", minEtcdBytes)
	default:
		return nil
	}
}

// CheckMemory returns an error if memory is short. neededBytes includes the default eviction threshold, to which this adds
// the excess of a configured one.
func (r *Runner) CheckMemory(subject string, neededBytes uint64) error {
	available, err := r.Host.AvailableMemory()
	if err != nil {
		return err
	}
	threshold, err := r.findMemoryThreshold()
	if err != nil {
		return err
	}
	neededBytes += threshold - EvictionBytes
	if available < neededBytes {
		return fmt.Errorf("%w: %s %d MiB of memory, but only %d MiB are available", ErrNodeFull, subject, neededBytes>>20, available>>20)
	}
	return nil
}

// findMemoryThreshold returns the highest eviction threshold in bytes, and at least the kubelet's default.
func (r *Runner) findMemoryThreshold() (uint64, error) {
	highest := int64(EvictionBytes)
	for _, threshold := range r.MemoryThresholds {
		var total uint64
		if strings.HasSuffix(threshold, "%") {
			var err error
			if total, _, err = readMemory(); err != nil {
				return 0, err
			}
		}
		highest = max(highest, headroom.ParseThreshold(threshold, int64(total))) //nolint:gosec // Memory is far below 2^63 bytes.
	}
	return uint64(highest), nil //nolint:gosec // It is positive.
}

// LimitMemory returns a limit with a request of zero. A missing request would default to the limit, and the kubelet evicts
// other Pods to admit a static one (pkg/apis/core/v1, SetDefaults_Pod; pkg/kubelet/preemption).
func LimitMemory(bytes int64) corev1.ResourceRequirements {
	return corev1.ResourceRequirements{
		Limits:   corev1.ResourceList{corev1.ResourceMemory: *resource.NewQuantity(bytes, resource.BinarySI)},
		Requests: corev1.ResourceList{corev1.ResourceMemory: resource.Quantity{}},
	}
}
