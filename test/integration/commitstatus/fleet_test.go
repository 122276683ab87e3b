//go:build e2e

package commitstatus

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

func TestCommitStatus_Fleet(t *testing.T) {
	const name = "perch/production"
	nodes := []string{"n-1", "n-2", "n-3", "n-4", "n-5"}
	s := newSite(t)
	s.startCluster(nodes...)
	first := s.push("")
	noClone := t.TempDir()
	wait := func(dir string, args ...string) *process {
		return s.start(dir, slices.Concat([]string{"fleet", "wait", "--timeout", "3m"}, args)...)
	}
	postFromCI := []string{"--status-host", "gitea", "--status-url", s.repositoryURL(), "--status-cluster", "ci"}

	s.run("a fleet without nodes is an error", func(*testing.T) {
		wait(s.repo.Dir).wantExit(1, "the fleet has no nodes")
	})

	// The last node has no token. The fourth has one, but three reporters are enough, so its invalid token is never used.
	var agents []*agent
	for _, node := range nodes[:3] {
		agents = append(agents, s.startAgent(node, s.identity(node)+s.notifications("production")))
	}
	agents = append(agents, s.startAgent("n-5", s.identity("n-5")))
	s.await("four nodes run the commit", func() bool {
		p := wait(s.repo.Dir)
		p.ExitCode()
		return strings.Contains(p.output(), "runs on 4 of 4 nodes")
	})
	invalidToken := s.gitea.WriteToken("invalid-token", "invalid")
	standby := s.startAgent("n-4", s.identity("n-4")+strings.Replace(s.notifications("production"), filepath.Join(filepath.Dir(invalidToken), "token"), invalidToken, 1))
	slow := agents[3]
	s.await("five nodes run the commit", func() bool {
		p := wait(noClone, first[:8])
		p.ExitCode()
		return strings.Contains(p.output(), "commit "+first[:12]+" runs on 5 of 5 nodes")
	})

	s.run("the status counts nodes, and the wait survives an outage of the API server", func(t *testing.T) {
		slow.perch("hold", "--reason", "test").wantExit(0)
		commit := s.push("")
		waiting := wait(s.repo.Dir, append(postFromCI, "--status-link", "https://ci.example.com/1")...)
		s.awaitStatus(commit, name, "pending: 4 of 5 nodes; held by an operator")
		s.awaitStatus(commit, "perch/ci", "pending: 4 of 5 nodes")
		waiting.awaitOutput("4 of 5 nodes; n-5: held by an operator")

		s.cluster.KillAPIServer()
		waiting.awaitOutput("cannot read the fleet; retrying")
		lateWaiting := wait(s.repo.Dir, "main")
		lateWaiting.awaitOutput("cannot read the fleet; retrying")
		s.cluster.StartAPIServer(slow.owner)
		slow.perch("release").wantExit(0)
		waiting.wantExit(0, "runs on 5 of 5 nodes")
		lateWaiting.wantExit(0)
		s.awaitStatus(commit, name, "success: 5 of 5 nodes")
		if statuses := s.gitea.Statuses(commit, "perch/ci"); statuses[len(statuses)-1].String() != "success: 5 of 5 nodes" || statuses[0].Link != "https://ci.example.com/1" {
			t.Errorf("statuses from the pipeline = %+v", statuses)
		}
	})

	s.run("a refusal is reported even after a revert", func(t *testing.T) {
		bad := s.push(invalidField)
		wait(s.repo.Dir).wantExit(4, "commit "+bad[:12]+" was refused on node n-", "Sometimes")
		s.awaitStatus(bad, name, "failure: refused on n-")
		revert := s.repo.Revert()
		s.gitea.Push(s.repo)
		wait(s.repo.Dir).wantExit(0)
		s.awaitStatus(revert, name, "success")

		late := wait(s.repo.Dir, append(postFromCI, "-o", "json", bad)...)
		late.wantExit(4)
		var result struct {
			Outcome string
			Running int
			Failure struct{ Node, Reason string }
		}
		stdout := []byte(late.stdout.String())
		if err := json.Unmarshal(stdout, &result); err != nil || result.Outcome != "Refused" || result.Running != 5 || !strings.Contains(result.Failure.Reason, "Sometimes") {
			t.Errorf("result = %+v, %v", result, err)
		}
		s.awaitStatus(bad, "perch/ci", "failure: refused on "+result.Failure.Node)
		s.awaitStatus(bad, name, "failure")
	})

	s.run("descendants count only if the clone has them", func(t *testing.T) {
		commit := s.repo.Head()
		clone := filepath.Join(t.TempDir(), "clone")
		s.repo.Git("clone", "-q", "--depth=1", s.repositoryURL()+".git", clone)
		s.push("")
		wait(s.repo.Dir).wantExit(0)
		wait(filepath.Join(s.repo.Dir, "o"), commit).wantExit(0, "or a descendant runs on 5 of 5 nodes")
		wait(noClone, commit, "--timeout", "8s").wantExit(4, "timed out: commit "+commit[:12]+" runs on 0 of 5 nodes")
		wait(clone, "--timeout", "8s").wantExit(4, "which is not in this clone")
		wait(clone, "--fetch").wantExit(0, "or a descendant")
	})

	s.run("a pipeline that ends early leaves no pending status", func(*testing.T) {
		slow.perch("hold", "--reason", "test").wantExit(0)
		commit := s.push("")
		s.awaitStatus(commit, name, "pending: 4 of 5 nodes")
		wait(s.repo.Dir, append(postFromCI, "--timeout", "10s")...).wantExit(4, "n-5: held by an operator")
		s.awaitStatus(commit, "perch/ci", "error: timed out; reached 4 of 5 nodes")
		canceled := wait(s.repo.Dir, postFromCI...)
		s.awaitStatus(commit, "perch/ci", "pending")
		_ = canceled.command.Process.Signal(syscall.SIGTERM)
		canceled.wantExit(1, "interrupted")
		s.awaitStatus(commit, "perch/ci", "error: stopped waiting")
	})

	s.run("one remaining reporter finishes the statuses", func(t *testing.T) {
		superseded := s.repo.Head()
		agents[0].kill()
		agents[1].kill()
		for _, node := range nodes[:2] {
			s.cluster.Do(t, "DELETE", "/api/v1/nodes/"+node, nil, nil)
		}
		if strings.Contains(standby.output(), "commit status") {
			t.Errorf("a fourth reporter has contacted the Git host:\n%s", standby.output())
		}
		head := s.push("")
		s.awaitStatus(head, name, "pending: 2 of 3 nodes")
		slow.perch("release").wantExit(0)
		s.awaitStatus(head, name, "success: 3 of 3 nodes")
		s.awaitStatus(superseded, name, "success: 3 of 3 nodes, as part of a later commit")
		standby.awaitOutput("the token is invalid or has expired")
	})
}
