package fleet

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// A cluster that does not answer is asked less and less often, and at once in the usual way when it has answered.
func TestWhoIsNotAnsweredAsksLessAndLess(t *testing.T) {
	var l connection
	now := time.Now()
	for i, most := range []time.Duration{4 * time.Second, 8 * time.Second, 16 * time.Second, 30 * time.Second, 30 * time.Second} {
		if wait := l.recordFailure(errors.New("no"), now); wait < most/2 || wait > most {
			t.Errorf("after failure %d: %s, want half of %s at least", i+1, wait, most)
		}
	}
	if l.remainingBackoff(now) < maxBackoff/2 || l.remainingBackoff(now.Add(maxBackoff)) != 0 || l.remainingBackoff(now.Add(-24*time.Hour)) != 0 {
		t.Error("it holds back for too long, or not at all")
	}
	busy := newServer(t)
	busy.answers(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "60")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	if wait := l.recordFailure(patchOwnNode(t, openClient(t, newKubeletConfig(t, busy, "token: t"))), now); wait != time.Minute {
		t.Errorf("told to come back in a minute it does in %s", wait)
	}
	if l.recordSuccess(0); l.remainingBackoff(now) != 0 || l.recordFailure(errors.New("no"), now) > initialBackoff {
		t.Error("it holds back although it was answered")
	}
}

// While a node waits for a slot, its looks go over one connection, which is closed when no other is foreseen.
func TestOneConnectionServesAWait(t *testing.T) {
	var open, opened atomic.Int32
	server := &server{}
	server.Server = httptest.NewUnstartedServer(server)
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			open.Add(1)
			opened.Add(1)
		case http.StateClosed:
			open.Add(-1)
		}
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	node := corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}, Status: corev1.NodeStatus{Images: make([]corev1.ContainerImage, 500)}}
	server.answers(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPatch {
			_ = json.NewEncoder(w).Encode(node)
			return
		}
		_, _ = w.Write([]byte("{}"))
	})
	var l connection
	config := Config{Access: apiclient.Access{Kubeconfig: server.kubeconfig(t, "token: t"), Node: "cp-1", Namespace: "perch-system"}}
	for range 5 {
		c, err := l.getClient(config, 10*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.listNodes(t.Context(), LabelGroup); err != nil {
			t.Fatal(err)
		}
		if err := new(Cluster).patchNode(t.Context(), c, nodeMetadata{"labels": {LabelGroup: "cp"}}); err != nil {
			t.Fatal(err)
		}
		l.recordSuccess(time.Second)
	}
	if opened.Load() != 1 {
		t.Errorf("%d connections for ten requests", opened.Load())
	}
	l.recordSuccess(0)
	eventually(t, "no connection is left", func() bool { return open.Load() == 0 })
}
