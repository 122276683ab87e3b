package kubelet

import (
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
)

func (k *fakeKubelet) sendEvents(stream podsv1alpha1.Pods_WatchPodsServer) error {
	for {
		select {
		case <-stream.Context().Done():
			return nil
		case pod := <-k.events:
			data, err := pod.Marshal()
			if err != nil {
				return err
			}
			if err := stream.Send(&podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_MODIFIED, Pod: data}); err != nil {
				return err
			}
		}
	}
}

func TestPodWatch_CorrectsAnOutdatedLastEvent(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		isReady     bool
		failedLists int32
	}{
		"the Pod is ready":     {isReady: true},
		"the Pod is not ready": {},
		"the first list fails": {isReady: true, failedLists: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var lists atomic.Int32
			k := &fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", tt.isReady)}, events: make(chan *corev1.Pod, 1)}
			k.onList = func() error {
				if lists.Add(1) <= tt.failedLists {
					return status.Error(codes.ResourceExhausted, "too many requests")
				}
				return nil
			}
			k.events <- podOf("u2", "d2", "2", !tt.isReady)
			watch := newTestClient(t, k, Config{}).WatchPods(t.Context())
			defer watch.Stop()
			until(t, "the cache has the listed status", func() bool {
				hasListed := lists.Load() > tt.failedLists
				pods, _ := watch.PodsByName("kube-system", "etcd-n")
				return hasListed && len(pods) == 1 && isReady(pods[0]) == tt.isReady
			})
		})
	}
}

func TestPodWatch_TakesOnlyCurrentAndKnownPodsFromAList(t *testing.T) {
	watch := &PodWatch{pods: map[types.UID]*corev1.Pod{"u1": podOf("u1", "d1", "1", true)}}
	listed := []*corev1.Pod{podOf("u1", "d1", "1", false), podOf("u2", "d2", "2", false)}
	events, _ := watch.countEvents()
	if err := watch.handleEvent(&podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_INITIAL_SYNC_COMPLETE}, false); err != nil {
		t.Fatal(err)
	}
	if watch.refreshPods(listed, events) || !isReady(watch.pods["u1"]) {
		t.Error("a list from before the last event has replaced a Pod")
	}
	if !watch.refreshPods(listed, events+1) || len(watch.pods) != 1 || isReady(watch.pods["u1"]) {
		t.Errorf("the cache has %v, want only the listed version of its own Pod", watch.pods)
	}
}

func TestPodWatch_ListsOnlyAfterEventsOfStaticPods(t *testing.T) {
	for source, isStatic := range map[string]bool{ConfigSourceFile: true, ConfigSourceURL: true, ConfigSourceAPI: false} {
		t.Run(source, func(t *testing.T) {
			watch := &PodWatch{pods: map[types.UID]*corev1.Pod{}, received: make(chan struct{}, 1), synced: true}
			sent, listed := podOf("u1", "d1", "1", true), podOf("u1", "d1", "1", false)
			sent.Annotations[AnnotationConfigSource] = source
			listed.Annotations[AnnotationConfigSource] = source
			data, err := sent.Marshal()
			if err != nil {
				t.Fatal(err)
			}
			event := &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_MODIFIED, Pod: data}
			if err := watch.handleEvent(event, false); err != nil {
				t.Fatal(err)
			}
			if wantsList := len(watch.received) > 0; wantsList != isStatic {
				t.Errorf("the event asks for a list: %t, want %t", wantsList, isStatic)
			}
			if isOutdated := !watch.refreshPods([]*corev1.Pod{listed}, 0); isOutdated != isStatic {
				t.Errorf("the event outdates an earlier list: %t, want %t", isOutdated, isStatic)
			}
			if !isReady(watch.pods["u1"]) {
				t.Error("a list from before the event has replaced the Pod")
			}
		})
	}
}

func TestPodWatch_KeepsAReadyStatusThatAListHasLost(t *testing.T) {
	for _, wasReady := range []bool{true, false} {
		watch := &PodWatch{pods: map[types.UID]*corev1.Pod{"u1": podOf("u1", "d1", "1", wasReady)}}
		lost := podOf("u1", "d1", "1", false)
		lost.Status = corev1.PodStatus{Phase: corev1.PodPending}
		watch.refreshPods([]*corev1.Pod{lost}, 0)
		if got := watch.pods["u1"]; IsStatusMissing(got) == wasReady {
			t.Errorf("a Pod that was ready (%t) has the status %+v", wasReady, got.Status)
		}
	}
}
