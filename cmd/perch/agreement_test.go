package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/status"
)

// site is a real agent on its own node, with a repository and a cluster.
type site struct {
	t       *testing.T
	dir     string
	repo    *gittest.Repo
	cluster *fakes.Cluster
	config  string // the agent's configuration file
	checked bool   // health is checked
	// data, if not nil, replaces the state of etcd and its backups.
	data agent.DataSource
	// output is what a crashed program has printed.
	output string
	// becomesHealthy, if not nil, delays each successful health check until it is closed.
	becomesHealthy <-chan struct{}

	node   *assembly.Node
	counts *metrics.Metrics
	// interceptor, if set, receives the requests to the cluster.
	interceptor atomic.Pointer[http.HandlerFunc]
	stop        func()
}

const versionOfEtcd = "registry.k8s.io/etcd:3.6.%s-0"

func newSite(t *testing.T, checked bool) *site {
	t.Helper()
	dir, err := os.MkdirTemp("", "perch-agree-") // t.TempDir's path may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) }) //nolint:errcheck // the test is over
	s := &site{t: t, dir: dir, repo: gittest.New(t), cluster: fakes.NewCluster("cp-1"), config: filepath.Join(dir, "perch.yaml"), checked: checked, stop: func() {}}
	if err := os.Mkdir(filepath.Join(dir, "manifests"), 0o700); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewTLSServer(http.HandlerFunc(s.serveAPI))
	t.Cleanup(server.Close)
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	s.write("kubeconfig", fmt.Sprintf("apiVersion: v1\nkind: Config\nclusters: [{name: c, cluster: {server: %q, certificate-authority-data: %s}}]\nusers: [{name: u, user: {token: t}}]\n"+
		"contexts: [{name: x, context: {cluster: c, user: u}}]\ncurrent-context: x\n", server.URL, base64.StdEncoding.EncodeToString(authority)))
	s.repo.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: ., nodeSelector: {}}]\n")
	s.repo.Write("kustomization.yaml", "resources: [etcd.yaml]\n")
	t.Cleanup(func() { s.stop() })
	s.start("", "heal")
	s.push(fmt.Sprintf(versionOfEtcd, "7"))
	s.sync()
	return s
}

func (s *site) serveAPI(w http.ResponseWriter, r *http.Request) {
	if intercept := s.interceptor.Load(); intercept != nil {
		(*intercept)(w, r)
		return
	}
	s.cluster.ServeHTTP(w, r)
}

func (s *site) write(file, text string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, file), []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// start starts an agent, in the place of the one before.
func (s *site) start(source, drift string) {
	s.t.Helper()
	s.stop()
	s.write("perch.yaml", agenttest.Config(s.dir, "source: {url: "+s.repo.Dir+source+"}", "socket: $DIR/s", "drift: "+drift,
		"kubernetes: {kubeconfig: $DIR/kubeconfig, coordination: required}"))
	o := cli.Options{ConfigPath: s.config}
	c, err := o.LoadConfig()
	if err != nil {
		s.t.Fatal(err)
	}
	log := logrus.New()
	log.SetOutput(io.Discard)
	if s.node, err = assembly.Assemble(c, assembly.Options{Version: cli.Version, Log: log, Dependencies: assembly.Dependencies{Adjust: s.adjust}}); err != nil {
		s.t.Fatal(err)
	}
	if s.checked {
		s.node.Report = func(_ context.Context, set render.Manifests) (health.Report, error) {
			now := health.Report{Evidence: "kubelet Pods API"}
			for _, manifest := range set {
				now.Pods = append(now.Pods, health.PodReport{Pod: manifest.String(), Ready: true, Known: true, Output: s.output})
			}
			return now, nil
		}
	}
	s.counts = metrics.New("v1")
	ctx, cancel := context.WithCancel(context.Background())
	ended := s.node.Listen(ctx, s.counts, make(chan struct{}, 1))
	s.stop = func() {
		cancel()
		ended()
		s.node.Close() //nolint:errcheck // what it has stored is read by the next one
		s.stop = func() {}
	}
}

// adjust gives the agent a health check that fails for one image.
func (s *site) adjust(r *rollout.Dependencies, a *agent.Dependencies) {
	r.Node = assembly.HealthCheckNode{Node: r.Node, Check: func(_ context.Context, want health.DesiredState) error {
		if strings.Contains(want.Running[0].Pod.Spec.Containers[0].Image, "3.6.666") {
			return &health.UnhealthyError{Reason: "it crashes", Output: s.output}
		}
		if s.becomesHealthy != nil {
			<-s.becomesHealthy
		}
		return nil
	}}
	a.Data = cmp.Or(s.data, a.Data)
	if s.checked {
		r.Node, a.Node = examined{r.Node}, examined{}
	}
}

// examined is a node with health checks.
type examined struct{ rollout.Node }

func (examined) Evidence() string { return "kubelet Pods API" }

func (examined) ObservePods(context.Context, render.Manifests) ([]health.PodObservation, error) {
	return nil, errors.ErrUnsupported
}
func (examined) Report(context.Context, render.Manifests) (health.Report, error) {
	return health.Report{}, errors.ErrUnsupported
}

func (examined) ReadServingChain(context.Context, render.Manifest, string) []*x509.Certificate {
	return nil
}

func (examined) StartTimes(context.Context, render.Manifests) (map[string]health.ContainerStart, error) {
	return nil, nil
}
func (examined) HasJoined(context.Context) bool { return false }

func (examined) ReadKubeadmVersion(context.Context, render.Manifests) (string, error) { return "", nil }

func (s *site) push(image string) {
	s.repo.Write("etcd.yaml", "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec: {hostNetwork: true, containers: [{name: etcd, command: [etcd], image: \""+image+"\"}]}\n")
	s.repo.CommitAll(image)
}

// sync syncs once, and waits until the cluster has the result.
func (s *site) sync() {
	outcome, _ := s.node.Agent.Sync(s.t.Context()) // the test checks what is reported
	s.node.Agent.FlushStatus(s.t.Context(), outcome)
}

// run runs a command of perch and returns its output.
func (s *site) run(args ...string) string {
	s.t.Helper()
	var out, said bytes.Buffer
	if code := Main(append(args, "--config", s.config), &out, &said); code != cli.ExitOK {
		s.t.Fatalf("perch %s: code %d: %s", strings.Join(args, " "), code, said.String())
	}
	return out.String()
}

func (s *site) status() status.Node {
	s.t.Helper()
	var now status.Node
	if err := json.Unmarshal([]byte(s.run("status", "-o", "json")), &now); err != nil {
		s.t.Fatal(err)
	}
	return now
}

// ready returns the reasons for which the agent is not ready.
func (s *site) ready() string {
	s.t.Helper()
	w := httptest.NewRecorder()
	s.counts.ReadinessHandler().ServeHTTP(w, httptest.NewRequest("GET", "/readyz", nil))
	var answer struct{ Reasons []struct{ Reason string } }
	if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil {
		s.t.Fatal(err)
	}
	var reasons []string
	for _, r := range answer.Reasons {
		reasons = append(reasons, r.Reason)
	}
	return strings.Join(reasons, " ")
}

// member returns the node as the cluster has it. The agent writes its outcome there a moment later.
func (s *site) member(outcome string) (fleet.Member, fleetview.Node) {
	s.t.Helper()
	look := fleet.Config{Access: apiclient.Access{Transport: fakes.Network{Handler: s.cluster}, Namespace: "perch-system"}}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		seen, err := fleet.Inspect(s.t.Context(), look)
		if err != nil {
			s.t.Fatal(err)
		}
		late := time.Now().After(deadline)
		if len(seen.Members) == 1 && (string(seen.Members[0].Outcome) == outcome || late) {
			return seen.Members[0], fleetview.NewReport(seen).Groups[0].Nodes[0]
		}
		if late {
			s.t.Fatalf("the cluster knows %+v", seen)
		}
	}
}

func (s *site) metrics() string {
	s.t.Helper()
	var text strings.Builder
	if err := s.counts.WriteText(&text); err != nil {
		s.t.Fatal(err)
	}
	return text.String()
}

// Operators look at one of these and believe it, whatever the others say.
func TestStatusIsTheSameEverywhere(t *testing.T) {
	for _, c := range []struct {
		name    string
		happens func(*site)
		runs    bool   // what Git names
		outcome string // of the last sync
		refused string // why the commit is refused, in a word
		waits   string // what it waits for
		drift   int
		ready   string // why the agent is not ready
		node    string // the outcome in its Node
		fleet   string // its state in the fleet
	}{
		{"nothing new", func(s *site) { s.sync() }, true, "Unchanged", "", "", 0, "", "Confirmed", "done"},
		{"a push that does not render", func(s *site) { s.push(`x", imagePolicy: "`); s.sync() }, false, "Failed", "content", "", 0, "Failed", "Refused", "refused"},
		{"a refused history", func(s *site) { s.repo.Git("commit", "-q", "--amend", "-m", "rewritten"); s.sync() }, false, "Refused", "diverged", "", 0, "Refused", "Refused", "refused"},
		{"a refused signature", func(s *site) {
			s.start(", verify: {mode: required, allowedSigners: "+s.signers()+"}", "heal")
			s.push(fmt.Sprintf(versionOfEtcd, "8"))
			s.sync()
		}, false, "Refused", "unsigned", "", 0, "Refused", "Refused", "refused"},
		{"a guard's no", func(s *site) { s.push("registry.k8s.io/etcd:3.5.9-0"); s.sync() }, false, "Refused", "guard:EtcdVersion", "", 0, "Refused", "Refused", "refused"},
		{"a rollback", func(s *site) { s.push(fmt.Sprintf(versionOfEtcd, "666")); s.sync() }, false, "RolledBack", "", "", 0, "RolledBack", "RolledBack", "condemned"},
		{"and the poll after it", func(s *site) { s.push(fmt.Sprintf(versionOfEtcd, "666")); s.sync(); s.sync() }, false, "Refused", "taken-back", "", 0, "Refused", "RolledBack", "condemned"},
		{"a hold", func(s *site) { s.run("hold"); s.push(fmt.Sprintf(versionOfEtcd, "8")); s.sync() }, false, "Held", "", "hold", 0, "", "Confirmed", "waits"},
		{"drift", func(s *site) {
			s.start("", "report")
			s.write("manifests/etcd.yaml", strings.Replace(s.read("manifests/etcd.yaml"), "hostNetwork: true", "hostNetwork: false", 1))
			s.sync()
		}, true, "Unchanged", "", "", 1, "", "Confirmed", "done"},
	} {
		for _, checked := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/checked=%t", c.name, checked), func(t *testing.T) {
				t.Parallel() // most of it is waiting for the cluster
				s := newSite(t, checked)
				first := s.status().Confirmed
				c.happens(s)
				now, screen := s.status(), s.run("status")
				last := now.LastSync

				if now.State != "Confirmed" || now.Confirmed.Digest != first.Digest || string(last.Outcome) != c.outcome || now.Newest.Commit != s.repo.Head() || now.IsUpToDate() != c.runs {
					t.Errorf("status: %s", s.run("status", "-o", "json"))
				}
				if says := strings.Contains(screen, "the node is up to date with Git"); says != c.runs {
					t.Errorf("what Git names runs: %t. The screen says\n%s", c.runs, screen)
				}
				refused, waits := "", ""
				if last.Refusal != nil {
					refused = last.Refusal.Reason
				}
				if now.Wait != nil {
					waits = now.Wait.Check
				}
				if refused != c.refused || waits != c.waits || len(last.Drift) != c.drift {
					t.Errorf("status: refused %q, waits for %q, drift %q", refused, waits, last.Drift)
				}
				if got := s.ready(); got != c.ready {
					t.Errorf("readyz: %q, want %q", got, c.ready)
				}
				text := s.metrics()
				for _, line := range []string{fmt.Sprintf("perch_node_state{state=%q} 1", now.State), fmt.Sprintf("perch_last_sync_outcome{outcome=%q} 1", c.outcome),
					fmt.Sprintf("perch_revision_info{commit=%q,digest=%q} 1", now.Confirmed.Commit, now.Confirmed.Digest), fmt.Sprintf("perch_drifted_manifests %d", c.drift),
					fmt.Sprintf("perch_waiting{for=%q} %d", "hold", strings.Count(c.waits, "hold")),
					fmt.Sprintf("perch_up_to_date{commit=%q} %d", s.repo.Head(), map[bool]int{true: 1}[c.runs])} {
					if !strings.Contains(text, line+"\n") {
						t.Errorf("metrics: there is no %s", line)
					}
				}
				member, row := s.member(c.node)
				if string(member.Outcome) != c.node || member.Commit != now.Confirmed.Commit || member.DesiredCommit != now.Desired.Commit || row.State != c.fleet {
					t.Errorf("cluster: %+v\nfleet: %+v", member, row)
				}
				if c.refused != "" && !strings.Contains(last.Error, member.Message[:min(len(member.Message), 20)]) {
					t.Errorf("the Node says %q, the status %q", member.Message, last.Error)
				}
				everything := screen + member.Message + s.run("status", "-o", "json")
				if health := map[bool]status.Health{true: status.Healthy, false: status.NotChecked}[checked]; now.Health != health || !checked && strings.Contains(everything, "healthy") {
					t.Errorf("checked: %t, and it says\n%s", checked, everything)
				}
			})
		}
	}
}

// signers is a file with the key of somebody who has signed nothing.
func (s *site) signers() string {
	s.t.Helper()
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		s.t.Fatal(err)
	}
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		s.t.Fatal(err)
	}
	s.write("signers", "ada@example.com "+string(ssh.MarshalAuthorizedKey(key)))
	return filepath.Join(s.dir, "signers")
}

func (s *site) read(file string) string {
	s.t.Helper()
	data, err := os.ReadFile(filepath.Join(s.dir, file))
	if err != nil {
		s.t.Fatal(err)
	}
	return string(data)
}
