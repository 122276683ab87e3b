package images

import (
	"bytes"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	criv1 "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/klog/v2"

	"github.com/perch-gitops/perch/render"
)

func TestARuntimeThatStartsAMomentLaterIsWaitedFor(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	p := New(dial(t, socket), t.TempDir(), VerificationConfig{})
	server := grpc.NewServer()
	criv1.RegisterImageServiceServer(server, &runtime{})
	started := make(chan struct{})
	time.AfterFunc(time.Second/2, func() {
		defer close(started)
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Error(err)
			return
		}
		go server.Serve(listener) //nolint:errcheck // ended by Stop
	})
	defer server.Stop()
	defer func() { <-started }()
	if err := p.EnsureImages(t.Context(), render.Manifests{pod(t, "p", containers(`{"name": "e", "image": "e:1"}`))}, nil); err != nil {
		t.Error(err)
	}
}

// Kubernetes writes what it ignores to klog, which is stderr.
func TestAnEntryThatIsNoRegistryIsNotLogged(t *testing.T) {
	var log bytes.Buffer
	klog.LogToStderr(false)
	klog.SetOutput(&log)
	defer klog.LogToStderr(true)
	root := t.TempDir()
	write(t, filepath.Join(root, "config.json"), `{"auths": {"https://u:hunter2@r.test:x": {}}}`)
	p := newTestPuller(t, &runtime{}, root)
	if err := p.EnsureImages(t.Context(), render.Manifests{pod(t, "p", containers(`{"name": "e", "image": "r.test/e:1"}`))}, nil); err != nil {
		t.Error(err)
	}
	klog.Flush()
	if strings.Contains(log.String(), "hunter2") {
		t.Error(log.String())
	}
}
