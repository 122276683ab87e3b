package health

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

// podWatch mirrors the kubelet's Pods: by its Pods API (on by default from Kubernetes 1.37, KEP-4188), which is watched,
// since listing is rate-limited and logged by the kubelet; where there is none by its /pods, which is polled.
type podWatch struct {
	changed chan struct{} // receives after a change; holds one

	mutex  sync.Mutex
	pods   map[types.UID]*corev1.Pod
	synced bool      // the mirror has all Pods
	polled time.Time // when it was filled by /pods
	source evidence  // where it has them from, or byRuntime: the kubelet shows none; 0 while nothing is known
	err    error     // why the mirror is empty, if it is
	broken bool      // it has been lost after it had synced

	// shutdown names the Pod that the kubelet has ended because the machine shuts down; the Pod itself leaves the mirror. It is kept until the watch
	// loses the kubelet, since a restarted kubelet starts its Pods again.
	shutdown error

	stop func()

	// Only the health check's loop uses these, so the mutex does not guard them:
	baseline map[string]int32 // restarts of a container when it was first seen, or last forgiven
	forgives bool             // no restart that is seen now counts
}

// watchPods starts a watch that reconnects until it is stopped; stop waits for its end.
func (n *Node) watchPods(ctx context.Context) *podWatch {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	watch := &podWatch{changed: make(chan struct{}, 1), pods: map[types.UID]*corev1.Pod{}, baseline: map[string]int32{}}
	watch.stop = func() { cancel(); <-done }
	client := podsv1alpha1.NewPodsClient(n.pods)
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			err := watch.follow(ctx, client)
			if n.hasNoPodsAPI(ctx, err) {
				n.poll(ctx, watch)
			} else {
				watch.down(err, 0)
			}
			wait.For(ctx, lookInterval/2)
		}
	}()
	return watch
}

// poll fills the mirror once from the kubelet's /pods. Where that says nothing, the container runtime has to do.
func (n *Node) poll(ctx context.Context, watch *podWatch) {
	pods, err := n.kubeletPods(ctx)
	if err != nil {
		watch.down(err, byRuntime)
		return
	}
	watch.replace(pods)
}

// follow mirrors one stream until it breaks. Every stream begins with all Pods, so it begins with an empty mirror.
func (w *podWatch) follow(ctx context.Context, client podsv1alpha1.PodsClient) error {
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

func (w *podWatch) take(event *podsv1alpha1.WatchPodsEvent, first bool) error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	defer wait.End(w.changed)
	if first {
		w.pods, w.synced = map[types.UID]*corev1.Pod{}, false
	}
	w.err, w.source = nil, byPodsAPI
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
	w.shutdown = cmp.Or(endedByShutdown(pod), w.shutdown)
	return nil
}

// replace fills the mirror with all Pods at once, which counts as a break of an earlier stream. A Pod that the kubelet has forgotten keeps its previous
// status: probing it from here would restart the soak.
func (w *podWatch) replace(pods []*corev1.Pod) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	defer wait.End(w.changed)
	if w.synced && w.source == byPodsAPI {
		w.broken = true
	}
	before := w.pods
	w.pods, w.synced, w.source, w.err, w.polled = map[types.UID]*corev1.Pod{}, true, byKubeletPods, nil, time.Now()
	for _, pod := range pods {
		if was := before[pod.UID]; was != nil && isForgotten(pod) {
			pod.Status = was.Status
		}
		w.pods[pod.UID] = pod
		w.shutdown = cmp.Or(endedByShutdown(pod), w.shutdown)
	}
}

// down empties the mirror. A kubelet that is initialising shows no Pods, and the runtime has to do.
func (w *podWatch) down(err error, source evidence) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.synced {
		w.broken = true
	}
	if isInitialising(err) {
		source = byRuntime
	}
	w.pods, w.synced, w.err, w.source, w.shutdown = map[types.UID]*corev1.Pod{}, false, err, source, nil
	wait.End(w.changed)
}

// next waits for news of the Pods, and no longer than until the next look. It reports false if the context ended first.
func (w *podWatch) next(ctx context.Context) bool { return wait.Until(ctx, lookInterval, w.changed) }

// shown is what the Pods can be judged by at the moment; 0 while that is not known.
func (w *podWatch) shown() evidence {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.source
}

// sight waits until the source of evidence is known and, if that is the kubelet, all Pods have arrived. It returns 0 if the context ends first.
func (w *podWatch) sight(ctx context.Context) evidence {
	for {
		w.mutex.Lock()
		source, synced := w.source, w.synced
		w.mutex.Unlock()
		if synced || source == byRuntime {
			return source
		}
		select {
		case <-ctx.Done():
			return 0
		case <-w.changed:
		}
	}
}

// initialising reports whether the kubelet keeps its Pods API shut because it has not reached its API server yet.
func (w *podWatch) initialising() bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return isInitialising(w.err)
}

func isInitialising(err error) bool { return status.Code(err) == codes.FailedPrecondition }

// broke reports whether the watch has ever lost sight of the Pods.
func (w *podWatch) broke() bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.broken
}

// shuttingDown returns an error if the kubelet has ended or refused a Pod because the machine shuts down.
func (w *podWatch) shuttingDown() error {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.shutdown == nil {
		return nil
	}
	return notJudged(w.shutdown)
}

// stale is when what /pods said is too old to judge by.
const stale = pollTimeout + lookInterval

// named returns the kubelet's Pods of one name: none, one, or during a replacement several.
func (w *podWatch) named(namespace, name string) ([]*corev1.Pod, error) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	switch {
	case w.synced && w.source == byKubeletPods && time.Since(w.polled) > stale:
		return nil, &blindError{errors.New("the kubelet's /pods takes too long to answer")}
	case !w.synced:
		return nil, podsAPIError(w.err)
	}
	var pods []*corev1.Pod
	for _, pod := range w.pods {
		if pod.Namespace == namespace && pod.Name == name {
			pods = append(pods, pod)
		}
	}
	return pods, nil
}

// nodeName is what the kubelet calls this node; empty while it shows no Pod.
func (w *podWatch) nodeName() string {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	for _, pod := range w.pods {
		if pod.Spec.NodeName != "" {
			return pod.Spec.NodeName
		}
	}
	return ""
}

// restarts returns how often a container has been restarted since this watch first saw it, or last forgave it. Its whole count says little:
// the controller manager and the scheduler restart whenever the API server is away, and keep that count for life.
func (w *podWatch) restarts(pod types.UID, container string, count int32) int {
	key := string(pod) + "/" + container
	first, seen := w.baseline[key]
	if !seen || w.forgives {
		w.baseline[key], first = count, count
	}
	return int(count - first)
}
