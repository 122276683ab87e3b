//go:build e2e

package fleetreport

import (
	"bytes"
	"context"
	"crypto/x509/pkix"
	"fmt"
	"maps"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

type log struct {
	mutex sync.Mutex
	bytes.Buffer
}

func (l *log) Write(p []byte) (int, error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.Buffer.Write(p)
}

func (l *log) text() string {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.String()
}

// reporter runs one until the returned func is called.
func reporter(t *testing.T, kubeconfig, node string) (*fleet.Cluster, *log, func()) {
	t.Helper()
	out, logger := &log{}, logrus.New()
	logger.SetOutput(out)
	logger.SetLevel(logrus.DebugLevel)
	r := fleet.New(fleet.Config{Access: apiclient.Access{Kubeconfig: kubeconfig, Node: node, Version: "v0", Log: logger}}, "")
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.Serve(ctx)
	}()
	stop := func() { cancel(); <-ended }
	t.Cleanup(stop)
	return r, out, stop
}

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	testutil.Await(t, 4*time.Minute, what, is)
}

func (c *cluster) node(t *testing.T, name string) corev1.Node {
	t.Helper()
	var found corev1.Node
	if code := c.Do(t, http.MethodGet, "/api/v1/nodes/"+name, nil, &found); code != http.StatusOK {
		t.Fatalf("node %s: %d", name, code)
	}
	return found
}

// events are those that kubectl describe node would show, the oldest first.
func (c *cluster) events(t *testing.T, name string) []corev1.Event {
	t.Helper()
	var found corev1.EventList
	c.Do(t, http.MethodGet, "/api/v1/events?fieldSelector=involvedObject.kind=Node,involvedObject.name="+name+",involvedObject.uid="+name, nil, &found)
	slices.SortFunc(found.Items, func(a, b corev1.Event) int { return a.EventTime.Compare(b.EventTime.Time) })
	return found.Items
}

func TestAClusterIsToldWhatBecomesOfItsNode(t *testing.T) {
	c := startCluster(t)
	began := time.Now().Truncate(time.Second)
	for _, name := range []string{"cp-1", "cp-2"} {
		object := corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{"somebody/else": "x"}, Labels: map[string]string{"kubernetes.io/hostname": name}}}
		object.APIVersion, object.Kind = "v1", "Node"
		if code := c.Do(t, http.MethodPost, "/api/v1/nodes", object, nil); code != http.StatusCreated {
			t.Fatalf("create node %s: %d", name, code)
		}
	}
	own := c.KubeletConf(t, "cp-1")
	r, out, stop := reporter(t, own, "cp-1")
	stored := status.Summary{Outcome: "RolledBack", Message: "etcd crashes", Confirmed: state.Origin{Commit: "c1", Digest: "d1"}, Since: began}
	r.Report(stored, fleet.Event{ID: "1", Reason: "RolledBack", Warning: true, Message: "commit c2: etcd crashes", Time: time.Now()})

	t.Run("annotations and events appear", func(t *testing.T) {
		eventually(t, "an event", func() bool { return len(c.events(t, "cp-1")) == 1 })
		found := c.node(t, "cp-1")
		want := map[string]string{"somebody/else": "x", fleet.AnnotationOutcome: "RolledBack", fleet.AnnotationMessage: "etcd crashes", fleet.AnnotationCommit: "c1",
			fleet.AnnotationDigest: "d1", fleet.AnnotationSince: began.UTC().Format(time.RFC3339)}
		if !maps.Equal(found.Annotations, want) {
			t.Errorf("annotations are %v, want %v", found.Annotations, want)
		}
		if found.Labels["kubernetes.io/hostname"] != "cp-1" || !slices.ContainsFunc(found.ManagedFields, func(f metav1.ManagedFieldsEntry) bool { return f.Manager == "perch" }) {
			t.Errorf("labels are %v, fields are managed by %v", found.Labels, found.ManagedFields)
		}
		e := c.events(t, "cp-1")[0]
		if e.Reason != "RolledBack" || e.Type != "Warning" || e.Message != "commit c2: etcd crashes" || e.ReportingController != "perch" || e.ReportingInstance != "cp-1" {
			t.Errorf("the event is %+v", e)
		}
	})
	t.Run("the same again is asked for once", func(t *testing.T) {
		before := c.asked(t, "cp-1")
		for range 100 {
			r.Report(stored)
		}
		time.Sleep(3 * time.Second)
		if after := c.asked(t, "cp-1"); before != 2 || after != before {
			t.Errorf("%d requests, then %d more of a node where nothing changes", before, after-before)
		}
	})
	t.Run("an event that is reported twice is there once", func(t *testing.T) {
		again, _, end := reporter(t, own, "cp-1") // of an agent that did not see the answer
		again.Report(stored, fleet.Event{ID: "1", Reason: "RolledBack", Warning: true, Message: "commit c2: etcd crashes", Time: time.Now()})
		eventually(t, "two more requests", func() bool { return c.asked(t, "cp-1") == 4 })
		end()
		if n := len(c.events(t, "cp-1")); n != 1 {
			t.Errorf("%d events", n)
		}
	})
	t.Run("no other node can be annotated", func(t *testing.T) {
		wrong, said, end := reporter(t, own, "cp-2")
		wrong.Report(stored)
		eventually(t, "a warning", func() bool { return strings.Contains(said.text(), "level=warning") }) // after a few refusals
		end()
		if found := c.node(t, "cp-2").Annotations; len(found) != 1 {
			t.Errorf("annotations are %v", found)
		}
		if n := strings.Count(said.text(), "level=warning"); n != 1 || !strings.Contains(said.text(), "this agent's own identity") {
			t.Errorf("%d warnings:\n%s", n, said.text())
		}
	})
	t.Run("a credential that may only create Events of the core group, as a kubelet's before Kubernetes 1.35", func(t *testing.T) {
		const name = "before-1.35"
		may := rbacv1.ClusterRole{TypeMeta: metav1.TypeMeta{APIVersion: "rbac.authorization.k8s.io/v1", Kind: "ClusterRole"}, ObjectMeta: metav1.ObjectMeta{Name: name}, Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{""}, Resources: []string{"nodes"}, Verbs: []string{"create", "get", "list", "watch", "update", "patch"}},
			{APIGroups: []string{""}, Resources: []string{"events"}, Verbs: []string{"create", "update", "patch"}},
		}}
		who := rbacv1.ClusterRoleBinding{TypeMeta: metav1.TypeMeta{APIVersion: "rbac.authorization.k8s.io/v1", Kind: "ClusterRoleBinding"}, ObjectMeta: metav1.ObjectMeta{Name: name}, RoleRef: rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: name},
			Subjects: []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: "User", Name: name}}}
		for kind, object := range map[string]any{"clusterroles": may, "clusterrolebindings": who} {
			if code := c.Do(t, http.MethodPost, "/apis/rbac.authorization.k8s.io/v1/"+kind, object, nil); code != http.StatusCreated {
				t.Fatalf("%s: %d", kind, code)
			}
		}
		older, said, end := reporter(t, c.Kubeconfig(t, name, pkix.Name{CommonName: name}), "cp-2")
		older.Report(stored, fleet.Event{ID: "1", Reason: "RolledBack", Warning: true, Message: "commit c2: etcd crashes", Time: time.Now()})
		eventually(t, "an event", func() bool { return len(c.events(t, "cp-2")) == 1 })
		end()
		e := c.events(t, "cp-2")[0]
		if e.Reason != "RolledBack" || e.Type != "Warning" || e.Message != "commit c2: etcd crashes" || e.ReportingController != "perch" || e.EventTime.IsZero() {
			t.Errorf("the event is %+v; said:\n%s", e, said.text())
		}
	})
	t.Run("a node that is not there is not made", func(t *testing.T) {
		early, said, end := reporter(t, c.KubeletConf(t, "cp-3"), "cp-3")
		early.Report(stored)
		eventually(t, "an answer", func() bool { return strings.Contains(said.text(), "404 Not Found") })
		end()
		if code := c.Do(t, http.MethodGet, "/api/v1/nodes/cp-3", nil, nil); code != http.StatusNotFound {
			t.Errorf("there is a node: %d", code)
		}
	})
	t.Run("an API server that goes away and comes back", func(t *testing.T) {
		goroutines := runtime.NumGoroutine()
		c.KillAPIServer()
		worst := time.Duration(0)
		for i := range 200 {
			started := time.Now()
			r.Report(status.Summary{Outcome: "Degraded", Message: fmt.Sprint("old ", i), Since: began}, fleet.Event{ID: fmt.Sprint("x", i), Reason: "Degraded", Warning: true, Message: fmt.Sprint("old ", i), Time: time.Now()})
			worst = max(worst, time.Since(started))
			time.Sleep(20 * time.Millisecond)
		}
		r.Report(status.Summary{Outcome: "Confirmed", Confirmed: state.Origin{Commit: "c3", Digest: "d3"}, Since: began}, fleet.Event{ID: "y", Reason: "Recovered", Message: "Recovered", Time: time.Now()})
		if worst > 5*time.Second { // a request would be waited for twice as long
			t.Errorf("to report took up to %s", worst)
		}
		if n := runtime.NumGoroutine(); n > goroutines+5 {
			t.Errorf("%d goroutines, %d before", n, goroutines)
		}
		c.StartAPIServer(t)
		back := time.Now()
		eventually(t, "the newest state", func() bool { return c.node(t, "cp-1").Annotations[fleet.AnnotationCommit] == "c3" })
		eventually(t, "the newest event", func() bool { found := c.events(t, "cp-1"); return found[len(found)-1].Reason == "Recovered" })
		t.Logf("to report took up to %s while there was no API server; it was told %s after it was back", worst, time.Since(back))
		found := c.node(t, "cp-1").Annotations
		if found[fleet.AnnotationOutcome] != "Confirmed" || found[fleet.AnnotationMessage] != "" || found["somebody/else"] != "x" {
			t.Errorf("annotations are %v", found)
		}
		for _, line := range strings.Split(out.text(), "\n") {
			if strings.Contains(line, "level=") && !strings.Contains(line, "level=debug") {
				t.Errorf("an API server that is away is no news: %s", line)
			}
		}
	})
	t.Run("a rotated credential is found", func(t *testing.T) {
		c.KubeletConf(t, "cp-1") // a new key pair under the same names
		r.Report(status.Summary{Outcome: "Confirmed", Confirmed: state.Origin{Commit: "c4", Digest: "d4"}, Since: began})
		eventually(t, "a newer state", func() bool { return c.node(t, "cp-1").Annotations[fleet.AnnotationCommit] == "c4" })
	})
	stop()
}
