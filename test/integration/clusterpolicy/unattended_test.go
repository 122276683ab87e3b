//go:build e2e

package clusterpolicy

import (
	"bytes"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/sirupsen/logrus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

func TestEnroll_Unattended(t *testing.T) {
	s := newEnrollSite(t)
	kubeconfig := s.Kubeconfig(t, "timer", pkix.Name{CommonName: "timer", Organization: []string{"admins"}})
	runTimer := func(t *testing.T, code int, text string) {
		t.Helper()
		s.enroll(t, code, text, "--unattended", "--prune", "--selector", "pool", "--kubeconfig", kubeconfig)
	}
	send := func(t *testing.T, method, path string, body any) {
		t.Helper()
		if code := s.Do(t, method, path, body, nil); code >= http.StatusMultipleChoices {
			t.Fatalf("%s %s: status %d", method, path, code)
		}
	}
	addWorker := func(t *testing.T, name string) {
		send(t, http.MethodPost, nodes, with(nodeOf(name, true), m{"pool": "a"}, "metadata", "labels"))
	}

	t.Run("it grants nothing without the policy", func(t *testing.T) {
		addWorker(t, "w")
		runTimer(t, 4, "nothing was granted")
		s.wantNoRBAC(t)
	})
	s.enroll(t, 0, "enrolled", "a", "future")
	t.Run("an agent marks its Node until it is enrolled", func(t *testing.T) {
		config := s.agentConfig(t, "w", "w")
		config.Log = logrus.New()
		agent := fleet.New(config, t.TempDir())
		current := status.Node{Desired: &state.Origin{Commit: "c2", Digest: "2"}, Confirmed: &state.Origin{Commit: "c1", Digest: "1"}}
		agent.SyncStatus(t.Context(), current)
		s.run(t, 0, `"missed": "c2"`, "fleet", "status", "-o", "json", "--kubeconfig", s.adminKubeconfig)
		expectMark := func(want string) {
			t.Helper()
			var node metav1.PartialObjectMetadata
			if s.Do(t, http.MethodGet, nodes+"/w", nil, &node); !strings.Contains(node.Annotations[fleet.AnnotationUnenrolled], want) {
				t.Errorf("want %s in the mark: %v", want, node.Annotations)
			}
		}
		expectMark(`"missed":"c2","commit":"c1"`)
		unaffected := status.Node{Desired: &state.Origin{Commit: "c3", Digest: "1"}, Confirmed: current.Confirmed}
		agent.SyncStatus(t.Context(), unaffected)
		expectMark(`"commit":"c3"`)
		runTimer(t, 0, "enrolled w")
		eventually(t, "the status is published", func() bool { return agent.SyncStatus(t.Context(), current) == 0 })
		var node metav1.PartialObjectMetadata
		if s.Do(t, http.MethodGet, nodes+"/w", nil, &node); node.Labels[fleet.LabelUnenrolled]+node.Annotations[fleet.AnnotationUnenrolled] != "" {
			t.Errorf("the Node is still marked: %v", node.ObjectMeta)
		}
	})
	t.Run("it prunes only its own grants, also from an empty pool", func(t *testing.T) {
		send(t, http.MethodDelete, nodes+"/w", nil)
		runTimer(t, 0, "perch-node-w deleted")
		s.wantGrants(t, "a", "future")
	})
	t.Run("it finishes an interrupted grant", func(t *testing.T) {
		addWorker(t, "w")
		runTimer(t, 0, "enrolled w")
		send(t, http.MethodDelete, rbacPath+"clusterroles/perch-node-w", nil)
		runTimer(t, 0, "ClusterRole perch-node-w created")
		s.waitForAccess(t, "w", nil)
	})
	t.Run("a revoked node stays so, even if it registers again", func(t *testing.T) {
		send(t, http.MethodDelete, rbacPath+"clusterrolebindings/perch-node-w", nil)
		runTimer(t, 0, "was revoked")
		send(t, http.MethodDelete, nodes+"/w", nil)
		runTimer(t, 0, "")
		addWorker(t, "w")
		runTimer(t, 0, "run `perch fleet enroll w --kubeconfig "+kubeconfig+"`")
		s.waitForAccess(t, "w", apiclient.ErrNotEnrolled)
		s.enroll(t, 0, "enrolled w", "w")
		s.waitForAccess(t, "w", nil)
	})
	t.Run("three timers grant 200 nodes, and restore no shared binding", func(t *testing.T) {
		send(t, http.MethodDelete, rbacPath+"clusterrolebindings/perch-nodes", nil)
		for i := range 200 {
			addWorker(t, fmt.Sprint("pool-", i))
		}
		var timers sync.WaitGroup
		for range 3 {
			timers.Go(func() { runTimer(t, 0, "") })
		}
		timers.Wait()
		for _, resource := range []string{"clusterroles", "clusterrolebindings"} {
			if count := len(s.listRBAC(t, resource, "perch-node-pool-")); count != 200 {
				t.Errorf("%d %s exist, want 200", count, resource)
			}
		}
		s.waitForAccess(t, "w", apiclient.ErrNotEnrolled)
	})
	t.Run("with nothing to do, it sends few requests", func(t *testing.T) {
		before := len(s.AuditLog(t))
		runTimer(t, 0, "already enrolled")
		count := bytes.Count(s.AuditLog(t)[before:], []byte("\n"))
		t.Logf("%d requests", count)
		if count == 0 || count >= 20 {
			t.Errorf("it has sent %d requests, want fewer than 20", count)
		}
	})
}
