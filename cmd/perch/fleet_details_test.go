package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/status"
)

// requestLog collects text from the handlers of a server.
type requestLog struct {
	mutex sync.Mutex
	text  string
}

func (l *requestLog) add(text string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.text += text
}

func (l *requestLog) String() string {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.text
}

func TestOutput_AppearsOnlyInTheStatusOfTheNode(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	var requests requestLog
	s.interceptor.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // The cluster rejects an incomplete body.
		requests.add(r.URL.Path + " " + string(body) + "\n")
		r.Body = io.NopCloser(bytes.NewReader(body))
		s.cluster.ServeHTTP(w, r)
	})))
	var notifications requestLog
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // The test waits for a complete body.
		notifications.add(string(body))
	}))
	t.Cleanup(receiver.Close)
	s.stop()
	s.output = "hunter2"
	s.start("", "heal\nnotifications: [{url: "+receiver.URL+"}]")
	s.push(fmt.Sprintf(versionOfEtcd, "666"))
	s.sync()
	s.sync()
	isSent := func() bool {
		return strings.Contains(requests.String(), `"reason":"RolledBack"`) && strings.Contains(notifications.String(), "RolledBack")
	}
	for deadline := time.Now().Add(time.Minute); !isSent(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the rollback was not reported:\n%s\n%s", &requests, &notifications)
		}
	}

	if text := s.run("status"); strings.Count(text, s.output) != 2 {
		t.Errorf("want the output of the blocked revision, and that of the running Pod:\n%s", text)
	}
	for name, text := range map[string]string{
		"the annotations, Leases and Events": requests.String(),
		"the notifications":                  notifications.String(),
		"the metrics":                        s.metrics(),
		"the report of the fleet page":       s.run("fleet", "status", "-o", "json", "--kubeconfig", filepath.Join(s.dir, "kubeconfig")),
	} {
		if strings.Contains(text, s.output) {
			t.Errorf("the output is in %s:\n%s", name, text)
		}
	}
}

func TestFleetCommands_PrintTheWholeRemedy(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	s.push("registry.k8s.io/etcd:3.5.9-0")
	s.sync()
	s.member("Refused")
	_, overrides, hasOverrides := strings.Cut(s.status().LastSync.Error, "\noverrides:")
	kubeconfig := "--kubeconfig=" + filepath.Join(s.dir, "kubeconfig")
	var result bytes.Buffer
	if code := Main([]string{"fleet", "wait", s.repo.Head(), kubeconfig, "--config", s.config}, &result, io.Discard); code == cli.ExitOK || !hasOverrides {
		t.Fatalf("no guard has refused the commit: %s", &result)
	}
	for _, text := range []string{result.String(), s.run("fleet", "status", kubeconfig)} {
		if !strings.Contains(text, strings.ReplaceAll(overrides, "\n", "\n  ")) || !strings.Contains(text, "run `perch status`") {
			t.Errorf("want the next command, and these overrides:%s\ngot:\n%s", overrides, text)
		}
	}
}

// leaderPath is the Lease that agents may not read.
const leaderPath = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler"

// newSiteWithoutLeader returns a site whose scheduler's Lease is stale, and the requests with the token "admin".
func newSiteWithoutLeader(t *testing.T) (*site, *requestLog) {
	t.Helper()
	s := newSite(t, true)
	member, _ := s.member("Confirmed")
	s.stop()
	member.Overview.ControlPlane = &status.ControlPlane{Leases: []status.Lease{{Namespace: "kube-system", Name: "kube-scheduler"}}}
	overview, err := json.Marshal(member.Overview)
	if err != nil {
		t.Fatal(err)
	}
	body := fmt.Sprintf(`{"metadata": {"annotations": {%q: %q}}}`, fleet.AnnotationOverview, overview)
	patch := httptest.NewRequestWithContext(t.Context(), http.MethodPatch, "/api/v1/nodes/cp-1", strings.NewReader(body))
	patch.Header.Set("Content-Type", "application/merge-patch+json")
	s.cluster.ServeHTTP(httptest.NewRecorder(), patch)
	requests := &requestLog{}
	s.interceptor.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch token := r.Header.Get("Authorization"); {
		case token == "Bearer admin":
			requests.add(r.Method + " " + r.URL.RequestURI())
			w.Header().Set("Content-Type", "application/json")
			io.WriteString(w, `{"spec": {"renewTime": "2020-01-01T00:00:00.000000Z"}}`) //nolint:errcheck // The client reports it.
		case token == "Bearer expired":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == leaderPath:
			w.WriteHeader(http.StatusForbidden)
		case !strings.HasPrefix(r.URL.Path, "/api"): // This answers the check of the endpoint.
		default:
			s.cluster.ServeHTTP(w, r)
		}
	})))
	return s, requests
}

func TestFleetStatus_ReadsOnlyTheLeadersWithAdminConf(t *testing.T) {
	t.Setenv("KUBECONFIG", "")
	for name, c := range map[string]struct {
		identity, token string
		hasFlag, isRead bool
	}{
		"the kubelet's identity": {identity: "identity: kubelet", token: "admin", isRead: true},
		"the agent's kubeconfig": {identity: "kubeconfig: $DIR/kubeconfig", token: "admin", isRead: true},
		"a chosen kubeconfig":    {identity: "identity: kubelet", token: "admin", hasFlag: true},
		"an expired admin.conf":  {identity: "identity: kubelet", token: "expired"},
		"a malformed admin.conf": {identity: "identity: kubelet", token: "["},
		"no admin.conf":          {identity: "identity: kubelet"},
	} {
		t.Run(name, func(t *testing.T) {
			s, requests := newSiteWithoutLeader(t)
			config := agenttest.Config(s.dir, "source: {url: "+s.repo.Dir+"}", "kubernetes: {"+c.identity+"}")
			s.write("perch.yaml", strings.Replace(config, "kubelet: {", "kubelet: {kubeconfig: "+s.dir+"/kubeconfig, ", 1))
			if c.token != "" {
				s.write("admin.conf", strings.Replace(s.read("kubeconfig"), "token: t", "token: "+c.token, 1))
			}
			args := []string{"fleet", "status"}
			if c.hasFlag {
				args = append(args, "--kubeconfig", filepath.Join(s.dir, "kubeconfig"))
			}
			wantText := "the Lease kube-scheduler was not checked"
			wantRequests := ""
			if c.isRead {
				wantText = "has renewed its Lease"
				wantRequests = "GET " + leaderPath
			}
			if text := s.run(args...); !strings.Contains(text, wantText) || requests.String() != wantRequests {
				t.Errorf("want %q; admin.conf was used for %q:\n%s", wantText, requests, text)
			}
		})
	}
}

// A user who is not root cannot read the agent's credential, and may have a kubeconfig for another cluster.
func TestClusterFlags_NeverMixesAdminConfWithAUsersKubeconfig(t *testing.T) {
	home := t.TempDir()
	t.Setenv("KUBECONFIG", "")
	t.Setenv("HOME", home)
	if err := errors.Join(os.Mkdir(home+"/.kube", 0o700), os.WriteFile(home+"/.kube/config", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	path := agenttest.WriteConfig(t, t.TempDir(), "source: {url: $DIR}", "kubernetes: {kubeconfig: $DIR/unreadable, namespace: loaded}")
	c, err := fleetcmd.ClusterFlags{}.ToReadConfig(&cli.Options{ConfigPath: path})
	if err != nil || c.Namespace != "loaded" || c.LeaderKubeconfig != "" {
		t.Errorf("got %+v, %v", c, err)
	}
}
