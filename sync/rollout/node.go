package rollout

import (
	"context"
	"errors"
	"time"

	"github.com/perch-gitops/perch/internal/kubeapi"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/images"
	"github.com/perch-gitops/perch/sync/kubelet"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/rollout/pulls"
)

// Node provides access to the kubelet, the container runtime and the API server of this machine. See health.Node and
// images.Puller.
type Node interface {
	pulls.Runtime
	mounts.Runtime

	// CheckReachable returns an error if the health of the node cannot be checked.
	CheckReachable(ctx context.Context, inPlace render.Manifests) error
	// ReadKubeletView returns what the kubelet gets from this node's API server, or nil if that is unknown.
	ReadKubeletView(ctx context.Context, installed render.Manifests) *kubeapi.KubeletView
	// UnhealthyPods maps the file name of each currently unhealthy Pod in set to the reason.
	UnhealthyPods(ctx context.Context, set render.Manifests) (map[string]string, error)
	// ReplaceAndAwaitTermination calls write, which replaces a Pod's manifest, and reports whether it observed the old Pod
	// terminate. write may take long, because it may replace further Pods.
	ReplaceAndAwaitTermination(ctx context.Context, old render.Manifest, write func() error) (bool, error)
	// UpdatableUID returns the UID of the Pod that runs from a manifest, or an error if the kubelet would not update that
	// Pod in place.
	UpdatableUID(ctx context.Context, inPlace render.Manifest) (string, error)
	// Wait returns nil once the node is healthy with the desired Pods.
	Wait(ctx context.Context, want health.DesiredState) error
	// Evidence describes the signals on which the last successful health check was based.
	Evidence() string
	// KubeletVersion returns the version of the running kubelet, such as "v1.37.2", or an empty string if it is unknown.
	KubeletVersion(ctx context.Context) (string, error)
	// KubeletProcess returns the process of the running kubelet, or the zero value if it is unknown.
	KubeletProcess() kubelet.Process
	// APIServerVersion returns the version that the API server in a Pod reports, or an empty string if it is not queried.
	APIServerVersion(ctx context.Context, inPlace render.Manifest) (string, error)
	// FindURLConflicts returns the Pods in set that the kubelet's staticPodURL also defines.
	FindURLConflicts(ctx context.Context, set render.Manifests) (render.Manifests, error)
	// ObserveKubelet is called on each poll with the content of the manifest directory.
	ObserveKubelet(ctx context.Context, inPlace render.Manifests)
	// ProbeAPIServer reports whether the kubelet and the API server in a Pod are healthy, and when the latter has started.
	ProbeAPIServer(ctx context.Context, installed render.Manifest) (startedAt time.Time, isHealthy bool)
	// IsContainerDown reports whether a container of a Pod is known not to be running.
	IsContainerDown(ctx context.Context, installed render.Manifest, container string) bool
	// ListContainerIDs returns the sorted IDs of all running containers of the given Pods.
	ListContainerIDs(ctx context.Context, installed render.Manifests) ([]string, error)
	// ReadPhase returns how far the runtime has got with the Pod that has a manifest's name.
	ReadPhase(ctx context.Context, installed render.Manifest) health.PodPhase
	// FindFullDisk returns a directory in which the kubelet or the runtime has no room to start a Pod, or an empty string.
	FindFullDisk(ctx context.Context) string
	// KillContainers kills a Pod's containers, which the kubelet then restarts.
	KillContainers(ctx context.Context, manifest render.Manifest) error
	// StopPod stops all sandboxes with the name of a Pod.
	StopPod(ctx context.Context, manifest render.Manifest) error
	// MeasureAPIServerDowntime measures the downtime of the API server in the given sets until stop is called. It is
	// safe to call stop more than once. If wasReady is true and the API server does not respond at first, the downtime
	// counts from the start.
	MeasureAPIServerDowntime(ctx context.Context, wasReady bool, sets ...render.Manifests) (stop func() health.Downtime)
}

// UncheckedNode implements Node for `health.mode: none`. It reports every Pod as healthy immediately, and leaves image
// pulls to the kubelet.
type UncheckedNode struct{}

func (UncheckedNode) CheckReachable(context.Context, render.Manifests) error { return nil }
func (UncheckedNode) Pull(context.Context, render.Manifests) error           { return nil }
func (UncheckedNode) UnhealthyPods(context.Context, render.Manifests) (map[string]string, error) {
	return nil, nil
}
func (UncheckedNode) Wait(context.Context, health.DesiredState) error       { return nil }
func (UncheckedNode) Evidence() string                                      { return "" }
func (UncheckedNode) KubeletVersion(context.Context) (string, error)        { return "", nil }
func (UncheckedNode) ObserveKubelet(context.Context, render.Manifests)      {}
func (UncheckedNode) KillContainers(context.Context, render.Manifest) error { return nil }
func (UncheckedNode) FindURLConflicts(context.Context, render.Manifests) (render.Manifests, error) {
	return nil, nil
}

func (UncheckedNode) FindMissingImages(context.Context, render.Manifests) ([]images.Missing, error) {
	return nil, nil
}

func (UncheckedNode) APIServerVersion(context.Context, render.Manifest) (string, error) {
	return "", nil
}

func (UncheckedNode) ReplaceAndAwaitTermination(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
	return false, write()
}

func (UncheckedNode) UpdatableUID(context.Context, render.Manifest) (string, error) {
	return "", errors.New("the running Pod is unknown because health checks are disabled")
}

func (UncheckedNode) MeasureAPIServerDowntime(context.Context, bool, ...render.Manifests) func() health.Downtime {
	return func() health.Downtime { return health.Downtime{} }
}

// ReadKubeletView implements Node.
func (UncheckedNode) ReadKubeletView(context.Context, render.Manifests) *kubeapi.KubeletView {
	return nil
}

// VolumesInUse implements Node.
func (UncheckedNode) VolumesInUse(context.Context) ([]string, error) {
	return nil, mounts.ErrUseUnknown
}

// ListContainerIDs implements Node.
func (UncheckedNode) ListContainerIDs(context.Context, render.Manifests) ([]string, error) {
	return nil, nil
}

// FindFullDisk implements Node.
func (UncheckedNode) FindFullDisk(context.Context) string { return "" }

// IsContainerDown implements Node.
func (UncheckedNode) IsContainerDown(context.Context, render.Manifest, string) bool { return false }

// KubeletProcess implements Node.
func (UncheckedNode) KubeletProcess() kubelet.Process { return kubelet.Process{} }

// ReadPhase implements Node.
func (UncheckedNode) ReadPhase(context.Context, render.Manifest) health.PodPhase {
	return health.PodUnknown
}

// StopPod implements Node.
func (UncheckedNode) StopPod(context.Context, render.Manifest) error { return nil }

// ProbeAPIServer implements Node.
func (UncheckedNode) ProbeAPIServer(context.Context, render.Manifest) (time.Time, bool) {
	return time.Time{}, false
}
