//go:build e2efleet

package multinode

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/gitea"
	"github.com/perch-gitops/perch/test/framework/node"
)

const statusName = "perch/production"

// TestCommitStatus_OnGitea follows commits on three real nodes that fetch from a real Gitea. The first node has no token.
func TestCommitStatus_OnGitea(t *testing.T) {
	server := gitea.Start(t)
	w := &world{t: t, Cluster: cluster.Start(t, cluster.Options{})}
	boot(t, w.Cluster)
	ctx := limit(t, 10*time.Minute)
	w.apply(ctx, "../../../examples/cluster")
	w.git = w.Repository(ctx, "")
	push := func(subject string) string {
		commit := w.git.Push(subject)
		server.Push(w.git.Repo)
		return commit
	}
	awaitStatus := func(t *testing.T, commit, want string) (got string) {
		t.Helper()
		defer func() { t.Logf("statuses of %.12s: %q", commit, server.Statuses(commit, statusName)) }()
		testutil.Await(t, 8*time.Minute, "the status is "+want, func() bool {
			got = server.Latest(commit, statusName)
			return strings.HasPrefix(got, want)
		})
		return got
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(w.logs())
		}
	})

	w.commit = push("Adopt the control plane")
	for i, m := range w.Nodes {
		w.startAgentOnGitea(m, server, i > 0)
	}
	w.awaitAll(w.commit, 5*time.Minute)
	for _, m := range w.Nodes {
		w.await(time.Minute, m.Name+" has joined the fleet", func() bool { return w.label(m.Name, "perch/commit") == w.commit })
	}

	t.Run("a good commit goes from pending to success", func(t *testing.T) {
		w.git.AddFlag("kube-apiserver", "--event-ttl=2h")
		commit := push("Keep Events for longer")
		w.runFleetWait(t, commit, 0, "runs on 3 of 3 nodes")
		awaitStatus(t, commit, "success: 3 of 3 nodes")
		statuses := server.Statuses(commit, statusName)
		hasProgress := slices.ContainsFunc(statuses, func(s gitea.Status) bool { return s.String() == "pending: 2 of 3 nodes" })
		if statuses[0].String() != "pending: 0 of 3 nodes" || !hasProgress {
			t.Errorf("statuses = %q, want 0 and later 2 of 3 nodes pending", statuses)
		}
	})

	for _, test := range []struct {
		name, flag string
		exitCode   int
		status     string
		reason     string
	}{
		{"an unknown flag fails with the program's own error", "--no-such-flag=true", 4, "failure: refused on cp-", "unknown flag: --no-such-flag"},
		{"a rollback is a failure", node.CrashingAPIServerFlag, 3, "failure: rolled back on cp-", "kube-apiserver"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w.git.AddFlag("kube-apiserver", test.flag)
			bad := push("Add " + test.flag)
			w.runFleetWait(t, bad, test.exitCode, test.reason)
			if got := awaitStatus(t, bad, test.status); !strings.Contains(got, test.reason) {
				t.Errorf("status %q lacks %q", got, test.reason)
			}

			revert := w.git.Revert()
			server.Push(w.git.Repo)
			w.runFleetWait(t, revert, 0, "runs on 3 of 3 nodes")
			awaitStatus(t, revert, "success: 3 of 3 nodes")
			w.runFleetWait(t, bad, test.exitCode, test.reason)
			awaitStatus(t, bad, test.status)
		})
	}

	if strings.Contains(w.rawLog(w.Nodes[1])+w.rawLog(w.Nodes[2]), server.Token) {
		t.Error("an agent has logged the token")
	}
}

// startAgentOnGitea starts an agent that fetches from Gitea, and that posts statuses if it is a reporter.
func (w *world) startAgentOnGitea(m *cluster.Member, server *gitea.Server, isReporter bool) {
	w.t.Helper()
	baseURL, caFile := server.ServeHTTPS(w.Switch.IP)
	repository := baseURL + gitea.RepositoryPath
	kubeconfig, err := m.Identity(w.t.Context(), cluster.Balanced)
	if err != nil {
		w.t.Fatal(err)
	}
	settings := cluster.AgentConfiguration{Source: repository + ".git", Kubernetes: fmt.Sprintf("kubeconfig: %q", kubeconfig)}
	if isReporter {
		settings.More = fmt.Sprintf("notifications: [{format: gitea, url: %q, cluster: production, bearerTokenFile: %q, caFile: %q}]\n",
			repository, server.WriteToken("token", server.Token), caFile)
	}
	path, err := m.Configure(settings)
	if err != nil {
		w.t.Fatal(err)
	}
	config, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, []byte(strings.Replace(string(config), "source: {", fmt.Sprintf("source: {auth: {caFile: %q}, ", caFile), 1)), 0o600)
	}
	if err == nil {
		_, err = m.StartAgent(path)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// runFleetWait runs `perch fleet wait` in the repository, and requires an exit code and a part of the output.
func (w *world) runFleetWait(t *testing.T, commit string, exitCode int, text string) {
	t.Helper()
	result := testutil.In(t, w.git.Dir).Run(perch, "fleet", "wait", commit, "--timeout", "10m", "--kubeconfig", w.Kubeconfig, "--config", filepath.Join(t.TempDir(), "none.yaml"))
	t.Logf("perch fleet wait %.12s:\n%s", commit, result.Want(exitCode, text))
}
