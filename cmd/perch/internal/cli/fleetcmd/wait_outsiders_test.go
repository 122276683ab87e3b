package fleetcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// waitSite is a cluster whose fleet file lists cp-1 and cp-2, each with a Pod of its own. Only cp-1 follows every commit.
type waitSite struct {
	t          *testing.T
	repo       *gittest.Repo
	cluster    *fakes.Cluster
	kubeconfig string
}

func newWaitSite(t *testing.T) *waitSite {
	t.Helper()
	s := &waitSite{t: t, repo: gittest.New(t), cluster: fakes.NewCluster("cp-1", "cp-2", "other")}
	s.kubeconfig = serveCluster(t, s.cluster)
	s.repo.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\n"+
		"overlays: [{path: cp-1, nodeNames: [cp-1]}, {path: cp-2, nodeNames: [cp-2]}]\nnodes: [{name: cp-1}, {name: cp-2}]\n")
	for _, node := range []string{"cp-1", "cp-2"} {
		s.repo.Write(node+"/kustomization.yaml", "resources: [pod.yaml]\n")
		s.repo.Write(node+"/pod.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: a, namespace: b}, spec: {containers: [{name: a, image: 'a:1'}]}}\n")
		s.patch(node, `{"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}}`)
	}
	s.push()
	t.Chdir(s.repo.Dir)
	return s
}

// push commits the working tree, and lets cp-1 apply it.
func (s *waitSite) push() {
	s.repo.CommitAll("Change")
	syncAgent(s.t, "cp-1", s.repo.Dir, s.kubeconfig)
}

func (s *waitSite) changePod(node string) {
	s.repo.Edit(node+"/pod.yaml", "'a:1'", "'a:2'")
	s.push()
}

func (s *waitSite) patch(node, text string) {
	s.t.Helper()
	var patch map[string]any
	if err := json.Unmarshal([]byte(text), &patch); err != nil {
		s.t.Fatal(err)
	}
	s.cluster.Patch(fakes.NodesPath+"/"+node, patch)
}

// leaveGroup lets cp-2 apply the newest commit, and then takes it out of its group.
func (s *waitSite) leaveGroup() {
	syncAgent(s.t, "cp-2", s.repo.Dir, s.kubeconfig)
	s.patch("cp-2", fmt.Sprintf(`{"metadata": {"labels": {"perch/group": null}, "annotations": {"perch/commit": %q}}}`, s.repo.Head()))
}

func (s *waitSite) markUnenrolled(node, mark string) {
	s.patch(node, fmt.Sprintf(`{"metadata": {"labels": {"perch/unenrolled": "true"}, "annotations": {"perch/unenrolled": %q}}}`, mark))
}

// want runs perch fleet wait, and returns its output. It must time out only if text says so.
func (s *waitSite) want(code int, text string, args ...string) string {
	s.t.Helper()
	timeout := "--timeout=1m"
	if strings.HasPrefix(text, "timed out") {
		timeout = "--timeout=2s"
	}
	var out strings.Builder
	cmd := NewFleetCommand(&cli.Options{ConfigPath: filepath.Join(s.t.TempDir(), "none")})
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SilenceUsage = true
	cmd.SetArgs(append([]string{"wait", timeout, "--kubeconfig", s.kubeconfig}, args...))
	err := cmd.ExecuteContext(s.t.Context())
	got := cli.ExitOK
	if exit, ok := errors.AsType[*cli.ExitError](err); ok {
		got = exit.Code
	} else if err != nil {
		s.t.Fatal(err)
	}
	if got != code || !strings.Contains(out.String(), text) || strings.Contains(out.String(), "timed out") != strings.HasPrefix(text, "timed out") {
		s.t.Errorf("got exit code %d, want %d and %q in:\n%s", got, code, text, &out)
	}
	return out.String()
}

// wantTimeout requires a wait that lasts, and that gives a reason for one node.
func (s *waitSite) wantTimeout(reason string, args ...string) {
	s.t.Helper()
	if out := s.want(cli.ExitRefused, "timed out", args...); !strings.Contains(out, "\n  "+reason) {
		s.t.Errorf("want %q in:\n%s", reason, out)
	}
}

func TestWait_CountsNodesOutsideTheGroups(t *testing.T) {
	t.Run("a listed node without an agent must be skipped, even for a commit that leaves it alone", func(t *testing.T) {
		s := newWaitSite(t)
		s.changePod("cp-1")
		s.wantTimeout("cp-2: is in no rollout group, and has published no commit")
		s.want(cli.ExitOK, "runs on 1 of 1 node\nskipped, and not checked: cp-2\n", "--skip=cp-2")
	})
	t.Run("a Node that is not ready does not count", func(t *testing.T) {
		s := newWaitSite(t)
		s.patch("cp-2", `{"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}`)
		s.want(cli.ExitOK, "cp-2 was not counted")
	})
	t.Run("an unlisted node counts only if the fleet file is unknown", func(t *testing.T) {
		s := newWaitSite(t)
		s.repo.Edit("perch.yaml", ", {name: cp-2}", "")
		s.push()
		s.want(cli.ExitOK, "cp-2 was not counted")
		t.Chdir(t.TempDir())
		s.wantTimeout("cp-2: ", s.repo.Head())
	})
	t.Run("the commit's fleet file counts, not that of the working tree", func(t *testing.T) {
		s := newWaitSite(t)
		s.repo.Edit("perch.yaml", ", {name: cp-2}", "")
		s.wantTimeout("cp-2: ")
	})
	t.Run("a node is excused by the commit that it runs, not by the parent", func(t *testing.T) {
		s := newWaitSite(t)
		s.leaveGroup()
		s.want(cli.ExitOK, "runs on 2 of 2 nodes")
		s.changePod("cp-1")
		s.want(cli.ExitOK, "runs on 2 of 2 nodes")
		s.changePod("cp-2")
		s.repo.Write("README.md", "This commit changes no node.\n")
		s.push()
		s.wantTimeout("cp-2: is in no rollout group, and has last published commit")
	})
	t.Run("an unenrolled node must report the commit", func(t *testing.T) {
		s := newWaitSite(t)
		first := s.repo.Head()
		s.changePod("cp-1")
		s.markUnenrolled("other", `{"commit": "`+first+`"}`)
		s.wantTimeout("other: is not enrolled, so it takes no commit that changes it; run `perch fleet enroll other`", "--skip=cp-2")
		s.markUnenrolled("other", `{"commit": "`+s.repo.Head()+`"}`)
		s.want(cli.ExitOK, "runs on 2 of 2 nodes", "--skip=cp-2")
	})
	t.Run("a mark without a commit gets advice that ends the wait", func(t *testing.T) {
		s := newWaitSite(t)
		s.markUnenrolled("other", `{"agent": "0.11.0"}`)
		s.wantTimeout("other: is not enrolled, and has published no commit; upgrade perch there, or run `perch fleet enroll other`; "+
			"if perch was removed there, run `kubectl label node other perch/unenrolled-`", "--skip=cp-2")
		s.patch("other", `{"metadata": {"labels": {"perch/unenrolled": null}}}`)
		s.want(cli.ExitOK, "runs on 1 of 1 node", "--skip=cp-2")
	})
	t.Run("an agent that misses the commit knows better than the clone", func(t *testing.T) {
		s := newWaitSite(t)
		first := s.repo.Head()
		s.changePod("cp-1")
		s.markUnenrolled("cp-2", fmt.Sprintf(`{"commit": %q, "missed": %q}`, first, s.repo.Head()))
		s.wantTimeout("cp-2: is not enrolled")
	})
	t.Run("many listed nodes are read in one list", func(t *testing.T) {
		s := newWaitSite(t)
		s.leaveGroup()
		for i := range 11 {
			s.repo.Edit("perch.yaml", "nodes: [", fmt.Sprintf("nodes: [{name: host-%d}, ", i))
		}
		s.push()
		s.want(cli.ExitRefused, "runs on 2 of 13 nodes")
	})
}

func TestWait_EndsIfWaitingCannotHelp(t *testing.T) {
	t.Run("a listed host without a Node", func(t *testing.T) {
		s := newWaitSite(t)
		s.cluster.Delete(fakes.NodesPath + "/cp-2")
		s.want(cli.ExitRefused, "add `--skip cp-2`")
		s.want(cli.ExitRefused, "cp-2: has no Node", "--soak=1h")
		s.want(cli.ExitOK, "skipped", "--skip", "cp-2,unknown")

		s.repo.Commit("README.md", "No node has fetched this yet.\n")
		if out := s.want(cli.ExitRefused, "timed out"); !strings.HasPrefix(out, "perch: this command cannot succeed without `--skip cp-2`") {
			t.Errorf("the first line does not say so:\n%s", out)
		}
	})
	t.Run("a manual edit unless its repair is waiting", func(t *testing.T) {
		s := newWaitSite(t)
		syncAgent(t, "cp-2", s.repo.Dir, s.kubeconfig)
		s.patch("cp-2", `{"metadata": {"annotations": {"perch/overview": "{\"drifted\": true}"}}}`)
		s.want(cli.ExitRefused, "runs on 1 of 2 nodes\n  cp-2: a manual edit")
		s.want(cli.ExitOK, "skipped", "--skip=cp-2")
		s.patch("cp-2", `{"metadata": {"annotations": {"perch/waits": "slot"}}}`)
		s.wantTimeout("cp-2: a manual edit")
	})
	t.Run("no node is left", func(t *testing.T) {
		newWaitSite(t).want(cli.ExitUsage, "--skip leaves no node", "--skip=cp-1", "--skip=cp-2")
	})
}

func TestWait_ReportsTheEndOfARollback(t *testing.T) {
	const exitRolledBack = 3
	s := newWaitSite(t)
	syncAgent(t, "cp-2", s.repo.Dir, s.kubeconfig)
	bad := s.repo.Commit("README.md", "This commit fails.\n")
	publish := func(outcome string) {
		s.patch("cp-2", fmt.Sprintf(`{"metadata": {"labels": {"perch/condemned": %q}, "annotations": {"perch/outcome": %q}}}`, bad, outcome))
	}

	publish("TurningBack")
	if out := s.want(cli.ExitRefused, "timed out"); strings.Contains(out, "was rolled back") || !strings.Contains(out, "rollback has not ended") {
		t.Errorf("during the rollback:\n%s", out)
	}
	publish("Degraded")
	s.want(cli.ExitDegraded, "has left node cp-2 degraded")
	publish("RolledBack")
	s.want(exitRolledBack, "was rolled back on node cp-2", "--skip=cp-2")
}

func TestWait_PrintsARepeatedErrorOnce(t *testing.T) {
	var stderr strings.Builder
	w := &waiter{stderr: &stderr}
	for port := range 3 {
		w.printError(fmt.Sprintf("read tcp 192.0.2.1:4000%d->192.0.2.10:6443: read: connection reset by peer", port))
		w.printError("503 Service Unavailable")
	}
	if got := strings.Count(stderr.String(), "\n"); got != 2 {
		t.Errorf("got %d lines, want one for each error:\n%s", got, &stderr)
	}
}
