package assembly

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

// settingsFixture is a node in a cluster, whose repository sets metrics.listen.
type settingsFixture struct {
	*testing.T
	repo *gittest.Repo
	file string
	node *Node
	// isClusterDown makes each request to the cluster fail.
	isClusterDown atomic.Bool
	// isUnenrolled makes the cluster deny each request.
	isUnenrolled atomic.Bool
	// brokenImages holds the images that are unhealthy.
	brokenImages map[string]bool
	cluster      http.Handler
	// host is the fixture's own loopback address, on which it serves the metrics.
	host string
}

var nextSettingsHost atomic.Int32

// newSettingsFixture returns a node that has applied its first commit.
func newSettingsFixture(t *testing.T, sections ...string) *settingsFixture {
	f := newEmptySettingsFixture(t, sections...)
	f.push("a:1", "9001")
	f.want("9001", state.SettingsApplied, "")
	return f
}

func newEmptySettingsFixture(t *testing.T, sections ...string) *settingsFixture {
	f := &settingsFixture{T: t, repo: gittest.New(t), cluster: fakes.NewCluster("cp-1"), brokenImages: map[string]bool{}}
	f.host = fmt.Sprintf("127.95.%d.%d", os.Getpid()%250, nextSettingsHost.Add(1)%250)
	f.repo.Write("kustomization.yaml", "resources: [pod.yaml]\n")
	f.file = agenttest.WriteConfig(t, t.TempDir(), append(sections, "source: {url: "+f.repo.Dir+"}")...)
	log, _ := test.NewNullLogger()
	check := func(_ context.Context, want health.DesiredState) error {
		if f.brokenImages[want.Running[0].Pod.Spec.Containers[0].Image] {
			return &health.UnhealthyError{Reason: "it crashes"}
		}
		return nil
	}
	var err error
	f.node, err = Assemble(f.load(), Options{Log: log, Dependencies: Dependencies{
		ClusterTransport: f,
		Adjust:           func(r *rollout.Dependencies, _ *agent.Dependencies) { r.Node = HealthCheckNode{r.Node, check} },
	}})
	f.check(err)
	t.Cleanup(func() { f.check(f.node.Close()) })
	var servers sync.WaitGroup
	f.node.serveMetrics(t.Context(), metrics.New("test"), &servers)
	t.Cleanup(servers.Wait)
	return f
}

func (f *settingsFixture) RoundTrip(request *http.Request) (*http.Response, error) {
	if f.isClusterDown.Load() {
		return nil, errors.New("connection refused")
	}
	recorder := httptest.NewRecorder()
	if f.isUnenrolled.Load() {
		recorder.WriteHeader(http.StatusForbidden)
		_, err := recorder.WriteString(`{"kind": "Status", "code": 403, "message": "User \"system:node:cp-1\" cannot impersonate"}`)
		return recorder.Result(), err
	}
	received := httptest.NewRequestWithContext(request.Context(), request.Method, request.URL.String(), request.Body)
	received.Header = request.Header
	f.cluster.ServeHTTP(recorder, received)
	return recorder.Result(), nil
}

func (f *settingsFixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *settingsFixture) load() config.AgentConfiguration {
	f.Helper()
	c, err := config.Load(f.file)
	f.check(err)
	return c
}

func (f *settingsFixture) loadPort() string {
	f.Helper()
	return strings.TrimPrefix(f.load().Metrics.Listen, f.host+":")
}

// push commits a Pod and the port for the metrics. Without a port, the commit has no settings.
func (f *settingsFixture) push(image, port string) (commit string) {
	var agents string
	if port != "" {
		agents = `agents: [{nodeSelector: {}, metrics: {listen: "` + f.host + ":" + port + "\"}}]\n"
	}
	f.repo.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: ., nodeSelector: {}}]\n"+
		"rollout: {groups: [{name: canary, nodeNames: [other]}, {name: own, nodeNames: [cp-1]}, {name: later, nodeSelector: {}}]}\n"+
		agents)
	f.repo.Write("pod.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: kube-system}\n"+
		`spec: {containers: [{name: a, image: "`+image+"\"}]}\n")
	return f.repo.CommitAll(image + " " + port)
}

// want syncs the node, and checks the stored port and the status.
func (f *settingsFixture) want(port string, want state.SettingsState, reason string) {
	f.Helper()
	outcome, err := f.node.Agent.Sync(f.Context())
	got := f.node.Agent.Status().Settings
	if got == nil || got.State != want || !strings.Contains(got.Reason, reason) {
		f.Fatalf("settings = %+v, want %s: %s; the sync ended with %s, %v", got, want, reason, outcome, err)
	}
	if stored := f.loadPort(); stored != port {
		f.Fatalf("metrics.listen = %q, want %q", stored, port)
	}
}

// wantNoSettings syncs the node, and checks that it has confirmed a commit without settings.
func (f *settingsFixture) wantNoSettings() {
	f.Helper()
	_, err := f.node.Agent.Sync(f.Context())
	f.check(err)
	if got := f.node.Agent.Status(); got.Confirmed == nil || got.Settings != nil {
		f.Fatalf("the node has confirmed %+v with the settings %+v, want a commit without any", got.Confirmed, got.Settings)
	}
}

func TestSettings_ObeyThePausesOfAnOperator(t *testing.T) {
	for group, holdsBack := range map[string]bool{"": true, "canary": true, "own": true, "later": false} {
		t.Run("group "+group, func(t *testing.T) {
			f := newSettingsFixture(t, "kubernetes: {kubeconfig: /unused}")
			access := f.node.newFleetConfig()
			_, err := fleet.Pause(t.Context(), access, group, rule.OperatorAction{})
			f.check(err)
			f.push("a:1", "9002")
			if holdsBack {
				f.want("9001", state.SettingsPending, "paused")
				_, _, err = fleet.Resume(t.Context(), access, group)
				f.check(err)
			}
			f.want("9002", state.SettingsApplied, "")
		})
	}
	t.Run("a cluster that does not answer may be paused", func(t *testing.T) {
		f := newSettingsFixture(t, "kubernetes: {kubeconfig: /unused}")
		f.isClusterDown.Store(true)
		f.push("a:1", "9002")
		f.want("9001", state.SettingsPending, "has not answered")
		f.isClusterDown.Store(false)
		testutil.Await(t, time.Minute, "the backoff of the cluster ends", func() bool {
			_, err := f.node.Agent.Sync(t.Context())
			return err == nil && f.loadPort() == "9002"
		})
	})
}

func TestSettings_NameAMissingEnrollment(t *testing.T) {
	f := newSettingsFixture(t, "kubernetes: {identity: kubelet}")
	f.isUnenrolled.Store(true)
	f.push("a:1", "9002")
	// Unlike pending settings, failing ones do not hold up the wait for a later commit.
	f.want("9001", state.SettingsFailing, "perch fleet enroll cp-1")
}

func TestSettings_OfARolledBackCommitAreNotApplied(t *testing.T) {
	f := newSettingsFixture(t)
	f.brokenImages["a:bad"] = true
	f.push("a:bad", "9002")
	f.want("9001", state.SettingsApplied, "")
	f.push("a:2", "9002")
	f.want("9002", state.SettingsApplied, "")
}

func TestSettings_WaitForAnUnfinishedRollback(t *testing.T) {
	f := newSettingsFixture(t)
	f.check(os.WriteFile(f.load().HoldFile, []byte("repair"), 0o600))
	f.push("a:1", "9002")
	f.want("9001", state.SettingsPending, "held")

	f.check(os.Remove(f.load().HoldFile))
	f.brokenImages["a:bad"] = true
	f.brokenImages["a:1"] = true
	f.push("a:bad", "9003")
	f.want("9001", state.SettingsPending, "a change is in progress")
	f.brokenImages["a:1"] = false
	f.want("9002", state.SettingsApplied, "")
}

func TestSettings_OfAStuckChangeOutlastALaterPoll(t *testing.T) {
	for name, c := range map[string]struct {
		image string
		ports []string
		want  string
	}{
		"the later commit is rolled back": {"a:bad", []string{"9002"}, "9001"},
		"the later commit is confirmed":   {"a:2", []string{"9002"}, "9002"},
		"the later commit has none":       {"a:2", []string{""}, ""},
		"two later commits are bad":       {"a:bad", []string{"9002", "9003"}, "9001"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newEmptySettingsFixture(t)
			wantStuck := func() {
				t.Helper()
				if outcome, err := f.node.Agent.Sync(t.Context()); f.node.Agent.Status().InProgress == nil {
					t.Fatalf("the change has ended with %s, %v", outcome, err)
				}
			}
			f.brokenImages["a:1"] = true // A first commit cannot be rolled back.
			f.brokenImages["a:bad"] = true
			f.push("a:1", "9001")
			wantStuck()
			f.check(os.WriteFile(f.load().HoldFile, []byte("repair"), 0o600))
			for _, port := range c.ports {
				f.push(c.image, port)
				wantStuck()
			}

			f.brokenImages["a:1"] = false
			f.check(os.Remove(f.load().HoldFile))
			if c.want == "" {
				f.wantNoSettings()
			} else {
				f.want(c.want, state.SettingsApplied, "")
			}
		})
	}
}

func TestSettings_OfAStuckChangeEndWithARetriedCommit(t *testing.T) {
	f := newEmptySettingsFixture(t)
	f.brokenImages["a:1"] = true // A first commit cannot be rolled back.
	f.brokenImages["a:2"] = true
	f.push("a:1", "9001")
	_, _ = f.node.Agent.Sync(t.Context()) // The later checks show the results of these syncs.
	f.check(os.WriteFile(f.load().HoldFile, []byte("repair"), 0o600))
	f.push("a:2", "")
	_, _ = f.node.Agent.Sync(t.Context())

	f.brokenImages["a:1"] = false
	f.check(os.Remove(f.load().HoldFile))
	f.want("9001", state.SettingsApplied, "")

	f.brokenImages["a:2"] = false
	_, err := f.node.Agent.Rollout.Retry([]string{f.node.Agent.Status().Rejected[0].Digest})
	f.check(err)
	f.wantNoSettings()
}

func TestSettings_NameAnOverrideThatACommitAdds(t *testing.T) {
	f := newEmptySettingsFixture(t, `metrics: {listen: "127.0.0.1:0"}`)
	own := f.loadPort()
	f.push("a:1", "")
	f.wantNoSettings()
	f.push("a:1", "9001")
	f.want(own, state.SettingsApplied, "")
	if got := f.node.Agent.Status().Settings.Overridden; !slices.Equal(got, []string{"metrics.listen"}) {
		t.Errorf("overridden = %q, want metrics.listen", got)
	}
}

func TestSettings_AreNeverShownAsAppliedTooEarly(t *testing.T) {
	f := newSettingsFixture(t)
	commit := f.push("a:2", "9002")
	published := 0
	f.node.Agent.Subscribe(func(now status.Node, _ bool) {
		if now.Confirmed.Commit != commit {
			return
		}
		published++
		// A crash at this moment would leave what is on disk.
		stored, err := status.Read(f.load().State.Dir, "")
		f.check(err)
		for _, settings := range []*state.SettingsStatus{now.Settings, stored.Settings} {
			if settings.Commit != commit || (settings.State == state.SettingsApplied && f.loadPort() != "9002") {
				t.Errorf("the status of commit %s has the settings %+v", commit, settings)
			}
		}
	})
	f.want("9002", state.SettingsApplied, "")
	if published == 0 {
		t.Error("the commit was never published")
	}
}

func TestService_IgnoresNewSettingsWhenTheKubeletRestarts(t *testing.T) {
	address, stopKubelet := testutil.StartKubelet(t, "sh", "", "127.0.0.1:0", "--hostname-override=cp-1")
	f := newSettingsFixture(t, `kubelet: {healthz: "http://`+address+`/healthz", staticPodPath: $DIR/manifests, rootDir: $DIR/kubelet}`)
	atStart := f.load()
	f.push("a:1", "9002")
	f.want("9002", state.SettingsApplied, "")

	stopKubelet()
	testutil.StartKubelet(t, "sh", "", address, "--hostname-override=cp-1")
	service := &Service{ConfigPath: f.file, Options: f.node.options}
	if next := service.reloadKubeletSettings(&atStart); next != nil || !atStart.RunningKubelet.IsRunning() {
		t.Errorf("the agent starts again with %+v", next)
	}
}
