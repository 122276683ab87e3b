package kubelet

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"
)

// fakeKubelet serves the Pods API. Its watch sends all Pods and then breaks.
type fakeKubelet struct {
	podsv1alpha1.UnimplementedPodsServer
	pods []*corev1.Pod
	// events, if not nil, keeps the watch open, and provides the Pods of its further events.
	events chan *corev1.Pod
	// onList, if not nil, is called for each request of a list, and may fail it.
	onList func() error
}

func (k *fakeKubelet) ListPods(context.Context, *podsv1alpha1.ListPodsRequest) (*podsv1alpha1.ListPodsResponse, error) {
	if k.onList != nil {
		if err := k.onList(); err != nil {
			return nil, err
		}
	}
	return k.encodePods()
}

func (k *fakeKubelet) encodePods() (*podsv1alpha1.ListPodsResponse, error) {
	response := &podsv1alpha1.ListPodsResponse{}
	for _, pod := range k.pods {
		data, err := pod.Marshal()
		if err != nil {
			return nil, err
		}
		response.Pods = append(response.Pods, data)
	}
	return response, nil
}

func (k *fakeKubelet) WatchPods(_ *podsv1alpha1.WatchPodsRequest, stream podsv1alpha1.Pods_WatchPodsServer) error {
	response, err := k.encodePods()
	if err != nil {
		return err
	}
	for _, pod := range response.Pods {
		if err := stream.Send(&podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_ADDED, Pod: pod}); err != nil {
			return err
		}
	}
	if err := stream.Send(&podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_INITIAL_SYNC_COMPLETE}); err != nil {
		return err
	}
	if k.events != nil {
		return k.sendEvents(stream)
	}
	return status.Error(codes.Unavailable, "the kubelet restarts")
}

// newTestClient returns a client whose healthz endpoint is served by the test process. If k is nil, there is no Pods API.
func newTestClient(t *testing.T, k *fakeKubelet, config Config) *Client {
	t.Helper()
	dir := t.TempDir()
	healthz := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(healthz.Close)
	config.NodeName = "n"
	config.Healthz = healthz.URL
	config.PodsAPI = filepath.Join(dir, "s")
	config.CRI = filepath.Join(dir, "none")
	if k != nil {
		listener, err := net.Listen("unix", config.PodsAPI)
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer()
		podsv1alpha1.RegisterPodsServer(server, k)
		go server.Serve(listener) //nolint:errcheck // Stop ends it.
		t.Cleanup(server.Stop)
	}
	client, err := NewClient(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() }) //nolint:errcheck // The test is over.
	client.PollTimeout = long
	return client
}

// long is more than anybody needs who answers, however busy the machine. Where somebody does not, a test sets a limit itself.
const long = 5 * time.Minute

// until waits for something to become so.
func until(t *testing.T, what string, is func() bool) {
	t.Helper()
	for end := time.Now().Add(long / 2); !is(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("in vain: %s", what)
		}
	}
}

func podOf(uid, digest, attempt string, ready bool) *corev1.Pod {
	condition := corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse}
	if ready {
		condition.Status = corev1.ConditionTrue
	}
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "etcd-n", UID: types.UID(uid),
			Annotations: map[string]string{"perch/digest": digest, "perch/attempt": attempt}},
		Status: corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{condition}},
	}
}
