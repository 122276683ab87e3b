//go:build e2e

package clusterpolicy

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/test/framework/built"
)

// TestFleetStatus_With5000Nodes compares the bytes that cross a link with those of `kubectl get nodes`.
func TestFleetStatus_With5000Nodes(t *testing.T) {
	s := newEnrollSite(t)
	s.enroll(t, 0, "enrolled", "a")
	const count, writers = 5000, 8
	var group sync.WaitGroup
	for first := range writers {
		group.Go(func() {
			for i := first; i < count; i += writers {
				if code := s.Do(t, http.MethodPost, nodes, newBusyNode(i), nil); code != http.StatusCreated {
					t.Errorf("create a Node: status %d", code)
				}
			}
		})
	}
	group.Wait()
	kubeconfig, received := countReceivedBytes(t, s.adminKubeconfig)
	kubectl, err := built.Kubectl()
	if err != nil {
		t.Fatal(err)
	}
	testutil.Isolated(t, "", "HOME="+s.Dir).Query(kubectl, "get", "nodes", "--kubeconfig", kubeconfig).Want(0, "node-4999")
	baseline := received.Swap(0)
	status := s.run(t, 0, `"version": "1.35.0"`, "fleet", "status", "-o", "json", "--kubeconfig", kubeconfig)
	t.Logf("perch receives %d bytes, and kubectl %d", received.Load(), baseline)
	if listed := strings.Count(status, `"node-`); listed < count || received.Load() > 2*baseline {
		t.Errorf("the status lists %d kubelets, want all for at most twice the bytes", listed)
	}
}

// newBusyNode returns a Node with the 50 images that a kubelet reports. The first three run perch.
func newBusyNode(index int) corev1.Node {
	node := corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("node-", index)}}
	node.Status.NodeInfo.KubeletVersion = "v1.35.0"
	for i := range 50 {
		name := fmt.Sprintf("example.com/team/image-%d@sha256:%x", i, sha256.Sum256(fmt.Append(nil, index, i)))
		node.Status.Images = append(node.Status.Images, corev1.ContainerImage{Names: []string{name}})
	}
	if index < 3 {
		node.Labels = map[string]string{fleet.LabelGroup: "default"}
		node.Annotations = map[string]string{fleet.AnnotationKubernetes: `{"version": "1.37.2"}`}
	}
	return node
}

// countReceivedBytes returns a copy of a kubeconfig that leads through a relay, and the counter of what its clients receive.
func countReceivedBytes(t *testing.T, kubeconfig string) (string, *byteCounter) {
	content, readErr := os.ReadFile(filepath.Clean(kubeconfig))
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err := errors.Join(readErr, err); err != nil {
		t.Fatal(err)
	}
	server := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(string(content))
	received := &byteCounter{}
	var relays sync.WaitGroup
	relay := func(to net.Conn, from io.Reader) {
		_, _ = io.Copy(to, from) // The client reports a failure.
		_ = to.Close()
	}
	relays.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if upstream, err := new(net.Dialer).DialContext(t.Context(), "tcp", server); err == nil {
				relays.Go(func() { relay(upstream, client) })
				relays.Go(func() { relay(client, io.TeeReader(upstream, received)) })
			}
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		relays.Wait()
	})
	if err := os.WriteFile(kubeconfig+".relayed", bytes.ReplaceAll(content, []byte(server), []byte(listener.Addr().String())), 0o600); err != nil {
		t.Fatal(err)
	}
	return kubeconfig + ".relayed", received
}

type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(data []byte) (int, error) {
	c.Add(int64(len(data)))
	return len(data), nil
}
