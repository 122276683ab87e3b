package health

import (
	"context"
	"errors"
	goflag "flag"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	podsv1alpha1 "k8s.io/kubelet/pkg/apis/pods/v1alpha1"

	"github.com/perch-gitops/perch/internal/testing/kubelettest"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/kubelet"
)

func TestMain(m *testing.M) {
	goflag.Parse()
	if err := goflag.Set("test.parallel", "16"); err != nil { // these tests wait for what a kubelet does in seconds, and hardly compute
		panic(err)
	}
	os.Exit(m.Run())
}

// fakeKubelet and runtime answer over real sockets what a test tells them to.
type fakeKubelet struct {
	podsv1alpha1.UnimplementedPodsServer
	shut   bool // as before it has reached its API server
	silent bool // about its Pods, for no reason that is known
	hangs  bool // its answers never come

	pods   []*corev1.Pod                     // announced by the watch
	events chan *podsv1alpha1.WatchPodsEvent // and after them; a nil one breaks the watch
	hidden []*corev1.Pod                     // only listed, as a Pod that waits for its predecessor
}

// modifiedPods maps a servedPod to the content of its last event. It is no field, because tests copy and share their kubelets.
var modifiedPods sync.Map

type servedPod struct {
	kubelet *fakeKubelet
	uid     types.UID
}

func (k *fakeKubelet) encode(pods ...*corev1.Pod) ([][]byte, error) {
	if k.shut {
		return nil, status.Error(codes.FailedPrecondition, "Kubelet is initializing")
	}
	var encoded [][]byte
	for _, pod := range pods {
		data, err := pod.Marshal()
		if err != nil {
			return nil, err
		}
		encoded = append(encoded, data)
	}
	return encoded, nil
}

func (k *fakeKubelet) WatchPods(_ *podsv1alpha1.WatchPodsRequest, stream podsv1alpha1.Pods_WatchPodsServer) error {
	if k.hangs {
		<-stream.Context().Done()
	}
	if k.silent {
		return status.Error(codes.Unavailable, "later")
	}
	pods, err := k.encode(k.pods...)
	if err != nil {
		return err
	}
	for _, pod := range pods {
		if err := stream.Send(&podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_ADDED, Pod: pod}); err != nil {
			return err
		}
	}
	if err := stream.Send(&podsv1alpha1.WatchPodsEvent{Type: podsv1alpha1.EventType_INITIAL_SYNC_COMPLETE}); err != nil {
		return err
	}
	for {
		select {
		case <-stream.Context().Done():
			return nil
		case event := <-k.events:
			if event == nil {
				return status.Error(codes.Unavailable, "the kubelet restarts")
			}
			pod := &corev1.Pod{}
			if event.Type == podsv1alpha1.EventType_MODIFIED && pod.Unmarshal(event.Pod) == nil {
				modifiedPods.Store(servedPod{k, pod.UID}, pod)
			}
			if err := stream.Send(event); err != nil {
				return err
			}
		}
	}
}

func (k *fakeKubelet) ListPods(context.Context, *podsv1alpha1.ListPodsRequest) (*podsv1alpha1.ListPodsResponse, error) {
	current := slices.Concat(k.pods, k.hidden)
	for i, pod := range current {
		if modified, exists := modifiedPods.Load(servedPod{k, pod.UID}); exists {
			current[i] = modified.(*corev1.Pod)
		}
	}
	pods, err := k.encode(current...)
	return &podsv1alpha1.ListPodsResponse{Pods: pods}, err
}

func (k *fakeKubelet) GetPod(context.Context, *podsv1alpha1.GetPodRequest) (*podsv1alpha1.GetPodResponse, error) {
	if _, err := k.encode(); err != nil {
		return nil, err
	}
	return nil, status.Error(codes.NotFound, "no such Pod")
}

type runtime struct {
	criv1.UnimplementedRuntimeServiceServer
	sandboxes  []*criv1.PodSandbox
	containers []*criv1.Container
	hangs      bool                // when it is asked about a sandbox
	dead       bool                // it takes questions, and answers none
	left       func(time.Duration) // and is told what time it has for one; nil: nobody is
	ip         string              // of every Pod
	mounts     []*criv1.Mount      // of every container
	asked      func(string)        // is told each question to it, and to the kubelet's Pods API beside it
	executed   chan []string
	stopped    chan string
	exitReason string // of every container
	logPath    string // of every container
	exitCode   int32
	finishedAt int64
	removed    []string                 // containers
	images     criv1.ImageServiceServer // nil: it has none

	// listSandboxes replaces the field sandboxes if they change during a test.
	listSandboxes func() []*criv1.PodSandbox
}

func (r *runtime) ListPodSandbox(ctx context.Context, _ *criv1.ListPodSandboxRequest) (*criv1.ListPodSandboxResponse, error) {
	if r.dead {
		if deadline, ok := ctx.Deadline(); ok && r.left != nil {
			r.left(time.Until(deadline))
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if r.listSandboxes != nil {
		return &criv1.ListPodSandboxResponse{Items: r.listSandboxes()}, nil
	}
	return &criv1.ListPodSandboxResponse{Items: r.sandboxes}, nil
}

func (r *runtime) ListContainers(context.Context, *criv1.ListContainersRequest) (*criv1.ListContainersResponse, error) {
	return &criv1.ListContainersResponse{Containers: r.containers}, nil
}

func (r *runtime) RemoveContainer(_ context.Context, request *criv1.RemoveContainerRequest) (*criv1.RemoveContainerResponse, error) {
	r.removed = append(r.removed, request.ContainerId)
	return &criv1.RemoveContainerResponse{}, nil
}

func (r *runtime) ContainerStatus(context.Context, *criv1.ContainerStatusRequest) (*criv1.ContainerStatusResponse, error) {
	return &criv1.ContainerStatusResponse{Status: &criv1.ContainerStatus{Mounts: r.mounts, Reason: r.exitReason, LogPath: r.logPath, ExitCode: r.exitCode, FinishedAt: r.finishedAt}}, nil
}

func (r *runtime) PodSandboxStatus(ctx context.Context, _ *criv1.PodSandboxStatusRequest) (*criv1.PodSandboxStatusResponse, error) {
	if r.hangs {
		<-ctx.Done()
	}
	return &criv1.PodSandboxStatusResponse{Status: &criv1.PodSandboxStatus{Network: &criv1.PodSandboxNetworkStatus{Ip: r.ip}}}, ctx.Err()
}

func (r *runtime) ExecSync(_ context.Context, request *criv1.ExecSyncRequest) (*criv1.ExecSyncResponse, error) {
	r.executed <- append([]string{request.ContainerId}, request.Cmd...)
	return &criv1.ExecSyncResponse{}, nil
}

func (r *runtime) StopPodSandbox(_ context.Context, request *criv1.StopPodSandboxRequest) (*criv1.StopPodSandboxResponse, error) {
	r.stopped <- request.PodSandboxId
	return &criv1.StopPodSandboxResponse{}, nil
}

// newTestNode makes a node; one without a kubelet that has a Pods API if k is nil.
func newTestNode(t *testing.T, k *fakeKubelet, r *runtime, config Config) *Node {
	t.Helper()
	dir := t.TempDir()
	server := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, request any, info *grpc.UnaryServerInfo, answer grpc.UnaryHandler) (any, error) {
		if r.asked != nil {
			r.asked(path.Base(info.FullMethod))
		}
		return answer(ctx, request)
	}))
	if k != nil {
		podsv1alpha1.RegisterPodsServer(server, k)
	}
	criv1.RegisterRuntimeServiceServer(server, r)
	if r.images != nil {
		criv1.RegisterImageServiceServer(server, r.images)
	}
	socket := filepath.Join(dir, "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener) //nolint:errcheck // ended by Stop
	t.Cleanup(server.Stop)
	healthz := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(healthz.Close)
	if config.Healthz == "" {
		config.Healthz = healthz.URL
	}
	config.NodeName = "n"
	if config.CRI == "" {
		config.CRI = "unix://" + socket
	}
	config.PodsAPI = filepath.Join(dir, "none")
	if k != nil {
		config.PodsAPI = socket
	}
	n, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() }) //nolint:errcheck // the test is over
	n.kubeletVersion = func(context.Context) (string, error) { return "v1.37.2", nil }
	n.client.PollTimeout, n.limits.meterTimeout = long, long
	return n
}

// long is more than anybody needs who answers, however busy the machine. Where somebody does not, a test sets a limit itself.
const long = 5 * time.Minute

// ignoreReportTimeouts is for a test in which nothing hangs, so that a busy machine cannot cut its report short.
func ignoreReportTimeouts(n *Node) *Node {
	n.limits.reportTimeout, n.limits.syncTimeout, n.limits.reportStepTimeout = long, long, long
	return n
}

// until waits for something to become so.
func until(t *testing.T, what string, is func() bool) {
	t.Helper()
	for end := time.Now().Add(long / 2); !is(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("in vain: %s", what)
		}
	}
}

const wantedYAML = `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "etcd", "namespace": "kube-system",
"annotations": {"perch/digest": "d2", "perch/attempt": "2"}}, "spec": {"containers": [{"name": "etcd", "image": "e"PROBE}]}}`

func wanted(t *testing.T, probe string) render.Manifests {
	t.Helper()
	m, err := render.Parse("etcd.yaml", []byte(strings.ReplaceAll(wantedYAML, "PROBE", probe)))
	if err != nil {
		t.Fatal(err)
	}
	return render.Manifests{m}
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

func sandboxOf(uid, digest, attempt string) *criv1.PodSandbox {
	return &criv1.PodSandbox{Id: uid,
		Labels:      map[string]string{kubelet.LabelPodName: "etcd-n", kubelet.LabelPodNamespace: "kube-system", kubelet.LabelPodUID: uid},
		Annotations: map[string]string{"perch/digest": digest, "perch/attempt": attempt}}
}

func TestWait(t *testing.T) {
	t.Parallel()
	running := []*criv1.Container{{State: criv1.ContainerState_CONTAINER_RUNNING, Labels: map[string]string{kubelet.LabelContainerName: "etcd"}}}
	for _, c := range []struct {
		name    string
		kubelet fakeKubelet
		runtime runtime
		config  Config
		probe   string
		whole   bool
		want    string // part of the result; empty: healthy
	}{
		{name: "the wanted Pod runs, alone", kubelet: fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}},
		{name: "the Pod before it runs", kubelet: fakeKubelet{pods: []*corev1.Pod{podOf("u1", "d1", "1", true)}},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")}}, want: "still has the previous version"},
		{name: "the same content from before runs, which may be about to end", kubelet: fakeKubelet{pods: []*corev1.Pod{podOf("u1", "d2", "1", true)}},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d2", "1")}}, want: "still has the previous version"},
		{name: "it waits for its predecessor", kubelet: fakeKubelet{pods: []*corev1.Pod{podOf("u1", "d1", "1", true)}, hidden: []*corev1.Pod{podOf("u2", "d2", "2", false)}},
			want: "is waiting for its predecessor to terminate"},
		{name: "the kubelet does not have it", config: Config{Deadline: 8 * time.Second}, want: "did not accept the manifest"},
		{name: "it is not Ready", kubelet: fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", false)}}, want: "not Ready"},
		{name: "its predecessor's sandbox is still there", kubelet: fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2"), sandboxOf("u1", "d1", "1")}}, want: "1 from a previous version"},
		{name: "it has no sandbox", kubelet: fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}}, want: "0 current sandboxes"},
		{name: "the configured API server does not answer", kubelet: fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}}, whole: true,
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}, config: Config{APIServer: "https://127.0.0.1:1"}, want: "API server is unreachable"},
		{name: "the configured API server is not asked before all Pods are there", kubelet: fakeKubelet{pods: []*corev1.Pod{podOf("u2", "d2", "2", true)}},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}, config: Config{APIServer: "https://127.0.0.1:1"}},
		{name: "by the runtime: it runs", kubelet: fakeKubelet{shut: true},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, containers: running}},
		{name: "by the runtime: its container does not run", kubelet: fakeKubelet{shut: true},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}}, want: "has not been created yet"},
		{name: "by the runtime: its probe fails", kubelet: fakeKubelet{shut: true}, probe: `, "readinessProbe": {"tcpSocket": {"host": "127.0.0.1", "port": 1}}`,
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, containers: running}, config: Config{Deadline: 8 * time.Second}, want: "connection refused"},
		{name: "by the runtime: its predecessor stays, since this kubelet ends none", kubelet: fakeKubelet{shut: true},
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")}}, want: "systemctl restart kubelet"},
		{name: "by the runtime: a runtime that hangs does not hold up the deadline", kubelet: fakeKubelet{shut: true}, probe: `, "readinessProbe": {"tcpSocket": {"port": 1}}`,
			runtime: runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u2", "d2", "2")}, containers: running, hangs: true}, want: "not healthy after"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if c.config.Deadline = max(c.config.Deadline, 2*time.Second); c.want == "" {
				c.config.Deadline = long
			}
			c.config.Soak, c.config.FileCheckFrequency = time.Second/2, time.Nanosecond
			n := newTestNode(t, &c.kubelet, &c.runtime, c.config)
			ctx, cancel := context.WithTimeout(t.Context(), long)
			defer cancel()
			err := n.Wait(ctx, DesiredState{Running: wanted(t, c.probe), IsComplete: c.whole})
			var unhealthy *UnhealthyError
			if c.want == "" && err != nil || c.want != "" && (!errors.As(err, &unhealthy) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestARemovedPodIsGoneOnlyWithItsSandbox(t *testing.T) {
	t.Parallel()
	r := &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")}}
	n := newTestNode(t, &fakeKubelet{}, r, Config{Deadline: 2 * time.Second})
	err := n.Wait(t.Context(), DesiredState{Removed: wanted(t, "")})
	if err == nil || !strings.Contains(err.Error(), "was removed but still has 1 sandboxes") {
		t.Errorf("%v", err)
	}
	r.sandboxes, n.config.Deadline = nil, long
	if err := n.Wait(t.Context(), DesiredState{Removed: wanted(t, "")}); err != nil {
		t.Error(err)
	}
}

func TestWithoutWitnessesNothingIsBegunAndNobodyIsBlamed(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, &fakeKubelet{}, &runtime{}, Config{Healthz: "http://127.0.0.1:1/healthz", Deadline: time.Minute})
	if err := n.CheckReachable(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "the kubelet is unreachable") {
		t.Errorf("%v", err)
	}
	err := n.Wait(t.Context(), DesiredState{Running: wanted(t, ""), Timeout: 2 * time.Second})
	var unhealthy *UnhealthyError
	if err == nil || errors.As(err, &unhealthy) {
		t.Errorf("%v says something about the Pods", err)
	}
	n = newTestNode(t, &fakeKubelet{shut: true}, &runtime{}, Config{})
	if err := n.CheckReachable(t.Context(), nil); !errors.Is(err, ErrKubeletInitializing) {
		t.Errorf("%v", err)
	}
}

// watchOf returns a synced watch of a kubelet that has these Pods and shows them through a source.
func watchOf(t *testing.T, source kubelet.Source, pods ...*corev1.Pod) *kubelet.PodWatch {
	t.Helper()
	var k *fakeKubelet
	var config Config
	switch source {
	case kubelet.SourcePodsAPI:
		k = &fakeKubelet{pods: pods}
	case kubelet.SourcePodsEndpoint:
		config.KubeletAPI = podsServer(t, kubelettest.NewAuthority(t), kubelettest.PodList(pods...))
	}
	watch := newTestNode(t, k, &runtime{}, config).client.WatchPods(t.Context())
	t.Cleanup(watch.Stop)
	if got := watch.WaitForSync(t.Context()); got != source {
		t.Fatalf("the source is %q, want %q", got, source)
	}
	return watch
}

func TestNode_LetsTheCallerEndAnUnhealthyWait(t *testing.T) {
	t.Parallel()
	previous := &fakeKubelet{pods: []*corev1.Pod{podOf("u1", "d1", "1", true)}}
	n := newTestNode(t, previous, &runtime{sandboxes: []*criv1.PodSandbox{sandboxOf("u1", "d1", "1")}}, Config{Deadline: time.Minute})
	errReplaced := errors.New("the manifest was replaced")
	desired := DesiredState{Running: wanted(t, ""), OnUnhealthy: func(context.Context) error { return errReplaced }}
	if err := n.Wait(t.Context(), desired); !errors.Is(err, errReplaced) {
		t.Errorf("Wait() = %v, want %v", err, errReplaced)
	}
}
