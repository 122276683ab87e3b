package kubelet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"

	"github.com/perch-gitops/perch/internal/wait"
)

// PodWatch is a cache of the kubelet's Pods. It watches the Pods API (KEP-4188, enabled by default since Kubernetes
// 1.37), because the kubelet rate-limits and logs list requests. If there is no Pods API, it polls /pods instead.
type PodWatch struct {
	// changed is signaled after each update. It has a buffer of one.
	changed chan struct{}
	// received is signaled after each counted event that follows the first list of a stream. It has a buffer of one.
	received chan struct{}
	stop     func()

	// mutex guards the fields below.
	mutex sync.Mutex
	pods  map[types.UID]*corev1.Pod
	// events counts the events of all streams, except those of regular Pods, which never pause on a busy worker.
	events int
	// synced is true while the cache contains all Pods.
	synced bool
	// polledAt is when the cache was last filled from /pods.
	polledAt time.Time
	// source is the origin of the cached Pods. It is SourceRuntime if the kubelet does not expose its Pods, and zero
	// while unknown.
	source Source
	// err is the error that caused the cache to be cleared.
	err error
	// interrupted is true if the watch has failed at least once after syncing.
	interrupted bool
	// shutdownErr identifies a Pod that the kubelet terminated for a node shutdown. It outlives the Pod's cache entry
	// and is cleared when the connection is lost, because a restarted kubelet starts its Pods again.
	shutdownErr error
}

// Stop stops the watch and waits for its goroutines to exit.
func (w *PodWatch) Stop() { w.stop() }

// WatchPods starts a watch that reconnects until it is stopped or the context is canceled.
func (c *Client) WatchPods(ctx context.Context) *PodWatch {
	watch := &PodWatch{changed: make(chan struct{}, 1), received: make(chan struct{}, 1), pods: map[types.UID]*corev1.Pod{}}
	client := podsv1alpha1.NewPodsClient(c.pods)
	watch.stop = wait.Go(ctx, func(ctx context.Context) {
		defer wait.Go(ctx, func(ctx context.Context) { c.refreshAfterEvents(ctx, watch) })()
		for ctx.Err() == nil {
			err := watch.consumeStream(ctx, client)
			if c.isPodsAPIUnsupported(ctx, err) {
				c.pollInto(ctx, watch)
			} else {
				watch.reset(err, 0)
			}
			wait.Sleep(ctx, PollInterval/2)
		}
	})
	return watch
}

// refreshAfterEvents lists the Pods after each burst of events. The kubelet sends an event only after it has unlocked the status
// (SetPodStatus and SetContainerReadiness in pkg/kubelet/status/status_manager.go), so the last event of a Pod may be outdated.
func (c *Client) refreshAfterEvents(ctx context.Context, watch *PodWatch) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-watch.received:
		}
		for wait.Sleep(ctx, PollInterval) {
			events, isStreaming := watch.countEvents()
			if !isStreaming {
				break // The next stream begins with a list.
			}
			if pods, err := c.requestPods(ctx); err == nil && watch.refreshPods(pods, events) {
				break
			}
		}
	}
}

func (w *PodWatch) countEvents() (events int, isStreaming bool) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.events, w.source == SourcePodsAPI
}

// refreshPods replaces the cached static Pods that a list contains. It returns false if an event may be newer than the list.
func (w *PodWatch) refreshPods(pods []*corev1.Pod, eventsBeforeList int) bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.events != eventsBeforeList {
		return false
	}
	for _, pod := range pods {
		// The list also has the Pods that wait for their predecessors.
		if old := w.pods[pod.UID]; old != nil && !isRegular(pod) {
			restoreLostStatus(pod, old)
			w.pods[pod.UID] = pod
		}
	}
	return true
}

// pollInto fills the cache once from /pods. If the request fails, the source falls back to the container runtime.
func (c *Client) pollInto(ctx context.Context, watch *PodWatch) {
	pods, err := c.PollPods(ctx)
	if err != nil {
		watch.reset(err, SourceRuntime)
		return
	}
	watch.replacePods(pods)
}

// consumeStream applies the events of one stream until the stream fails. Every stream starts with the full list of
// Pods, so its first event clears the cache.
func (w *PodWatch) consumeStream(ctx context.Context, client podsv1alpha1.PodsClient) error {
	stream, err := client.WatchPods(ctx, &podsv1alpha1.WatchPodsRequest{})
	if err != nil {
		return err
	}
	for isFirst := true; ; isFirst = false {
		event, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := w.handleEvent(event, isFirst); err != nil {
			return err
		}
	}
}

func (w *PodWatch) handleEvent(event *podsv1alpha1.WatchPodsEvent, isFirst bool) error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	defer wait.Wake(w.changed)
	if isFirst {
		w.pods = map[types.UID]*corev1.Pod{}
		w.synced = false
	}
	w.err = nil
	w.source = SourcePodsAPI
	if event.GetType() == podsv1alpha1.EventType_INITIAL_SYNC_COMPLETE {
		w.events++
		w.synced = true
		return nil
	}
	pod := &corev1.Pod{}
	if err := pod.Unmarshal(event.GetPod()); err != nil {
		return fmt.Errorf("decode a Pod: %w", err)
	}
	if !isRegular(pod) {
		if w.events++; w.synced {
			wait.Wake(w.received)
		}
	}
	if event.GetType() == podsv1alpha1.EventType_DELETED {
		delete(w.pods, pod.UID)
		return nil
	}
	w.pods[pod.UID] = pod
	w.shutdownErr = cmp.Or(CheckNodeShutdown(pod), w.shutdownErr)
	return nil
}

// isRegular reports whether the kubelet has a Pod from the API server.
func isRegular(pod *corev1.Pod) bool {
	return pod.Annotations[AnnotationConfigSource] == ConfigSourceAPI
}

// replacePods replaces the contents of the cache, which counts as an interruption of any previous stream.
func (w *PodWatch) replacePods(pods []*corev1.Pod) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	defer wait.Wake(w.changed)
	if w.synced && w.source == SourcePodsAPI {
		w.interrupted = true
	}
	previous := w.pods
	w.pods = map[types.UID]*corev1.Pod{}
	w.synced = true
	w.source = SourcePodsEndpoint
	w.err = nil
	w.polledAt = time.Now()
	for _, pod := range pods {
		restoreLostStatus(pod, previous[pod.UID])
		w.pods[pod.UID] = pod
		w.shutdownErr = cmp.Or(CheckNodeShutdown(pod), w.shutdownErr)
	}
}

// restoreLostStatus gives a ready Pod whose status the kubelet has lost its previous status, because switching to perch's own
// probes would restart the soak. Any other Pod needs those probes, or it would stay unready until the kubelet syncs it again.
func restoreLostStatus(pod, old *corev1.Pod) {
	if old != nil && isReady(old) && IsStatusMissing(pod) {
		pod.Status = old.Status
	}
}

// reset clears the cache after an error. An initializing kubelet does not expose its Pods, so in that case the source
// falls back to the container runtime.
func (w *PodWatch) reset(err error, source Source) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.synced {
		w.interrupted = true
	}
	if IsInitializing(err) {
		source = SourceRuntime
	}
	w.pods = map[types.UID]*corev1.Pod{}
	w.synced = false
	w.err = err
	w.source = source
	w.shutdownErr = nil
	wait.Wake(w.changed)
}

// WaitForChange waits until the cache changes or PollInterval elapses. It returns false if the context is canceled
// first.
func (w *PodWatch) WaitForChange(ctx context.Context) bool {
	return wait.SleepOrWake(ctx, PollInterval, w.changed)
}

// Source returns the current source of Pod status, or zero if it is unknown.
func (w *PodWatch) Source() Source {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.source
}

// WaitForSync waits until the cache is synced or the source has fallen back to the container runtime, and returns the
// source. It returns zero if the context is canceled first.
func (w *PodWatch) WaitForSync(ctx context.Context) Source {
	for {
		w.mutex.Lock()
		source := w.source
		synced := w.synced
		w.mutex.Unlock()
		if synced || source == SourceRuntime {
			return source
		}
		select {
		case <-ctx.Done():
			return 0
		case <-w.changed:
		}
	}
}

// IsInitializing reports whether the Pods API is rejecting requests because the kubelet has not reached its API server.
func (w *PodWatch) IsInitializing() bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return IsInitializing(w.err)
}

// IsInitializing reports whether a gRPC error from the Pods API means that the kubelet is still initializing.
func IsInitializing(err error) bool { return status.Code(err) == codes.FailedPrecondition }

// WasInterrupted reports whether the watch has failed since it first synced, so that events may have been missed.
func (w *PodWatch) WasInterrupted() bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.interrupted
}

// ShutdownError returns an error if the kubelet has terminated or rejected a Pod because the node is shutting down.
func (w *PodWatch) ShutdownError() error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.shutdownErr == nil {
		return nil
	}
	return WrapShutdownError(w.shutdownErr)
}

// maxPollAge is the age at which a response from /pods becomes too stale to use.
const maxPollAge = DefaultPollTimeout + PollInterval

// PodsByName returns the cached Pods with the given namespace and name. There may be several while a Pod is replaced.
func (w *PodWatch) PodsByName(namespace, name string) ([]*corev1.Pod, error) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if !w.synced {
		return nil, WrapPodsAPIError(w.err)
	}
	if w.source == SourcePodsEndpoint && time.Since(w.polledAt) > maxPollAge {
		return nil, &UnavailableError{Err: errors.New("timed out waiting for the kubelet's /pods endpoint")}
	}
	var pods []*corev1.Pod
	for _, pod := range w.pods {
		if pod.Namespace == namespace && pod.Name == name {
			pods = append(pods, pod)
		}
	}
	return pods, nil
}

// NodeName returns the node name from the kubelet's Pods, or an empty string if there are none.
func (w *PodWatch) NodeName() string {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	for _, pod := range w.pods {
		if pod.Spec.NodeName != "" {
			return pod.Spec.NodeName
		}
	}
	return ""
}

// PollInterval is the polling interval for state that cannot be watched, such as sandboxes.
const PollInterval = time.Second
