package fleetcmd

import (
	"context"
	"strings"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
)

// startAgent returns a function that syncs a node on which the image a:bad is unhealthy, and checks the outcome.
func (s *waitSite) startAgent(name string) func(want lifecycle.Outcome) {
	t := s.t
	t.Helper()
	c, err := config.Load(agenttest.WriteConfig(t, t.TempDir(),
		"node: {name: "+name+"}", "kubernetes: {kubeconfig: "+s.kubeconfig+"}", "source: {url: "+s.repo.Dir+"}"))
	if err != nil {
		t.Fatal(err)
	}
	check := func(_ context.Context, want health.DesiredState) error {
		if want.Running[0].Pod.Spec.Containers[0].Image == "a:bad" {
			return &health.UnhealthyError{Reason: "it crashes"}
		}
		return nil
	}
	log, _ := test.NewNullLogger()
	node, err := assembly.Assemble(c, assembly.Options{Log: log, Dependencies: assembly.Dependencies{
		Adjust: func(r *rollout.Dependencies, _ *agent.Dependencies) {
			r.Node = assembly.HealthCheckNode{Node: r.Node, Check: check}
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	})
	return func(want lifecycle.Outcome) {
		t.Helper()
		if got, err := node.Agent.Sync(t.Context()); got != want {
			t.Fatalf("the sync of %s has ended with %s, want %s: %v", name, got, want, err)
		}
	}
}

func TestStatus_LeadsOutOfTheBlockOfADepartedNode(t *testing.T) {
	for name, c := range map[string]struct{ editsBefore, editsAfter bool }{
		"the applied commit is the cause":          {},
		"the applied commit has edited the README": {editsBefore: true},
		"the README was edited after the rollback": {editsAfter: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSetupSite(t, "cp-1", "cp-2")
			syncOther, syncDeparted := s.startAgent("cp-2"), s.startAgent("cp-1")
			syncDeparted(lifecycle.Confirmed)
			syncOther(lifecycle.Confirmed)
			s.repo.Edit("base/pod.yaml", "a:1", "a:bad")
			bad := s.repo.CommitAll("Break the Pod")
			if c.editsBefore {
				s.repo.Commit("README.md", "text")
			}
			syncDeparted(lifecycle.RolledBack)
			if c.editsAfter {
				s.repo.Commit("README.md", "text")
				syncDeparted(lifecycle.Refused)
				// The node has held no slot for this commit, so only its Node has the block.
				s.patch("cp-1", `{"metadata": {"labels": {"perch/group": null}}}`)
			} else {
				s.cluster.Delete(fakes.NodesPath + "/cp-1")
			}
			syncOther(lifecycle.Refused)

			command := s.readReport().Verdict.Command
			if want := "git revert " + bad[:12]; command != want {
				t.Fatalf("the command is %q, want %q", command, want)
			}
			if text := strings.Join(strings.Fields(s.printStatus()), " "); !strings.Contains(text, "`"+command+"`, then push the revert") {
				t.Errorf("the status lacks the advice: %s", text)
			}
			s.repo.Git(strings.Fields(command)[1:]...)
			syncOther(lifecycle.Unchanged)
			if report := s.readReport(); !report.Done || len(report.Blocked) > 0 {
				t.Errorf("after the revert, the verdict is %+v", report.Verdict)
			}
		})
	}
}
