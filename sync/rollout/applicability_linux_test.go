package rollout_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/aymanbagabas/go-udiff"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/state"
)

// This file observes which checks act on which changes. It provokes each check in every situation, and compares the
// results with a golden table. A commit that changes that table must say why.

const (
	applicabilityFile = "testdata/applicability.golden"
	// kindSection is the first section of the table. It has the kind of each change, instead of a check.
	kindSection = "Kind"
)

var update = flag.Bool("update", false, "rewrite "+applicabilityFile)

// situation is a way in which a node comes to replace the manifests of one revision with those of another.
type situation struct {
	name   string
	source state.Source
	// arrange brings an empty node to the point before the change.
	arrange func(n *probedNode, before, after state.Revision)
}

var situations = []situation{
	{"update", state.SourceGit, (*probedNode).confirmBefore},
	{"bootstrap", state.SourceGit, func(*probedNode, state.Revision, state.Revision) {}},
	{"rollback", state.SourceOperator, (*probedNode).confirmBefore},
	{"undo/git", state.SourceGit, (*probedNode).upgradeManually},
	{"undo/stored", state.SourceConfirmed, (*probedNode).upgradeManually},
	{"fix/git", state.SourceGit, (*probedNode).interruptOtherChange},
	{"fix/operator", state.SourceOperator, (*probedNode).interruptOtherChange},
	{"revert/git", state.SourceGit, (*probedNode).interruptChangeFromTarget},
	{"revert/operator", state.SourceOperator, (*probedNode).interruptChangeFromTarget},
	{"drift/git", state.SourceGit, (*probedNode).editManifests},
	{"drift/stored", state.SourceConfirmed, (*probedNode).editManifests},
	{"restart", state.SourceConfirmed, func(n *probedNode, _, after state.Revision) { n.confirm(after) }},
}

// circumstance is what an operator has done to the node.
type circumstance struct {
	name    string
	arrange func(n *probedNode)
}

var circumstances = []circumstance{
	{"ordinary", func(*probedNode) {}},
	{"held at the target", func(n *probedNode) { n.hold(holdAt(n.next)) }},
	{"alone", func(n *probedNode) { n.IsAlone = alwaysAlone }},
}

// Each section of the table has a subtest that can run alone, which `make mutants` relies on.
func TestPreflight_AppliesEachCheckToItsChanges(t *testing.T) {
	golden, err := os.ReadFile(applicabilityFile)
	requireNoError(t, err)
	wanted := strings.Split(strings.TrimSpace(string(golden)), "\n\n")
	probes := append([]checkProbe{{name: kindSection}}, checkProbes...)
	if !*update && len(wanted) != len(probes) {
		t.Fatalf("the table has %d sections, want %d; if that is deliberate, run this test with -update", len(wanted), len(probes))
	}
	var sections []string
	for i, probe := range probes {
		t.Run(probe.name, func(t *testing.T) {
			section := observeSection(t, probe)
			sections = append(sections, section)
			if !*update && section != wanted[i] {
				diff := udiff.Unified(applicabilityFile, "observed", wanted[i]+"\n", section+"\n")
				t.Errorf("other checks act than the table says; if that is deliberate, run this test with -update:\n%s", diff)
			}
		})
	}
	if *update && len(sections) == len(probes) {
		requireNoError(t, os.WriteFile(applicabilityFile, []byte(strings.Join(sections, "\n\n")+"\n"), 0o600))
	}
}

// observeSection returns the situations in which a probe's check acts, with a line for each circumstance.
func observeSection(t *testing.T, probe checkProbe) string {
	lines := []string{probe.name}
	for _, c := range circumstances {
		var names []string
		for _, s := range situations {
			runProbe(t, probe, s, c, func(n *probedNode, hasActed bool) {
				switch isKind := probe.name == kindSection; {
				case isKind && n.kind != "":
					names = append(names, fmt.Sprintf("%s=%s", s.name, n.kind))
				case !isKind && hasActed:
					names = append(names, s.name)
				}
			})
		}
		lines = append(lines, strings.TrimRight(fmt.Sprintf("  %-20s%s", c.name+":", strings.Join(names, " ")), " "))
	}
	return strings.Join(lines, "\n")
}

// runProbe attempts one change on a new node, and reports whether the probe's check has acted on it.
func runProbe(t *testing.T, probe checkProbe, s situation, c circumstance, report func(n *probedNode, hasActed bool)) {
	t.Helper()
	runInBubble(t, c.name+"/"+s.name, func(t *testing.T) {
		n := newProbedNode(t)
		before, after := n.newRevisions(probe.pods)
		s.arrange(n, before, after)
		n.next = after
		n.next.Source = s.source
		n.AcquireSlot = gives
		if probe.provoke != nil {
			probe.provoke(n)
		}
		n.rebuild()
		c.arrange(n)
		err := n.attempt(s.name == "restart")
		t.Log(err)
		hasObjected := probe.objection != "" && err != nil && strings.Contains(err.Error(), probe.objection)
		report(n, n.hasAsked || hasObjected)
	})
}

// attempt runs the checks of the change, and stops the agent if the change begins.
func (n *probedNode) attempt(isRestart bool) (err error) {
	ctx, cancel := context.WithCancel(n.t.Context())
	defer cancel()
	n.onBegin = func() {
		n.kind = n.Store.State().InProgress.Kind
		cancel()
	}
	options := n.options()
	options.Caller = probedCaller{Caller: options.Caller, node: n}
	switch {
	case isRestart:
		n.restart.Windows = n.next.Windows
		_, err = n.Restart(ctx, n.restart, options)
	case n.next.Source == state.SourceConfirmed:
		_, err = n.RepairDrift(ctx, options)
	default:
		_, err = n.Rollout.Apply(ctx, n.next, options)
	}
	return err
}

func (n *probedNode) confirm(r state.Revision) {
	n.t.Helper()
	n.mustApply(r, lifecycle.Confirmed)
}

func (n *probedNode) confirmBefore(before, _ state.Revision) { n.confirm(before) }

func (n *probedNode) interruptOtherChange(before, _ state.Revision) {
	n.confirm(before)
	n.interruptAt(withPods(before, "extra=extra:1"), "extra:1")
}

func (n *probedNode) interruptChangeFromTarget(before, after state.Revision) {
	n.interruptOtherChange(after, after)
	n.install(before)
}

func (n *probedNode) editManifests(before, after state.Revision) {
	n.confirm(after)
	n.install(before)
}

// upgradeManually prepares `perch sync --repair-drift` after another tool has replaced a manifest.
func (n *probedNode) upgradeManually(before, after state.Revision) {
	n.editManifests(before, after)
	n.write("kube-controller-manager.yaml", n.formatPod("kube-controller-manager:v1.36.4"))
	n.ForceRepair = true
}

// install edits the manifests that differ from those of a revision.
func (n *probedNode) install(r state.Revision) {
	differing := slices.DeleteFunc(slices.Clone(r.Manifests), func(m render.Manifest) bool {
		return manifestset.Contains(render.Manifests{n.read(m.File)}, m)
	})
	for _, m := range differing {
		n.write(m.File, string(m.Bytes(1)))
	}
}
