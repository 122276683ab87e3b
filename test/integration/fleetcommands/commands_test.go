//go:build e2e

package fleetcommands

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

func TestTheAgentsKeepToWhatAnOperatorDoes(t *testing.T) {
	s := newSite(t)
	s.perch(1, "403 Forbidden", "fleet", "status") // and what to do about it
	s.perch(1, "kubectl apply -k examples/cluster", "fleet", "pause", "--reason", "x")
	admin := s.Kubeconfig(t, "root", adminName)
	s.perchOf(admin, 1, "namespace perch-system for the fleet's rollout slots does not exist", "fleet", "status")
	s.perchOf(admin, 1, "examples/cluster/namespace.yaml", "fleet", "pause", "--reason", "x")
	s.applyExamples()
	s.eventually("the rights of operators", func() bool {
		return exec.Command(s.bin+"/perch", "fleet", "status", "--config", s.At("none.yaml"), "--kubeconfig", s.operator).Run() == nil
	})
	s.perch(0, "no agent in this cluster has registered", "fleet", "status")

	canary := nodeselect.Group{Name: "first"}
	s.node("cp-1", nodeselect.Place{Group: canary})
	rest := nodeselect.Place{Group: nodeselect.Group{Name: "rest"}, Index: 1, Before: []nodeselect.Group{canary}}
	s.node("cp-2", rest)
	s.node("cp-3", rest)
	s.perch(0, "node cp-1 is a control plane node, but no agent", "fleet", "status")
	for name := range s.agents {
		s.settle(name, true)
	}
	s.pausing()
	s.status()
	s.unlocking()
	s.retrying()
	s.otherWaysToLogIn()
	s.noAPI()
}

func (s *site) pausing() {
	s.atOnce() // and none of them finds a Lease
	s.perch(4, "is not paused", "fleet", "resume")
	s.perch(4, "known groups: first, rest", "fleet", "pause", "--group", "frist", "--reason", "x")
	s.perch(0, "all groups are paused", "fleet", "pause", "--reason", "a look at\nthe disks")
	s.waits("cp-1", "the rollout was paused by olga on ")
	s.waits("cp-1", ": a look at the disks; run `perch fleet resume` to continue")
	s.perch(0, "It was already paused by olga on", "fleet", "pause", "--reason", "again")
	s.perch(0, "group first is paused", "fleet", "pause", "--group", "first", "--reason", "x")
	s.perch(0, "group first is still paused by olga", "fleet", "resume")
	s.waits("cp-1", "group \"first\" was paused")
	s.perch(4, "group rest is not paused", "fleet", "resume", "--group", "rest")
	s.perch(0, "resumed group first", "fleet", "resume", "--group", "first")
	if left := s.annotations("fleet"); len(left) != 0 {
		s.t.Errorf("the control Lease has still %v", left)
	}
	s.takes("cp-1")
	s.waits("cp-2", "is waiting for earlier group \"first\"")
}

// status says of each node that waits what its agent says.
func (s *site) status() {
	s.t.Helper()
	err := s.take("cp-2")
	s.perch(0, err.Error(), "fleet", "status")
	s.perch(0, "0 of 3 nodes updated; node cp-1 holds a rollout slot", "fleet", "status")
	var report struct {
		Commit string
		Done   bool
		Groups []struct {
			Name  string
			Nodes []struct {
				Name, Why string
				Turn      *struct{ Slot string }
			}
		}
	}
	text := s.perch(0, "", "fleet", "status", "-o", "json")
	if err := json.Unmarshal([]byte(text), &report); err != nil {
		s.t.Fatalf("%v: %s", err, text)
	}
	if len(report.Groups) != 2 || report.Commit != newCommit || report.Done || report.Groups[0].Nodes[0].Turn == nil || report.Groups[0].Nodes[0].Turn.Slot != "first-0" ||
		report.Groups[1].Nodes[0].Why != err.Error() {
		s.t.Errorf("%s", text)
	}
	s.perch(0, "commit: "+newCommit, "fleet", "status", "-o", "yaml")
	s.watching()
}

// watching shows a change without being asked again, and outlives nothing that ends it.
func (s *site) watching() {
	command := exec.CommandContext(s.t.Context(), s.bin+"/perch", "fleet", "status", "--watch", "--kubeconfig", s.operator, "--config", s.At("none.yaml"))
	watch := agenttest.Start(s.t, command)
	says := func(text string) func() bool {
		return func() bool { return strings.Contains(watch.Output(), text) }
	}
	s.eventually("a first look", says("0 of 3 nodes updated"))
	a := s.agents["cp-1"]
	a.runs(newCommit)
	a.now.Wait = nil
	s.settle("cp-1", true)
	s.eventually("a second look", says("1 of 3 nodes updated"))
	if code := watch.Stop(os.Interrupt); code != 0 {
		s.t.Errorf("Ctrl-C is the way to end it: exit code %d", code)
	}
}

func (s *site) unlocking() {
	s.takes("cp-2")
	s.waits("cp-3", "node cp-2 has held a rollout slot")
	s.perch(4, "node cp-3 holds no rollout slot", "fleet", "unlock", "cp-3", "--reason", "x")
	s.perch(4, "node cp-2 holds slot rest-0", "fleet", "unlock", "cp-4", "--reason", "x")
	s.perch(4, "slot first-0 is not held", "fleet", "unlock", "first-0", "--reason", "x")
	s.perch(4, "node cp-2 may be alive (Ready, outcome unknown) and in the middle of a change", "fleet", "unlock", "cp-2", "--reason", "x")
	s.staleLook()
	s.waits("cp-3", "node cp-2 has held a rollout slot")
	said := s.perch(0, "slot rest-0 of group rest is free", "fleet", "unlock", "cp-2", "--force", "--reason", "it was looked at")
	if !strings.Contains(said, "Node cp-2 (Ready, outcome unknown) may still be changing") || strings.Contains(said, "Failed to create an Event") {
		s.t.Errorf("%s", said)
	}
	var mark rule.OperatorAction
	if err := json.Unmarshal([]byte(s.annotations("rest-0")["perch/unlocked"]), &mark); err != nil || !strings.HasPrefix(mark.By, "olga on ") || mark.Reason != "it was looked at" || time.Since(mark.Time) > time.Minute {
		s.t.Errorf("%+v, %v", mark, err)
	}
	var events struct {
		Items []struct{ Reason, Message string }
	}
	s.Do(s.t, http.MethodGet, "/api/v1/events?fieldSelector=involvedObject.kind=Node,involvedObject.name=cp-2", nil, &events)
	if len(events.Items) != 1 || events.Items[0].Reason != "TurnTakenAway" || !strings.Contains(events.Items[0].Message, "it was looked at") {
		s.t.Errorf("events %+v", events)
	}
	s.agents["cp-2"].now.Wait.Check = lifecycle.WaitingForFix // it is off: nobody waits for it
	s.settle("cp-2", false)
	s.takes("cp-3")
	s.settle("cp-3", true)
	if s.Do(s.t, http.MethodDelete, "/api/v1/nodes/cp-2", nil, nil) != http.StatusOK {
		s.t.Fatal("node cp-2 is not deleted")
	}
}

// staleLook is of an operator who has looked before the slot was given back and taken anew: he meant another change.
func (s *site) staleLook() {
	c := fleet.Config{Access: apiclient.Access{Kubeconfig: s.operator, IsOperator: true, Namespace: "perch-system"}}
	var changed *fleet.SlotChangedError
	for _, was := range []rule.Slot{{Name: "rest-0", Group: "rest", Holder: "cp-2", Since: time.Now().Add(-time.Hour)}, {Name: "rest-0", Group: "rest", Holder: "cp-3"}, {Name: "rest-7", Holder: "cp-2"}} {
		if _, err := fleet.Unlock(s.t.Context(), c, was, rule.OperatorAction{By: "x", Time: time.Now()}); !errors.As(err, &changed) {
			s.t.Errorf("%+v was unlocked: %v", was, err)
		}
	}
}

// atOnce has operators write into one Lease at the same time: none of it is lost.
func (s *site) atOnce() {
	c := fleet.Config{Access: apiclient.Access{Kubeconfig: s.operator, IsOperator: true, Namespace: "perch-system"}}
	var all sync.WaitGroup
	for i := range 5 {
		all.Go(func() {
			if _, err := fleet.Pause(s.t.Context(), c, fmt.Sprint("g", i), rule.OperatorAction{By: "x", Time: time.Now()}); err != nil {
				s.t.Error(err)
			}
		})
	}
	all.Wait()
	if marks := s.annotations("fleet"); len(marks) != 5 {
		s.t.Errorf("of 5 marks there are %v", marks)
	}
	for i := range 5 {
		if _, _, err := fleet.Resume(s.t.Context(), c, fmt.Sprint("g", i)); err != nil {
			s.t.Error(err)
		}
	}
}

// retrying lets a commit pass that a node has blocked, also where that node's clock is ahead.
func (s *site) retrying() {
	s.perch(4, "no node has blocked a commit", "retry", "--fleet", "--reason", "x")
	bad := s.agents["cp-1"]
	bad.runs(oldCommit)
	bad.rejects(time.Now().Add(time.Hour))
	s.settle("cp-1", true)
	var refused *rule.RefusedError
	if err := s.take("cp-3"); !errors.As(err, &refused) {
		s.t.Errorf("%v, want a refusal", err)
	}
	s.perch(0, "Blocked:     commit b1b1b1b1b1b1 by node cp-1", "fleet", "status")
	s.perch(4, "commit ffff is not desired, running or blocked on any node", "retry", "--fleet", "--commit", "ffff", "--reason", "x")
	s.perch(0, "is unblocked, including on cp-1", "retry", "--fleet", "--commit", "b1b1", "--reason", "the registry was down")
	s.perch(0, "unblocked by olga on ", "fleet", "status")
	s.waits("cp-3", "is waiting for earlier group \"first\"") // and is not refused any more
	dir := s.t.TempDir()
	bad.Cluster = s.restarted("cp-1", dir)
	s.settle("cp-1", true)
	var again []string
	if noted, err := os.ReadFile(filepath.Join(dir, "retries.json")); err != nil || json.Unmarshal(noted, &again) != nil || !slices.Equal(again, []string{"d"}) {
		s.t.Errorf("the node that has blocked it does not try it again: %s, %v", noted, err)
	}
	bad.now.Rejected = nil
	bad.runs(newCommit)
	s.settle("cp-1", true)
	s.takes("cp-3")
	s.settle("cp-3", true)
}

// otherWaysToLogIn are those that an agent may not have and an operator may.
func (s *site) otherWaysToLogIn() {
	byProgram := s.withUser("exec.conf", s.login())
	s.perchOf(byProgram, 0, "paused", "fleet", "pause", "--reason", "x")
	if by := s.annotations("fleet")["perch/paused"]; !strings.Contains(by, "olga on ") {
		s.t.Errorf("%s", by)
	}
	s.perchOf(s.At("not-there")+":"+byProgram, 0, "resumed the fleet", "fleet", "resume") // several, as in $KUBECONFIG
	s.perchOf(s.withUser("token.conf", map[string]any{"token": "s3cret"}), 1, "401 Unauthorized", "fleet", "status")
	stranger := s.Kubeconfig(s.t, "stranger", strangerName)
	s.perchOf(stranger, 1, "membership in the group perch:operators", "fleet", "resume")
	agents := s.At("agent-cp-3.conf")
	s.perchOf(agents, 0, "group", "fleet", "status", "-o", "json")
	s.perchOf(agents, 1, "403 Forbidden", "fleet", "pause", "--reason", "x")
	said := s.perchOf(s.At("nothing.conf"), 1, "nothing.conf: no such file", "fleet", "status")
	if strings.Contains(said, "s3cret") {
		s.t.Error(said)
	}
}

func (s *site) noAPI() {
	s.KillAPIServer()
	s.perch(1, "connection refused", "fleet", "status")
	s.perch(1, "connection refused", "fleet", "pause", "--reason", "x")
}

// The commands about fleets, as they are written down.
func TestSteeringARolloutAsItIsWritten(t *testing.T) {
	s := newSite(t)
	s.applyExamples()
	place := nodeselect.Place{Group: nodeselect.Group{Name: "control-plane"}}
	for _, name := range []string{"cp-1", "cp-2"} {
		s.node(name, place)
	}
	s.eventually("the rights of agents", func() bool { return s.settle("cp-1", true) == 0 })
	s.settle("cp-2", true)
	s.eventually("the rights of agents", func() bool { return s.take("cp-1") == nil })
	s.agents["cp-1"].rejects(time.Now().Add(-time.Minute))
	s.settle("cp-1", false)
	s.degrade("cp-1")
	script := "perch() { command perch \"$@\" --config none.yaml; }\n" + manual.Blocks(t, "docs/rollouts.md", "Steer a rollout", "sh")[0]
	testutil.In(t, t.TempDir(), "KUBECONFIG="+s.operator, testutil.Path(s.bin)).Script(script).Want(0,
		"node cp-1 holds a rollout slot", "all groups are paused", "resumed the fleet", "slot control-plane-0 of group control-plane is free", "is unblocked, including on cp-1")
}
