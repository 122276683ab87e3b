package kubelet

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
)

// ListPods returns the kubelet's desired Pods from the Pods API. Terminating Pods are not included.
func (c *Client) ListPods(ctx context.Context) ([]*corev1.Pod, error) {
	pods, err := c.requestPods(ctx)
	if err != nil {
		return nil, WrapPodsAPIError(err)
	}
	return pods, nil
}

// requestPods is like ListPods, but returns gRPC errors unwrapped.
func (c *Client) requestPods(ctx context.Context) ([]*corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := podsv1alpha1.NewPodsClient(c.pods).ListPods(ctx, &podsv1alpha1.ListPodsRequest{})
	if err != nil {
		return nil, err
	}
	var pods []*corev1.Pod
	for _, encoded := range response.GetPods() {
		pod := &corev1.Pod{}
		if err := pod.Unmarshal(encoded); err != nil {
			return nil, fmt.Errorf("decode a Pod from the kubelet: %w", err)
		}
		pods = append(pods, pod)
	}
	return pods, nil
}

// DiscoverPods returns the kubelet's Pods from the Pods API, or from /pods if the kubelet has no Pods API, in which
// case isLegacy is true. Errors from the Pods API are returned unwrapped; see IsInitializing and WrapPodsAPIError.
func (c *Client) DiscoverPods(ctx context.Context) (pods []*corev1.Pod, isLegacy bool, err error) {
	pods, err = c.requestPods(ctx)
	if isLegacy = c.isPodsAPIUnsupported(ctx, err); isLegacy {
		pods, err = c.PollPods(ctx)
	}
	return pods, isLegacy, err
}

// podsAPIGracePeriod is how long a previously available Pods API may be absent before the kubelet is treated as not
// having one. The socket disappears briefly whenever the kubelet restarts, which must not cause a fallback to a less
// reliable source.
const podsAPIGracePeriod = 30 * time.Second

// podsAPIState tracks the availability of the Pods API.
type podsAPIState struct {
	// wasAvailable is true once the API has responded.
	wasAvailable bool
	// absentSince is when the socket was first found absent. It is zero while the socket is present.
	absentSince time.Time
}

// isPodsAPIUnsupported reports whether the kubelet lacks a Pods API, given the error of the latest request. In
// Kubernetes 1.36 and earlier, the socket is missing, has no listener, or the feature is disabled.
func (c *Client) isPodsAPIUnsupported(ctx context.Context, requestErr error) bool {
	code := status.Code(requestErr)
	switch {
	case code == codes.Unimplemented:
		return true
	case code == codes.DeadlineExceeded || code == codes.Canceled || ctx.Err() != nil:
		// A timeout or cancellation is inconclusive.
		return false
	}
	absent := code == codes.Unavailable && isSocketAbsent(ctx, c.config.PodsAPI)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	api := &c.podsAPI
	api.wasAvailable = api.wasAvailable || code != codes.Unavailable
	switch {
	case !absent:
		api.absentSince = time.Time{}
		return false
	case !api.wasAvailable:
		return true
	case api.absentSince.IsZero():
		api.absentSince = time.Now()
	}
	return time.Since(api.absentSince) >= podsAPIGracePeriod
}

// isSocketAbsent reports whether a Unix socket does not exist or was left behind by a process that has exited.
func isSocketAbsent(ctx context.Context, socket string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	connection, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err == nil {
		connection.Close() //nolint:errcheck // Nothing was written.
		return false
	}
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

// ErrInitializing indicates that the kubelet has not synced all of its Pod sources since it started. Until it reaches
// its API server, it does not terminate any Pod (pkg/kubelet/kubelet.go, deletePod: "skipping delete because sources
// aren't ready yet").
var ErrInitializing = errors.New("the kubelet has not reached its API server since it started")

// WrapPodsAPIError converts a gRPC error from the Pods API to ErrInitializing or an UnavailableError. A nil error is
// taken to mean that the initial list of Pods has not arrived yet.
func WrapPodsAPIError(err error) error {
	switch {
	case err == nil:
		return &UnavailableError{Err: errors.New("the kubelet has not sent its Pods yet")}
	case IsInitializing(err):
		return ErrInitializing
	default:
		return &UnavailableError{Err: fmt.Errorf("the kubelet's Pods API is unreachable (it is enabled by default since Kubernetes 1.37): %s", status.Convert(err).Message())}
	}
}

// IsPodsAPISocketAbsent reports whether no process is listening on the socket of the Pods API.
func (c *Client) IsPodsAPISocketAbsent(ctx context.Context) bool {
	return isSocketAbsent(ctx, c.config.PodsAPI)
}
