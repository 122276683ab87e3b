package clients

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
)

// startInformer calls handle for each added or updated object until ctx is done. It returns after the initial list has
// been handled.
func (r *Recorder) startInformer(ctx context.Context, resource dynamic.ResourceInterface, selector string, handle func(*unstructured.Unstructured)) error {
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: &cache.ListWatch{
			ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
				options.LabelSelector = selector
				return resource.List(ctx, options)
			},
			WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
				options.LabelSelector = selector
				return resource.Watch(ctx, options)
			},
		},
		ObjectType: &unstructured.Unstructured{},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc:    func(object any) { handle(object.(*unstructured.Unstructured)) },
			UpdateFunc: func(_, object any) { handle(object.(*unstructured.Unstructured)) },
		},
	})
	r.watchers.Go(func() { informer.RunWithContext(ctx) })
	syncCtx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if !cache.WaitForCacheSync(syncCtx.Done(), informer.HasSynced) {
		return fmt.Errorf("wait for the informer of %q: %w", selector, syncCtx.Err())
	}
	return nil
}

// watchEndpoints follows the kubernetes Service, and returns a function that picks the URL of a random endpoint.
func (r *Recorder) watchEndpoints(ctx context.Context, client dynamic.Interface) (func() (string, error), error) {
	var servers atomic.Pointer[[]string]
	servers.Store(new([]string))
	resource := client.Resource(discoveryv1.SchemeGroupVersion.WithResource("endpointslices")).Namespace(metav1.NamespaceDefault)
	err := r.startInformer(ctx, resource, discoveryv1.LabelServiceName+"=kubernetes", func(object *unstructured.Unstructured) {
		var slice discoveryv1.EndpointSlice
		var urls []string
		if runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &slice) == nil {
			for _, endpoint := range slice.Endpoints {
				urls = append(urls, "https://"+net.JoinHostPort(endpoint.Addresses[0], strconv.Itoa(int(*slice.Ports[0].Port))))
			}
		}
		servers.Store(&urls)
	})
	return func() (string, error) {
		urls := *servers.Load()
		if len(urls) == 0 {
			return "", errors.New("the kubernetes Service has no endpoints")
		}
		return urls[rand.IntN(len(urls))], nil
	}, err
}

// LeaderElected lists the components whose leaders are observed.
var LeaderElected = []string{"kube-controller-manager", "kube-scheduler"}

// leaderWatcher records the longest interval between two renewals of each Lease. An idle leader renews every two seconds,
// so the interval overstates the time without a leader by up to that much.
type leaderWatcher struct {
	mutex       sync.Mutex
	lastRenewal map[string]time.Time
	longestGap  map[string]time.Duration
	stopped     time.Time
}

func (r *Recorder) watchLeaders(ctx context.Context, client dynamic.Interface) (*leaderWatcher, error) {
	w := &leaderWatcher{lastRenewal: map[string]time.Time{}, longestGap: map[string]time.Duration{}}
	resource := client.Resource(coordinationv1.SchemeGroupVersion.WithResource("leases")).Namespace(metav1.NamespaceSystem)
	return w, r.startInformer(ctx, resource, "", w.record)
}

func (w *leaderWatcher) record(object *unstructured.Unstructured) {
	var lease coordinationv1.Lease
	if runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &lease) != nil {
		return
	}
	// Releasing a Lease also sets its renewal time, but clears the holder.
	hasHolder := lease.Spec.HolderIdentity != nil && *lease.Spec.HolderIdentity != ""
	if !hasHolder || lease.Spec.RenewTime == nil {
		return
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if last, isKnown := w.lastRenewal[lease.Name]; isKnown {
		w.longestGap[lease.Name] = max(w.longestGap[lease.Name], lease.Spec.RenewTime.Sub(last))
	}
	w.lastRenewal[lease.Name] = lease.Spec.RenewTime.Time
}

// longestGaps returns the longest interval of each component, including the one that is open at the first call.
func (w *leaderWatcher) longestGaps() map[string]time.Duration {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.stopped.IsZero() {
		w.stopped = time.Now()
	}
	gaps := map[string]time.Duration{}
	for _, name := range LeaderElected {
		gaps[name] = max(w.longestGap[name], w.stopped.Sub(w.lastRenewal[name]))
	}
	return gaps
}
