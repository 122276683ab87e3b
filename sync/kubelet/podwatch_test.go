package kubelet

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"

	"github.com/perch-gitops/perch/internal/testing/kubelettest"
)

// What /pods said before it fell silent is not held to be true for longer than a few seconds.
func TestAnOldAnswerIsNoEvidence(t *testing.T) {
	t.Parallel()
	var polls atomic.Int32
	list := kubelettest.PodList(podOf("u2", "d2", "2", true))
	api := podsServer(t, kubelettest.NewAuthority(t), func(w http.ResponseWriter, r *http.Request) {
		if polls.Add(1) > 1 {
			<-r.Context().Done()
			return
		}
		list(w, r)
	})
	n := newTestClient(t, nil, Config{KubeletAPI: api})
	watch := &PodWatch{changed: make(chan struct{}, 1)}
	n.pollInto(t.Context(), watch)
	if pods, err := watch.PodsByName("kube-system", "etcd-n"); err != nil || len(pods) != 1 {
		t.Fatalf("%d Pods, %v", len(pods), err)
	}
	watch.polledAt, n.PollTimeout = watch.polledAt.Add(-maxPollAge), DefaultPollTimeout
	var blind *UnavailableError
	if _, err := watch.PodsByName("kube-system", "etcd-n"); !errors.As(err, &blind) {
		t.Errorf("%v", err)
	}
	n.pollInto(t.Context(), watch)
	if watch.Source() != SourceRuntime {
		t.Errorf("judged by %q", watch.Source())
	}
}

// The stream sends all it has and breaks, so that what it left can be looked at.
func TestAStreamBeginsWithNothingOfWhatWasPolled(t *testing.T) {
	k := &fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}}
	n := newTestClient(t, k, Config{})
	old := podOf("u1", "d1", "1", true)
	watch := &PodWatch{changed: make(chan struct{}, 1)}
	watch.replacePods([]*corev1.Pod{old})
	if err := watch.consumeStream(t.Context(), podsv1alpha1.NewPodsClient(n.pods)); status.Code(err) != codes.Unavailable {
		t.Fatal(err)
	}
	pods, err := watch.PodsByName("kube-system", "etcd-n")
	if err != nil || len(pods) != 1 || pods[0].UID != "u2" || watch.Source() != SourcePodsAPI {
		t.Errorf("%d Pods, %v, judged by %q", len(pods), err, watch.Source())
	}
	event := &podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_ADDED}
	if event.Pod, err = old.Marshal(); err != nil {
		t.Fatal(err)
	}
	if err := watch.handleEvent(event, true); err != nil { // as the next one begins
		t.Fatal(err)
	}
	if _, err := watch.PodsByName("kube-system", "etcd-n"); err == nil {
		t.Error("the first of its Pods would be believed to be all")
	}
}

func TestAPollAfterAStreamIsAGap(t *testing.T) {
	watch := &PodWatch{changed: make(chan struct{}, 1), synced: true, source: SourcePodsAPI}
	if watch.replacePods(nil); !watch.WasInterrupted() {
		t.Error("what ended meanwhile would be believed to have been seen")
	}
}

// forgottenPod is the wanted one as the kubelet shows it after it has forgotten how it is.
func forgottenPod() *corev1.Pod {
	pod := podOf("u2", "d2", "2", false)
	pod.Status = corev1.PodStatus{Phase: corev1.PodPending}
	return pod
}

func TestAPodThatTheKubeletForgetsWithinASoakStaysHealthy(t *testing.T) {
	watch := &PodWatch{changed: make(chan struct{}, 1)}
	for _, pod := range []*corev1.Pod{podOf("u2", "d2", "2", true), forgottenPod(), forgottenPod()} {
		watch.replacePods([]*corev1.Pod{pod})
		pods, err := watch.PodsByName("kube-system", "etcd-n")
		if err != nil || len(pods) != 1 || pods[0].Status.Phase != corev1.PodRunning {
			t.Fatalf("%v, %v", pods, err)
		}
	}
	another := forgottenPod()
	another.UID = "u3"
	watch.replacePods([]*corev1.Pod{another})
	if pods, _ := watch.PodsByName("kube-system", "etcd-n"); pods[0].Status.Phase != corev1.PodPending {
		t.Error("a new Pod has the status of the one before")
	}
}

func TestPodsThatHaveNotAllComeInAreNotSeenYet(t *testing.T) {
	watch := &PodWatch{changed: make(chan struct{}, 1), source: SourcePodsAPI}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if watch.WaitForSync(ctx) != 0 {
		t.Error("the first of several is taken for all")
	}
	if watch.synced = true; watch.WaitForSync(t.Context()) != SourcePodsAPI {
		t.Error("all are there")
	}
}
