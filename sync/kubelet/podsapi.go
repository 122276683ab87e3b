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

// ListPods asks the Pods API for the Pods that should run: one that is ending has left the list.
func (c *Client) ListPods(ctx context.Context) ([]*corev1.Pod, error) {
	pods, err := c.askPodsAPI(ctx)
	if err != nil {
		return nil, WrapPodsAPIError(err)
	}
	return pods, nil
}

// askPodsAPI is list, with gRPC's own error.
func (c *Client) askPodsAPI(ctx context.Context) ([]*corev1.Pod, error) {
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
			return nil, fmt.Errorf("decode a Pod of the kubelet: %w", err)
		}
		pods = append(pods, pod)
	}
	return pods, nil
}

// DiscoverPods returns the Pods that the kubelet shows: by its Pods API, whose error is gRPC's own, or by its /pods if it is an older one.
func (c *Client) DiscoverPods(ctx context.Context) (pods []*corev1.Pod, older bool, err error) {
	pods, err = c.askPodsAPI(ctx)
	if older = c.hasNoPodsAPI(ctx, err); older {
		pods, err = c.PollPods(ctx)
	}
	return pods, older, err
}

// returnTime is how long a Pods API that has been there once may be gone before the kubelet counts as one without it. Its
// socket is away for a moment whenever the kubelet restarts, and weaker evidence is not wanted for a moment.
const returnTime = 30 * time.Second

// hasNoPodsAPI reports whether the kubelet has no Pods API, given how it has just answered: that of Kubernetes 1.36 and
// older has no such socket, or nobody listens there, or the feature is off.
func (c *Client) hasNoPodsAPI(ctx context.Context, answer error) bool {
	code := status.Code(answer)
	switch {
	case code == codes.Unimplemented:
		return true
	case code == codes.DeadlineExceeded || code == codes.Canceled || ctx.Err() != nil:
		return false // which says nothing either way
	}
	absent := code == codes.Unavailable && nobodyListens(ctx, c.config.PodsAPI)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	api := &c.podsAPI
	api.seen = api.seen || code != codes.Unavailable
	switch {
	case !absent:
		api.gone = time.Time{}
		return false
	case !api.seen:
		return true
	case api.gone.IsZero():
		api.gone = time.Now()
	}
	return time.Since(api.gone) >= returnTime
}

// nobodyListens reports that a socket is not there, or is left from a process that has ended.
func nobodyListens(ctx context.Context, socket string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	connection, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err == nil {
		connection.Close() //nolint:errcheck // nothing was said
		return false
	}
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
}

// ErrInitializing means that the kubelet has not seen all its sources since it started: it waits for its API server, and
// until then it stops no Pod (pkg/kubelet/kubelet.go, deletePod: "skipping delete because sources aren't ready yet").
var ErrInitializing = errors.New("the kubelet has not reached its API server since it started")

func WrapPodsAPIError(err error) error {
	switch {
	case err == nil:
		return &UnavailableError{Err: errors.New("the kubelet has not sent its Pods yet")}
	case IsInitializing(err):
		return ErrInitializing
	default:
		return &UnavailableError{Err: fmt.Errorf("the kubelet's Pods API does not answer (it is on by default from Kubernetes 1.37): %s", status.Convert(err).Message())}
	}
}

// IsPodsAPISocketAbsent reports whether no process is listening on the socket of the Pods API.
func (c *Client) IsPodsAPISocketAbsent(ctx context.Context) bool {
	return nobodyListens(ctx, c.config.PodsAPI)
}
