//go:build e2e

// A package of its own, since fleet needs node.
package node_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/fleet"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestTheKubeletShowsItsPodsToItsClientAlone holds what a test of an agent relies on that asks the kubelet's own server.
func TestTheKubeletShowsItsPodsToItsClientAlone(t *testing.T) {
	for _, kubelet := range []string{node.NewestKubelet, node.OldKubelet} {
		t.Run(kubelet, func(t *testing.T) {
			n := node.Start(t, node.Options{Standalone: true, Kubelet: kubelet})
			answers(t, n, true, http.StatusOK)
			answers(t, n, false, http.StatusUnauthorized)
		})
	}
}

// TestAControlPlaneGovernsWhoSeesTheKubeletsPods does the same where the kubelet asks its API server what the client may do.
func TestAControlPlaneGovernsWhoSeesTheKubeletsPods(t *testing.T) {
	n := node.Start(t, node.Options{Kubelet: node.OldKubelet})
	tree := t.TempDir()
	if err := fleet.WorkTree(t.Context(), n, tree); err != nil {
		t.Fatal(err)
	}
	manifests, err := fleet.Render(tree, fleet.Overlay)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range manifests {
		if err := n.WriteManifest(name, content); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	isReady := func(p *corev1.Pod) bool { return p.Name == "kube-apiserver-"+n.Name && node.Ready(p) }
	if _, err := n.WaitForPod(ctx, isReady); err != nil {
		t.Fatal(err)
	}
	answers(t, n, false, http.StatusUnauthorized)
	if err := n.GrantKubeletClient(ctx); err != nil {
		t.Fatal(err)
	}
	pods := answers(t, n, true, http.StatusOK)
	if len(pods) != len(manifests) {
		t.Errorf("the kubelet shows %d pods, want %d", len(pods), len(manifests))
	}
}

// answers asks the kubelet's own server for its Pods, and fails the test if the status is another.
func answers(t *testing.T, n *node.Node, certified bool, want int) []corev1.Pod {
	t.Helper()
	config := &tls.Config{InsecureSkipVerify: true}
	if certified {
		pair, err := tls.LoadX509KeyPair(n.KubeletClientCert, n.KubeletClientKey)
		if err != nil {
			t.Fatal(err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.KubeletURL+"/pods", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		t.Fatalf("certified %t: the kubelet answers %s, want %d", certified, response.Status, want)
	}
	if want != http.StatusOK {
		return nil
	}
	var list corev1.PodList
	if err := json.NewDecoder(response.Body).Decode(&list); err != nil {
		t.Fatal(err)
	}
	return list.Items
}
