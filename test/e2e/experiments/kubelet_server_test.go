//go:build experiment

package experiments

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/node"
)

// TestKubeletServerWithoutAPIServer asks what the kubelet's own server answers to a client with a good certificate while there is no
// API server to say what that client may do: at once, when what the kubelet remembers of it is old, and after a restart.
func TestKubeletServerWithoutAPIServer(t *testing.T) {
	n := node.Start(t, node.Options{Kubelet: node.OldKubelet})
	manifests := exampleManifests(t, n)
	for name, content := range manifests {
		if err := n.WriteManifest(name, content); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	awaitReadyPods(ctx, t, n, 4)
	tl := timeline(t)
	tl.FollowProbe("kube-apiserver /readyz", n.APIServerReady)
	ask := kubeletAnswers(t, n, tl)
	ask(ctx)
	if err := n.GrantKubeletClient(ctx); err != nil {
		t.Fatal(err)
	}
	tl.Add("=== the client may")
	for ask(ctx) != http.StatusOK && ctx.Err() == nil {
		pause(ctx, time.Second)
	}
	tl.Restart()
	tl.Add("=== the API server's file is removed")
	if err := n.RemoveManifest("kube-apiserver.yaml"); err != nil {
		t.Fatal(err)
	}
	for ask(ctx) == http.StatusOK && tl.Elapsed() < 7*time.Minute {
		pause(ctx, time.Second)
	}
	for range 5 {
		ask(ctx)
	}
	if err := n.RestartKubelet(ctx); err != nil {
		t.Fatal(err)
	}
	tl.Add("=== the kubelet has restarted")
	for range 5 {
		ask(ctx)
		pause(ctx, time.Second)
	}
	tl.Add("=== the API server's file is put back")
	if err := n.WriteManifest("kube-apiserver.yaml", manifests["kube-apiserver.yaml"]); err != nil {
		t.Fatal(err)
	}
	for ask(ctx) != http.StatusOK && ctx.Err() == nil {
		pause(ctx, time.Second)
	}
}

// kubeletAnswers returns what asks for the kubelet's Pods once, and says so if the answer or the time it took is another.
func kubeletAnswers(t *testing.T, n *node.Node, tl *node.Timeline) func(context.Context) int {
	pair, err := tls.LoadX509KeyPair(n.KubeletClientCert, n.KubeletClientKey)
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}},
	}}
	last := ""
	return func(ctx context.Context) int {
		begin, code := time.Now(), 0
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.KubeletURL+"/pods", nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := client.Do(request)
		if err == nil {
			code = response.StatusCode
			_ = response.Body.Close()
		}
		took := time.Since(begin)
		if now := fmt.Sprintf("%d %v, %s", code, err, took.Round(time.Second)); now != last {
			last = now
			tl.Add("kubelet /pods: %d, error %v, after %.2fs", code, err, took.Seconds())
		}
		return code
	}
}
