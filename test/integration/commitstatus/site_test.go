//go:build e2e

package commitstatus

import (
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/apiserver"
	"github.com/perch-gitops/perch/test/framework/gitea"
)

const podTemplate = `apiVersion: v1
kind: Pod
metadata: {name: app, namespace: default}
spec:
  containers:
  - {name: app, image: "example.com/app:%d"%s}
`

// site is a Gitea with a fleet repository, and optionally a cluster.
type site struct {
	t     *testing.T
	gitea *gitea.Server
	repo  *gittest.Repo
	bin   string
	// version is the image tag of the last push.
	version int

	cluster *apiserver.Cluster
	// operator is a kubeconfig of the group perch:operators.
	operator string
}

func newSite(t *testing.T) *site {
	t.Helper()
	bin := agenttest.Perch()
	s := &site{t: t, gitea: gitea.Start(t), repo: gittest.New(t), bin: bin}
	s.repo.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: o, nodeNames: [\"n-*\"]}]\n")
	s.repo.Write("o/kustomization.yaml", "resources: [app.yaml]\n")
	return s
}

// run runs a subtest with the site, and ends the test if it fails, because each subtest builds on the previous one.
func (s *site) run(name string, test func(t *testing.T)) {
	parent := s.t
	passed := parent.Run(name, func(t *testing.T) {
		s.t = t
		defer func() { s.t = parent }()
		test(t)
	})
	if !passed {
		parent.FailNow()
	}
}

// commit commits a new image, with additional fields of the container.
func (s *site) commit(fields string) string {
	s.version++
	s.repo.Write("o/app.yaml", fmt.Sprintf(podTemplate, s.version, fields))
	return s.repo.CommitAll(fmt.Sprint("version ", s.version))
}

func (s *site) push(fields string) string {
	commit := s.commit(fields)
	s.gitea.Push(s.repo)
	return commit
}

func (s *site) repositoryURL() string { return s.gitea.URL + gitea.RepositoryPath }

// notifications returns the section of an agent configuration that posts statuses.
func (s *site) notifications(cluster string) string {
	return fmt.Sprintf("notifications: [{format: gitea, url: %q, cluster: %q, bearerTokenFile: %q}]\n",
		s.repositoryURL(), cluster, s.gitea.WriteToken("token", s.gitea.Token))
}

// startCluster starts an API server with perch's RBAC rules and admission policies, and Ready Nodes.
func (s *site) startCluster(nodes ...string) {
	s.t.Helper()
	s.cluster = apiserver.Start(s.t, apiserver.Options{})
	s.operator = s.cluster.Kubeconfig(s.t, "operator", pkix.Name{CommonName: "operator", Organization: []string{"perch:operators"}})
	for _, name := range nodes {
		node := map[string]any{"apiVersion": "v1", "kind": "Node", "metadata": map[string]any{"name": name},
			"status": map[string]any{"conditions": []any{map[string]any{"type": "Ready", "status": "True"}}}}
		if code := s.cluster.Do(s.t, http.MethodPost, "/api/v1/nodes", node, nil); code != http.StatusCreated {
			s.t.Fatalf("create Node %s: %d", name, code)
		}
	}
	s.await("the namespace default exists", func() bool {
		return s.cluster.Do(s.t, http.MethodGet, "/api/v1/namespaces/default", nil, nil) == http.StatusOK
	})
	admin := s.cluster.Kubeconfig(s.t, "root", pkix.Name{CommonName: "root", Organization: []string{"system:masters"}})
	s.start(s.repo.Dir, append([]string{"fleet", "enroll", "--kubeconfig", admin, "--timeout", "2m"}, nodes...)...).wantExit(0)
}

// identity returns the section of an agent configuration that makes a node use rollout slots.
func (s *site) identity(node string) string {
	subject := pkix.Name{CommonName: "perch:node:" + node, Organization: []string{"perch:nodes"}}
	return fmt.Sprintf("kubernetes: {kubeconfig: %q}\n", s.cluster.Kubeconfig(s.t, "agent-"+node, subject))
}

// process is a running perch.
type process struct {
	*agenttest.Process
	site    *site
	command *exec.Cmd
	stdout  testutil.Buffer
}

// start runs perch in a directory, as a pipeline would.
func (s *site) start(dir string, args ...string) *process {
	s.t.Helper()
	logs := s.t.TempDir()
	p := &process{site: s}
	p.command = exec.Command(s.bin, append([]string{"--config", filepath.Join(logs, "none.yaml")}, args...)...)
	p.command.Dir = dir
	p.command.Env = append(append(os.Environ(), gittest.Env...), "KUBECONFIG="+s.operator, "PERCH_STATUS_TOKEN="+s.gitea.Token)
	p.command.Stdout = &p.stdout
	p.Process = agenttest.Start(s.t, p.command)
	t := s.t
	t.Cleanup(func() {
		p.kill()
		if strings.Contains(p.output(), s.gitea.Token) {
			t.Errorf("perch %s has printed the token", args[0])
		}
	})
	return p
}

func (p *process) kill() { p.Stop(syscall.SIGKILL) }

func (p *process) output() string { return p.Output() + p.stdout.String() }

// wantExit waits for the process, and requires an exit code and parts of its output.
func (p *process) wantExit(code int, texts ...string) {
	t := p.site.t
	t.Helper()
	if got := p.ExitCode(); got != code {
		t.Fatalf("%s: exit code %d, want %d:\n%s", p.command.Args, got, code, p.output())
	}
	for _, text := range texts {
		if !strings.Contains(p.output(), text) {
			t.Fatalf("%s: output lacks %q:\n%s", p.command.Args, text, p.output())
		}
	}
	t.Logf("perch %s:\n%s", strings.Join(p.command.Args[3:], " "), p.output())
}

func (p *process) awaitOutput(text string) {
	p.site.t.Helper()
	p.site.await("perch prints "+text, func() bool { return strings.Contains(p.output(), text) })
}

// agent is `perch run` on a node without a kubelet.
type agent struct {
	*process
	config string
	// owner is the test for whose duration the agent runs, even if a subtest restarts it.
	owner *testing.T
}

func (s *site) startAgent(node, sections string) *agent {
	s.t.Helper()
	dir := s.t.TempDir()
	source := fmt.Sprintf(`source: {url: "%s.git", schedule: "@every 1s"}`, s.repositoryURL())
	a := &agent{config: agenttest.WriteConfig(s.t, dir, source, "node: {name: "+node+"}", sections), owner: s.t}
	a.process = s.start(dir, "run", "--config", a.config)
	return a
}

// restart starts an agent that was killed.
func (a *agent) restart() {
	s := a.site
	subtest := s.t
	s.t = a.owner
	a.process = s.start(filepath.Dir(a.config), "run", "--config", a.config)
	s.t = subtest
}

// perch starts a command on the agent's node.
func (a *agent) perch(args ...string) *process {
	return a.site.start(filepath.Dir(a.config), append(args, "--config", a.config)...)
}

func (s *site) await(what string, isDone func() bool) {
	testutil.Await(s.t, 2*time.Minute, what, isDone)
}

// awaitStatus waits until the current status of a commit starts with want, and returns it.
func (s *site) awaitStatus(commit, name, want string) (got string) {
	s.t.Helper()
	defer func() { s.t.Logf("%s of %.12s: %v", name, commit, s.gitea.Statuses(commit, name)) }()
	s.await(fmt.Sprintf("%s is %q", name, want), func() bool {
		got = s.gitea.Latest(commit, name)
		return strings.HasPrefix(got, want)
	})
	return got
}
