package rollout

import (
	"context"
	"errors"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

// Node provides access to the kubelet, the container runtime and the API server of this machine. See health.Node and
// images.Puller.
type Node interface {
	// CheckReachable returns an error if the health of the node cannot be checked.
	Answers(ctx context.Context, inPlace render.Manifests) error
	// Pull ensures that all images of the given Pods are present on the node.
	Pull(ctx context.Context, set render.Manifests) error
	// UnhealthyPods maps the file name of each currently unhealthy Pod in set to the reason.
	UnhealthyPods(ctx context.Context, set render.Manifests) (map[string]string, error)
	// ReplaceAndAwaitTermination calls write, which replaces a Pod's manifest, and reports whether it observed the old Pod
	// terminate.
	Ending(ctx context.Context, old render.Manifest, write func() error) (bool, error)
	// UpdatableUID returns the UID of the Pod that runs from a manifest, or an error if the kubelet would not update that
	// Pod in place.
	UpdatableUID(ctx context.Context, inPlace render.Manifest) (string, error)
	// Wait returns nil once the node is healthy with the desired Pods.
	Wait(ctx context.Context, want health.Want) error
	// Evidence describes the signals on which the last successful health check was based.
	Evidence() string
	// KubeletVersion returns the version of the running kubelet, such as "v1.37.2", or an empty string if it is unknown.
	KubeletVersion(ctx context.Context) (string, error)
	// APIServerVersion returns the version that the API server in a Pod reports, or an empty string if it is not queried.
	APIServerVersion(ctx context.Context, inPlace render.Manifest) (string, error)
	// FindURLConflicts returns the Pods in set that the kubelet's staticPodURL also defines.
	FromURL(ctx context.Context, set render.Manifests) (render.Manifests, error)
	// ObserveKubelet is called on each poll with the content of the manifest directory.
	Notice(ctx context.Context, inPlace render.Manifests)
	// KillContainers kills a Pod's containers, which the kubelet then restarts.
	Interrupt(ctx context.Context, manifest render.Manifest) error
	// MeasureAPIServerDowntime measures the downtime of the API server in the given sets until stop is called. It is
	// safe to call stop more than once. If wasReady is true and the API server does not respond at first, the downtime
	// counts from the start.
	MeterAPIServer(ctx context.Context, wasReady bool, sets ...render.Manifests) (stop func() health.Away)
}

// UncheckedNode implements Node for `health.mode: none`. It reports every Pod as healthy immediately, and leaves image
// pulls to the kubelet.
type Unchecked struct{}

func (Unchecked) Answers(context.Context, render.Manifests) error { return nil }
func (Unchecked) Pull(context.Context, render.Manifests) error    { return nil }
func (Unchecked) UnhealthyPods(context.Context, render.Manifests) (map[string]string, error) {
	return nil, nil
}
func (Unchecked) Wait(context.Context, health.Want) error          { return nil }
func (Unchecked) Evidence() string                                 { return "" }
func (Unchecked) KubeletVersion(context.Context) (string, error)   { return "", nil }
func (Unchecked) Notice(context.Context, render.Manifests)         {}
func (Unchecked) Interrupt(context.Context, render.Manifest) error { return nil }
func (Unchecked) FromURL(context.Context, render.Manifests) (render.Manifests, error) {
	return nil, nil
}

func (Unchecked) APIServerVersion(context.Context, render.Manifest) (string, error) { return "", nil }

func (Unchecked) Ending(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
	return false, write()
}

func (Unchecked) UpdatableUID(context.Context, render.Manifest) (string, error) {
	return "", errors.New("the running Pod is unknown because health checks are disabled")
}

func (Unchecked) MeterAPIServer(context.Context, bool, ...render.Manifests) func() health.Away {
	return func() health.Away { return health.Away{} }
}
