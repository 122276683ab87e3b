package node

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
)

// Registry serves images on loopback, over plain http, which containerd takes from there.
type Registry struct {
	Address string // 127.0.0.1:port; image names begin with it

	images http.Handler

	mu             sync.Mutex
	server         *http.Server // nil while it is down
	user, password string
	delay          time.Duration
	pulls          map[string]int
}

// StartRegistry runs an empty registry for the time of a test.
func StartRegistry(t testing.TB) *Registry {
	t.Helper()
	r := &Registry{Address: "127.0.0.1:0", images: registry.New(registry.Logger(log.New(io.Discard, "", 0))), pulls: map[string]int{}}
	if err := r.Up(); err != nil {
		t.Fatalf("start a registry: %v", err)
	}
	t.Cleanup(r.Down)
	return r
}

// Down ends the registry as a crash would. It keeps its images.
func (r *Registry) Down() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.server != nil {
		r.server.Close() //nolint:errcheck // of its listener; it is gone either way
		r.server = nil
	}
}

// Up starts the registry again, at its address.
func (r *Registry) Up() error {
	listener, err := net.Listen("tcp", r.Address)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Address = listener.Addr().String()
	r.server = &http.Server{Handler: r}
	go r.server.Serve(listener) //nolint:errcheck // ended by Down
	return nil
}

// Login asks pulls for these from now on. An empty user asks for nothing.
func (r *Registry) Login(user, password string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.user, r.password = user, password
}

// Delay holds back every blob this long.
func (r *Registry) Delay(by time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.delay = by
}

// Pulls is how often the manifest of an image was fetched or asked for.
func (r *Registry) Pulls(image string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pulls[image]
}

// ServeHTTP is for containerd; Push does not come this way.
func (r *Registry) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	user, password, delay := r.user, r.password, r.delay
	if repository, tag, found := strings.Cut(strings.TrimPrefix(request.URL.Path, "/v2/"), "/manifests/"); found {
		r.pulls[r.Address+"/"+repository+":"+tag]++
	}
	r.mu.Unlock()
	if u, p, _ := request.BasicAuth(); user != "" && (u != user || p != password) {
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		http.Error(w, "unauthorized", http.StatusUnauthorized)
		return
	}
	if strings.Contains(request.URL.Path, "/blobs/") {
		select {
		case <-request.Context().Done():
			return
		case <-time.After(delay):
		}
	}
	r.images.ServeHTTP(w, request)
}

// App is an image of the test application under a name of the registry's, with a tag. It can be run like App1.
func (n *Node) App(name, version string) Image {
	return Image{Name: name, Program: n.programs.helper("app"), As: "app", Env: []string{"VERSION=" + version}}
}

// Push gives the registry an image, whose name begins with its address.
func (r *Registry) Push(image Image) error {
	name, found := strings.CutPrefix(image.Name, r.Address+"/")
	repository, tag, tagged := strings.Cut(name, ":")
	if !found || !tagged {
		return fmt.Errorf("push image %s: must be %s/repository:tag", image.Name, r.Address)
	}
	var layer bytes.Buffer
	if err := writeLayer(&layer, image); err != nil {
		return err
	}
	config, err := json.Marshal(imageConfig(image, digestOf(layer.Bytes())))
	if err != nil {
		return err
	}
	const docker = "application/vnd.docker."
	blob := func(kind string, data []byte) map[string]any {
		return map[string]any{"mediaType": docker + kind, "size": len(data), "digest": "sha256:" + digestOf(data)}
	}
	manifest, err := json.Marshal(map[string]any{
		"schemaVersion": 2, "mediaType": docker + "distribution.manifest.v2+json",
		"config": blob("container.image.v1+json", config),
		"layers": []any{blob("image.rootfs.diff.tar", layer.Bytes())},
	})
	if err != nil {
		return err
	}
	for _, data := range [][]byte{layer.Bytes(), config} {
		url := fmt.Sprintf("/v2/%s/blobs/uploads/?digest=sha256:%s", repository, digestOf(data))
		if err := r.put(http.MethodPost, url, "application/octet-stream", data); err != nil {
			return fmt.Errorf("push image %s: %w", image.Name, err)
		}
	}
	if err := r.put(http.MethodPut, "/v2/"+repository+"/manifests/"+tag, docker+"distribution.manifest.v2+json", manifest); err != nil {
		return fmt.Errorf("push image %s: %w", image.Name, err)
	}
	return nil
}

func (r *Registry) put(method, url, kind string, data []byte) error {
	request := httptest.NewRequest(method, url, bytes.NewReader(data))
	request.Header.Set("Content-Type", kind)
	answer := httptest.NewRecorder()
	r.images.ServeHTTP(answer, request)
	if answer.Code/100 != 2 {
		return fmt.Errorf("%s %s: %d %s", method, url, answer.Code, answer.Body)
	}
	return nil
}

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
