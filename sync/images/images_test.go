package images

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/perch-gitops/perch/render"
)

// runtime answers over a real socket what a test tells it to. What containerd says, test/e2e/singlenode shows.
type runtime struct {
	criv1.UnimplementedImageServiceServer
	server *grpc.Server
	refuse func(context.Context, *criv1.PullImageRequest) error // nil: every pull succeeds

	// shortNameError, if set, fails every request for an image without a registry, as CRI-O does.
	shortNameError string

	mu      sync.Mutex
	present map[string]bool
	asked   []string // for their presence
	pulled  []*criv1.PullImageRequest
}

func (r *runtime) ImageStatus(_ context.Context, request *criv1.ImageStatusRequest) (*criv1.ImageStatusResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked = append(r.asked, request.Image.Image)
	if r.shortNameError != "" && !strings.Contains(request.Image.Image, "/") {
		return nil, errors.New(r.shortNameError)
	}
	if !r.present[request.Image.Image] {
		return &criv1.ImageStatusResponse{}, nil
	}
	return &criv1.ImageStatusResponse{Image: &criv1.Image{Id: "sha256:1"}}, nil
}

func (r *runtime) PullImage(ctx context.Context, request *criv1.PullImageRequest) (*criv1.PullImageResponse, error) {
	r.mu.Lock()
	r.pulled = append(r.pulled, request)
	r.mu.Unlock()
	if r.refuse != nil {
		if err := r.refuse(ctx, request); err != nil {
			return nil, err
		}
	}
	return &criv1.PullImageResponse{ImageRef: "sha256:1"}, nil
}

func (r *runtime) names() (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, request := range r.pulled {
		names = append(names, request.Image.Image)
	}
	return names
}

func newTestPuller(t *testing.T, r *runtime, kubeletRoot string) *Puller {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	r.server = grpc.NewServer()
	criv1.RegisterImageServiceServer(r.server, r)
	go r.server.Serve(listener) //nolint:errcheck // ended by Stop
	t.Cleanup(r.server.Stop)
	return New(dial(t, socket), kubeletRoot, VerificationConfig{})
}

func dial(t *testing.T, socket string) *grpc.ClientConn {
	t.Helper()
	connection, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { connection.Close() }) //nolint:errcheck // the test is over
	return connection
}

// pod is a Pod of kube-system with a spec in JSON.
func pod(t *testing.T, name, spec string) render.Manifest {
	t.Helper()
	text := `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "` + name + `", "namespace": "kube-system", "annotations": {"a": "b"}}, "spec": {` + spec + `}}`
	m, err := render.Parse(name+".yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func containers(images string) string { return `"containers": [` + images + `]` }

// A node that is next for a rollout slot asks every few seconds, for hours if it has to. Registries count pulls, and would refuse them to the kubelet, too.
func TestAnImageIsNotPulledAgainAndAgainWhileItsRevisionWaits(t *testing.T) {
	const name = "registry.k8s.io/etcd:3.7.3-0"
	r := &runtime{present: map[string]bool{name: true}}
	p := newTestPuller(t, r, t.TempDir())
	set := render.Manifests{pod(t, "p", containers(`{"name": "e", "image": "`+name+`", "imagePullPolicy": "Always"}`))}
	pulls := func(want int, when string) {
		t.Helper()
		if err := p.EnsureImages(t.Context(), set, nil); err != nil {
			t.Fatal(err)
		}
		if got := len(r.names()); got != want {
			t.Errorf("%s there were %d pulls, and not %d", when, got, want)
		}
	}
	pulls(1, "at first")
	pulls(1, "a moment later")
	r.mu.Lock()
	r.present[name] = false
	r.mu.Unlock()
	pulls(2, "once the kubelet has removed it")
	r.mu.Lock()
	r.present[name] = true
	r.mu.Unlock()
	p.pulledAt.Store(name, time.Now().Add(-recentPullTTL))
	pulls(3, "ten minutes later")
}

func TestWhatTheKubeletWouldPullIsPulled(t *testing.T) {
	const there, missing = "registry.k8s.io/etcd:3.7.3-0", "registry.k8s.io/etcd:3.6.16-0"
	const digest = "registry.k8s.io/etcd@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
	for _, c := range []struct {
		name, spec string
		pulled     []string
		want       string // part of the UnavailableError; empty: the images are there
	}{
		{name: "present and IfNotPresent", spec: containers(`{"name": "e", "image": "` + there + `", "imagePullPolicy": "IfNotPresent"}`)},
		{name: "present, by default", spec: containers(`{"name": "e", "image": "` + there + `"}`)},
		{name: "present and Never", spec: containers(`{"name": "e", "image": "` + there + `", "imagePullPolicy": "Never"}`)},
		{name: "present and Always", spec: containers(`{"name": "e", "image": "` + there + `", "imagePullPolicy": "Always"}`), pulled: []string{there}},
		{name: "missing and IfNotPresent", spec: containers(`{"name": "e", "image": "` + missing + `", "imagePullPolicy": "IfNotPresent"}`), pulled: []string{missing}},
		{name: "missing, by default", spec: containers(`{"name": "e", "image": "` + missing + `"}`), pulled: []string{missing}},
		{name: "missing and Never", spec: containers(`{"name": "e", "image": "` + missing + `", "imagePullPolicy": "Never"}`),
			want: "image " + missing + " for container e of Pod kube-system/p (imagePullPolicy Never) is unavailable: the image is not on this node"},
		{name: "without a tag", spec: containers(`{"name": "e", "image": "present"}`), pulled: []string{"present:latest"}},
		{name: "without a tag, but IfNotPresent", spec: containers(`{"name": "e", "image": "present", "imagePullPolicy": "IfNotPresent"}`)},
		{name: "tagged latest", spec: containers(`{"name": "e", "image": "present:latest"}`), pulled: []string{"present:latest"}},
		{name: "a registry with a port and no tag", spec: containers(`{"name": "e", "image": "r.test:5000/e"}`), pulled: []string{"r.test:5000/e:latest"}},
		{name: "by digest", spec: containers(`{"name": "e", "image": "` + digest + `"}`), pulled: []string{digest}},
		{name: "a name that is none", spec: containers(`{"name": "e", "image": "r.test/UPPER:1"}`), want: "invalid image name"},
		{name: "init containers and volumes, each image once",
			spec: `"volumes": [{"name": "v", "image": {"reference": "v:1"}}, {"name": "w", "image": {"reference": "w"}}, {"name": "x", "emptyDir": {}}],
				"initContainers": [{"name": "i", "image": "i:1"}], ` + containers(`{"name": "a", "image": "a:1"}, {"name": "b", "image": "i:1"}, {"name": "c", "image": "w:latest"}`),
			pulled: []string{"v:1", "w:latest", "i:1", "a:1"}},
		{name: "a volume that is present", spec: `"volumes": [{"name": "v", "image": {"reference": "present", "pullPolicy": "IfNotPresent"}}], ` + containers(`{"name": "e", "image": "`+there+`"}`)},
		{name: "a volume that must not be pulled", spec: `"volumes": [{"name": "v", "image": {"reference": "v:1", "pullPolicy": "Never"}}], ` + containers(`{"name": "e", "image": "`+there+`"}`),
			want: "image v:1 for volume v of Pod"},
		{name: "one that must not be pulled comes after others", want: "image n:1 for init container n",
			spec: `"initContainers": [{"name": "m", "image": "m:1"}, {"name": "n", "image": "n:1", "imagePullPolicy": "Never"}], ` + containers(`{"name": "e", "image": "`+missing+`"}`)},
		{name: "what one container pulls another one finds",
			spec:   containers(`{"name": "n", "image": "n:1", "imagePullPolicy": "Never"}, {"name": "i", "image": "n:1"}`),
			pulled: []string{"n:1"}},
		{name: "the policy that pulls decides",
			spec:   containers(`{"name": "i", "image": "` + there + `"}, {"name": "a", "image": "` + there + `", "imagePullPolicy": "Always"}`),
			pulled: []string{there}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := &runtime{present: map[string]bool{there: true, "present:latest": true}}
			err := newTestPuller(t, r, t.TempDir()).EnsureImages(t.Context(), render.Manifests{pod(t, "p", c.spec)}, nil)
			var unavailable *UnavailableError
			if c.want == "" && err != nil || c.want != "" && (!errors.As(err, &unavailable) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			if !slices.Equal(r.names(), c.pulled) {
				t.Errorf("pulled %q, want %q", r.names(), c.pulled)
			}
		})
	}
}

func TestAnImageOfTwoPodsIsPulledOnceForTheFirst(t *testing.T) {
	r := &runtime{}
	var seen []Progress
	set := render.Manifests{pod(t, "a", containers(`{"name": "e", "image": "e:1"}`)), pod(t, "b", containers(`{"name": "e", "image": "e:1"}, {"name": "f", "image": "f:1"}`))}
	if err := newTestPuller(t, r, t.TempDir()).EnsureImages(t.Context(), set, func(p Progress) { p.Elapsed = 0; seen = append(seen, p) }); err != nil {
		t.Fatal(err)
	}
	want := []Progress{
		{Image: "e:1", Pod: "kube-system/a", Number: 1, Total: 2}, {Image: "e:1", Pod: "kube-system/a", Number: 1, Total: 2, Done: true},
		{Image: "f:1", Pod: "kube-system/b", Number: 2, Total: 2}, {Image: "f:1", Pod: "kube-system/b", Number: 2, Total: 2, Done: true},
	}
	if !slices.Equal(seen, want) {
		t.Errorf("got %v, want %v", seen, want)
	}
	if request := r.pulled[0]; request.Image.Annotations["a"] != "b" || request.SandboxConfig.Metadata.Namespace != "kube-system" || request.Auth != nil {
		t.Errorf("asked %v", request)
	}
}

func TestAPullThatHangsIsEndedAndReported(t *testing.T) {
	r := &runtime{refuse: func(ctx context.Context, _ *criv1.PullImageRequest) error { <-ctx.Done(); return ctx.Err() }}
	p := newTestPuller(t, r, t.TempDir())
	p.pullTimeout, p.progressInterval = 2*time.Second, time.Second/20 // many more than the three that are wanted
	calls := 0
	set := render.Manifests{pod(t, "p", containers(`{"name": "e", "image": "e:1"}`))}
	patient, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	err := p.EnsureImages(patient, set, func(progress Progress) {
		if calls++; progress.Done {
			t.Errorf("it is not done: %v", progress)
		}
	})
	var unavailable *UnavailableError
	if !errors.As(err, &unavailable) || !strings.Contains(err.Error(), "timed out after 2s") {
		t.Errorf("got %v", err)
	}
	if calls < 3 {
		t.Errorf("progress was called %d times", calls)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second/5)
	defer cancel()
	p.pullTimeout = time.Hour
	if err := p.EnsureImages(ctx, set, nil); !errors.Is(err, context.DeadlineExceeded) || errors.As(err, &unavailable) {
		t.Errorf("the context ended, got %v", err)
	}
	stopped := errors.New("perch is told to stop")
	cancelled, stop := context.WithCancelCause(t.Context())
	stop(stopped)
	if err := p.EnsureImages(cancelled, set, nil); !errors.Is(err, stopped) {
		t.Errorf("the context was cancelled, got %v", err)
	}
}

func TestARuntimeThatDoesNotAnswerIsNoWordOnAnImage(t *testing.T) {
	set := render.Manifests{pod(t, "p", containers(`{"name": "e", "image": "e:1"}`))}
	r := &runtime{}
	p := newTestPuller(t, r, t.TempDir())
	r.refuse = func(ctx context.Context, _ *criv1.PullImageRequest) error {
		go r.server.Stop() // as containerd that is restarted during a pull
		<-ctx.Done()       // nobody can be answered any more
		return nil
	}
	var unavailable *UnavailableError
	for range 2 {
		err := p.EnsureImages(t.Context(), set, nil)
		if !errors.Is(err, ErrRuntimeUnreachable) || errors.As(err, &unavailable) || !strings.Contains(err.Error(), "the container runtime is unreachable at unix://") {
			t.Errorf("got %v", err)
		}
	}
	p = newTestPuller(t, &runtime{refuse: func(context.Context, *criv1.PullImageRequest) error {
		return status.Error(codes.Unavailable, "RegistryUnavailable: 503")
	}}, t.TempDir())
	if err := p.EnsureImages(t.Context(), set, nil); !errors.As(err, &unavailable) || unavailable.Reason != "RegistryUnavailable: 503" {
		t.Errorf("a registry that is not available: got %v", err)
	}
}

func TestAnEmptySetHasItsImages(t *testing.T) {
	p := New(dial(t, "/no/such/socket"), "/nowhere", VerificationConfig{})
	if err := p.EnsureImages(t.Context(), render.Manifests{{Namespace: "kube-system", Name: "adopted"}}, nil); err != nil {
		t.Error(err)
	}
}

func TestProgressReadsAsASentence(t *testing.T) {
	p := Progress{Image: "registry.k8s.io/etcd:3.7.3-0", Pod: "kube-system/etcd", Number: 1, Total: 3}
	const begun = "pulling registry.k8s.io/etcd:3.7.3-0 for kube-system/etcd (1 of 3)"
	if p.String() != begun {
		t.Error(p)
	}
	if p.Elapsed = 12*time.Second + 100*time.Millisecond; p.String() != begun+", 12 s" {
		t.Error(p)
	}
	if p.Done = true; p.String() != "pulled registry.k8s.io/etcd:3.7.3-0 for kube-system/etcd (1 of 3), 12 s" {
		t.Error(p)
	}
}
