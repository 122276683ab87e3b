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

// PodWatch mirrors the kubelet's Pods: by its Pods API (on by default from Kubernetes 1.37, KEP-4188), which is watched,
// since listing is rate-limited and logged by the kubelet; where there is none by its /pods, which is polled.
type PodWatch struct {
	changed chan struct{} // receives after a change; holds one

	mutex  sync.Mutex
	pods   map[types.UID]*corev1.Pod
	synced bool      // the mirror has all Pods
	polled time.Time // when it was filled by /pods
	source Source    // where it has them from, or SourceRuntime: the kubelet shows none; 0 while nothing is known
	err    error     // why the mirror is empty, if it is
	broken bool      // it has been lost after it had synced

	// shutdown names the Pod that the kubelet has ended because the machine shuts down; the Pod itself leaves the mirror. It is kept until the watch
	// loses the kubelet, since a restarted kubelet starts its Pods again.
	shutdown error

	stop func()
}

// Stop stops the watch and waits for its goroutine to exit.
func (w *PodWatch) Stop() { w.stop() }

// WatchPods starts a watch that reconnects until it is stopped; stop waits for its end.
func (c *Client) WatchPods(ctx context.Context) *PodWatch {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	watch := &PodWatch{changed: make(chan struct{}, 1), pods: map[types.UID]*corev1.Pod{}}
	watch.stop = func() { cancel(); <-done }
	client := podsv1alpha1.NewPodsClient(c.pods)
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			err := watch.follow(ctx, client)
			if c.hasNoPodsAPI(ctx, err) {
				c.poll(ctx, watch)
			} else {
				watch.down(err, 0)
			}
			wait.For(ctx, PollInterval/2)
		}
	}()
	return watch
}

// poll fills the mirror once from the kubelet's /pods. Where that says nothing, the container runtime has to do.
func (c *Client) poll(ctx context.Context, watch *PodWatch) {
	pods, err := c.PollPods(ctx)
	if err != nil {
		watch.down(err, SourceRuntime)
		return
	}
	watch.replace(pods)
}

// follow mirrors one stream until it breaks. Every stream begins with all Pods, so it begins with an empty mirror.
func (w *PodWatch) follow(ctx context.Context, client podsv1alpha1.PodsClient) error {
	stream, err := client.WatchPods(ctx, &podsv1alpha1.WatchPodsRequest{})
	if err != nil {
		return err
	}
	for first := true; ; first = false {
		event, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := w.take(event, first); err != nil {
			return err
		}
	}
}

func (w *PodWatch) take(event *podsv1alpha1.WatchPodsEvent, first bool) error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	defer wait.End(w.changed)
	if first {
		w.pods, w.synced = map[types.UID]*corev1.Pod{}, false
	}
	w.err, w.source = nil, SourcePodsAPI
	if event.GetType() == podsv1alpha1.EventType_INITIAL_SYNC_COMPLETE {
		w.synced = true
		return nil
	}
	pod := &corev1.Pod{}
	if err := pod.Unmarshal(event.GetPod()); err != nil {
		return fmt.Errorf("decode a Pod: %w", err)
	}
	if event.GetType() == podsv1alpha1.EventType_DELETED {
		delete(w.pods, pod.UID)
		return nil
	}
	w.pods[pod.UID] = pod
	w.shutdown = cmp.Or(CheckNodeShutdown(pod), w.shutdown)
	return nil
}

// replace fills the mirror with all Pods at once, which counts as a break of an earlier stream. A Pod that the kubelet has forgotten keeps its previous
// status: probing it from here would restart the soak.
func (w *PodWatch) replace(pods []*corev1.Pod) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	defer wait.End(w.changed)
	if w.synced && w.source == SourcePodsAPI {
		w.broken = true
	}
	before := w.pods
	w.pods, w.synced, w.source, w.err, w.polled = map[types.UID]*corev1.Pod{}, true, SourcePodsEndpoint, nil, time.Now()
	for _, pod := range pods {
		if was := before[pod.UID]; was != nil && IsStatusMissing(pod) {
			pod.Status = was.Status
		}
		w.pods[pod.UID] = pod
		w.shutdown = cmp.Or(CheckNodeShutdown(pod), w.shutdown)
	}
}

// down empties the mirror. A kubelet that is initialising shows no Pods, and the runtime has to do.
func (w *PodWatch) down(err error, source Source) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.synced {
		w.broken = true
	}
	if IsInitializing(err) {
		source = SourceRuntime
	}
	w.pods, w.synced, w.err, w.source, w.shutdown = map[types.UID]*corev1.Pod{}, false, err, source, nil
	wait.End(w.changed)
}

// WaitForChange waits for news of the Pods, and no longer than until the next look. It reports false if the context ended first.
func (w *PodWatch) WaitForChange(ctx context.Context) bool {
	return wait.Until(ctx, PollInterval, w.changed)
}

// Source is what the Pods can be judged by at the moment; 0 while that is not known.
func (w *PodWatch) Source() Source {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.source
}

// WaitForSync waits until the source of evidence is known and, if that is the kubelet, all Pods have arrived. It returns 0 if the context ends first.
func (w *PodWatch) WaitForSync(ctx context.Context) Source {
	for {
		w.mutex.Lock()
		source, synced := w.source, w.synced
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

// IsInitializing reports whether the kubelet keeps its Pods API shut because it has not reached its API server yet.
func (w *PodWatch) IsInitializing() bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return IsInitializing(w.err)
}

func IsInitializing(err error) bool { return status.Code(err) == codes.FailedPrecondition }

// WasInterrupted reports whether the watch has ever lost sight of the Pods.
func (w *PodWatch) WasInterrupted() bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.broken
}

// ShutdownError returns an error if the kubelet has ended or refused a Pod because the machine shuts down.
func (w *PodWatch) ShutdownError() error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.shutdown == nil {
		return nil
	}
	return WrapShutdownError(w.shutdown)
}

// stale is when what /pods said is too old to judge by.
const stale = DefaultPollTimeout + PollInterval

// PodsByName returns the kubelet's Pods of one name: none, one, or during a replacement several.
func (w *PodWatch) PodsByName(namespace, name string) ([]*corev1.Pod, error) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	switch {
	case w.synced && w.source == SourcePodsEndpoint && time.Since(w.polled) > stale:
		return nil, &UnavailableError{Err: errors.New("the kubelet's /pods takes too long to answer")}
	case !w.synced:
		return nil, WrapPodsAPIError(w.err)
	}
	var pods []*corev1.Pod
	for _, pod := range w.pods {
		if pod.Namespace == namespace && pod.Name == name {
			pods = append(pods, pod)
		}
	}
	return pods, nil
}

// NodeName is what the kubelet calls this node; empty while it shows no Pod.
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

// PollInterval is how often sources without a watch are polled, such as sandboxes.
const PollInterval = time.Second
