//go:build e2e

package singlenode

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/node"
)

// A kubelet has its Pods from an HTTP server, and is to have them from Git.
func TestPodsOfAStaticPodURLAreTakenOver(t *testing.T) {
	t.Parallel()
	r := newRig(t, node.Options{Name: "url-1", Standalone: true}, "deadline: 60s, soak: 3s")
	port := r.freePort()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, appPod("web", 10, port)) //nolint:errcheck // the kubelet asks again
	}))
	defer server.Close()
	plain, err := os.ReadFile(r.n.KubeletConfig)
	if err != nil {
		t.Fatal(err)
	}
	r.restartsWith(string(plain) + "staticPodURL: " + server.URL + "\nhttpCheckFrequency: 1s\n")
	serves := func() bool {
		connection, err := (&net.Dialer{Timeout: time.Second}).DialContext(r.Context(), "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		return err == nil && connection.Close() == nil
	}
	r.until(time.Minute, "the Pod of the URL serves", serves)

	testutil.Run(r, binary, "init", r.git.Dir, "--node", r.n.Name, "--manifests", r.n.ManifestDir, "--static-pod-url", server.URL).Want(0)
	commit := r.git.CommitAll("take over what the URL has")
	r.start()
	r.until(time.Minute, "perch leaves it to the URL", func() bool {
		last := r.status().LastSync
		return last != nil && strings.Contains(last.Error, "staticPodURL")
	})
	if len(r.manifests()) > 0 {
		t.Fatal("it was written beside the one of the URL")
	}
	r.restartsWith(string(plain))
	r.until(2*time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
	if _, inPlace := r.manifests()["web.yaml"]; !inPlace {
		t.Errorf("in place are %v", r.manifests())
	}
	r.until(time.Minute, "the Pod of the folder serves", serves)
}

// restartsWith starts the kubelet anew with another configuration.
func (r *rig) restartsWith(config string) {
	r.Helper()
	if err := os.WriteFile(r.n.KubeletConfig, []byte(config), 0o600); err != nil {
		r.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	if err := r.n.RestartKubelet(ctx); err != nil {
		r.Fatal(err)
	}
}
