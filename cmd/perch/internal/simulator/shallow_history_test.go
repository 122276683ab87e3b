package simulator

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file plays nodes whose caches are shallow. In a monorepo, such a node may know a step by another team's commit.

// newShallowDescriber describes a history as a cache does that has all commit objects, but only the files that a route
// needs: those of the head, of the root, and of each barrier and its parent.
func newShallowDescriber(dir string) clusterdir.Describer {
	describe := clusterdir.NewDescriber(dir)
	return func(ctx context.Context, head *gitsrc.Commit, graph *gitsrc.Graph) error {
		originals := maps.Clone(graph.Commits)
		hasFiles := map[string]bool{graph.Head: true, graph.Root: true}
		for hash, commit := range originals {
			if commit.BarrierLines > 0 && len(commit.Parents) > 0 {
				hasFiles[hash] = true
				hasFiles[commit.Parents[0]] = true
			}
		}
		if err := describe(ctx, head, graph); err != nil {
			return err
		}
		maps.DeleteFunc(graph.Inputs, func(hash, _ string) bool { return !hasFiles[hash] })
		for hash, commit := range originals {
			if len(commit.Parents) > 0 && (!hasFiles[hash] || !hasFiles[commit.Parents[0]]) {
				graph.Commits[hash] = commit
			}
		}
		return nil
	}
}

func (w *world) hasShallowNodes() bool { return slices.Contains(w.begin.isShallow[:], true) }

func newMonorepoStart(groups string) start {
	begin := start{nodes: 3, found: true, runs: "1", groups: groups, path: "control-planes/a"}
	begin.content = content{"etcd": "1", "kube-apiserver": "1", "web": "1"}
	begin.skipsRehearsals = [3]bool{true, true, true}
	return begin
}

func TestFleet_SharesStepsWithShallowNodes(t *testing.T) {
	l := newLab(t)
	for name, scenario := range map[string]struct {
		groups string
		play   func(*workflow)
	}{
		"all nodes pass the barrier":        {oneFirst, (*workflow).pushStepBeforeUnrelatedCommits},
		"only one node tries a failed step": {oneGroup, (*workflow).pushBadStepBeforeUnrelatedCommits},
	} {
		for shallow := range 3 {
			t.Run(fmt.Sprintf("%s if n%d is shallow", name, shallow+1), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					begin := newMonorepoStart(scenario.groups)
					begin.isShallow[shallow] = true
					w := startWorkflow(t, l, begin, rand.New(rand.NewPCG(1, 3)))
					defer w.end()
					w.settle()
					scenario.play(w)
					w.arrive(w.newest)
					if broken := w.broken(); broken != "" {
						t.Errorf("%s\n%s", broken, w.told())
					}
				})
			})
		}
	}
}

// commitBarrierAfterUnrelatedCommits adds the work of another team after a step, and then a barrier.
func (w *workflow) commitBarrierAfterUnrelatedCommits(step string) string {
	tip := step
	for range 2 {
		w.readme += "More.\n"
		tip = w.storeCommit("Update the shop", w.names(step), tip)
	}
	return w.storeCommit("Take a step"+barrierTrailer, w.change(step, "web"), tip)
}

func (w *workflow) pushStepBeforeUnrelatedCommits() {
	step := w.commit("Prepare", w.change(w.newest, "web"), w.newest)
	barrier := w.commitBarrierAfterUnrelatedCommits(step)
	w.expectOrder(step, barrier)
	w.publish(barrier)
}

// pushBadStepBeforeUnrelatedCommits checks that a block holds back all nodes, by whichever commit they know the step.
func (w *workflow) pushBadStepBeforeUnrelatedCommits() {
	step := w.commit("Make a mistake", w.withVersion(w.newest, "web", "2:bad"), w.newest)
	barrier := w.commitBarrierAfterUnrelatedCommits(step)
	w.publish(barrier)
	w.sleepMinutes(40, 50)
	var tried []string
	for _, n := range w.nodes {
		if stored, _ := n.stores(); len(stored.Rejected) > 0 {
			tried = append(tried, n.name)
		}
	}
	if len(tried) != 1 {
		w.fault("blocked: the nodes %v have tried the bad step, want one", tried)
	}
	w.publish(w.commit("Skip the mistake\n\nCancel-Barrier: "+barrier[:12], w.names(barrier), barrier))
}

// The nodes with the whole history know the step by its last change, and the shallow node by a commit of another team that
// is not the barrier's parent. The first group then waits at the barrier for the shallow node, which waits for that group.
func TestFleet_CancellationEndsWaitForShallowNode(t *testing.T) {
	l := newLab(t)
	for name, isShallow := range map[string]bool{
		"a fleet with a shallow node waits until the barrier is canceled": true,
		"a fleet without one passes the barrier":                          false,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begin := newMonorepoStart(oneFirst)
				begin.isShallow[2] = isShallow
				w := startWorkflow(t, l, begin, rand.New(rand.NewPCG(1, 3)))
				defer w.end()
				w.settle()
				step, barrier := w.mergeBarrierBesideUnrelatedCommit()
				if isShallow {
					w.sleepMinutes(60, 70)
					w.checkWait(w.nodes[0], "waiting at the barrier "+barrier[:12])
					w.checkWait(w.nodes[0], "Cancel-Barrier: "+barrier[:12])
					w.checkWait(w.nodes[2], `waiting for earlier group "first"`)
					w.publish(w.commit("Go on\n\nCancel-Barrier: "+barrier[:12], w.names(w.tip), w.tip))
				} else {
					w.expectOrder(step, barrier)
				}
				w.arrive(w.newest)
				if broken := w.broken(); broken != "" {
					t.Errorf("%s\n%s", broken, w.told())
				}
			})
		})
	}
}

// mergeBarrierBesideUnrelatedCommit pushes a step and the merge of its barrier. Both branches have a commit of another team
// after the step. That of the merged branch is a barrier too, so a shallow node fetches the files that show it to be unrelated.
func (w *workflow) mergeBarrierBesideUnrelatedCommit() (step, barrier string) {
	step = w.storeCommit("Prepare", w.change(w.newest, "web"), w.newest)
	w.readme = "On the target branch.\n"
	target := w.storeCommit("Update the shop", w.names(step), step)
	w.readme = "On the merged branch.\n"
	parent := w.storeCommit("Update the shop"+barrierTrailer, w.names(step), step)
	barrier = w.storeCommit("Take a step"+barrierTrailer, w.change(step, "web"), parent)
	w.publish(w.storeCommit("Merge a pull request", w.names(barrier), target, barrier))
	return step, barrier
}

// checkWait checks that a node waits for a reason with the given text.
func (w *workflow) checkWait(n *simNode, text string) {
	last, err := state.ReadLastSync(n.state())
	if err != nil || last == nil || last.Wait == nil || !strings.Contains(last.Wait.Reason, text) {
		w.fault("waits: the last sync of node %s is %+v, %v, want a wait with %q", n.name, last, err, text)
	}
}
