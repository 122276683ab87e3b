package simulator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/fleet"
)

// happening is a kind of event, and how often it comes, in no unit.
type happening struct {
	what string
	odds int
	many bool                          // nothing comes of it where there is one node
	git  func(*world, event)           // to the repository, of which the nodes may be told
	do   func(*world, event)           // to all nodes together
	on   func(*world, *simNode, event) // to one of them, or to each
}

func (h happening) is(other happening) bool { return h.what == other.what }

// subjects are all kinds of events. Those of one subject are drawn together more often than others.
var (
	subjects   = [][]happening{pushes, commands, lives, edits, outages, clusterEvents}
	happenings = slices.Concat(subjects...)
	// allHappenings includes those that only some worlds have.
	allHappenings = slices.Concat(happenings, standInEvents, secretEvents, imageEvents, rehearsalEvents, restartEvents, partitionEvents)
)

// pushes are what authors do to the repository.
var pushes = []happening{
	{what: "push", odds: 30, git: func(w *world, e event) {
		w.content = w.content.with(e)
		w.push("another version")
	}},
	{what: "push something else", odds: 20, git: func(w *world, e event) {
		w.content = w.content.anew(e)
		w.push("something else")
	}},
	{what: "revert", odds: 12, git: func(w *world, _ event) {
		w.content = w.before
		w.push("the one before")
	}},
	{what: "force-push", odds: 3, git: func(w *world, e event) {
		w.content = w.content.with(e)
		w.committed(w.git.ForcePush("instead of the last one", w.files()))
	}},
	{what: "merge", odds: 3, git: func(w *world, _ event) { w.merge("what was left behind") }},
	{what: "push what changes no Pod", odds: 20, git: func(w *world, e event) {
		files := w.files()
		files["README"] = fmt.Sprint(e.a, e.b)
		hash := w.git.Push("a text", files)
		w.committed(hash)
		w.overriddenCommits.Delete(hash) // The file changes the content ID.
	}},
	{what: "move the port to another Pod", odds: 6, git: func(w *world, _ event) {
		w.content = w.content.renamed()
		w.push("another name")
	}},
	{what: "break the repository", odds: 4, git: func(w *world, _ event) {
		files := w.files()
		for name := range w.content.on("n1") {
			files[name+"/kustomization.yaml"] += "- missing.yaml\n"
		}
		w.commitNumbers.LoadOrStore(w.git.Push("broken", files), w.commitCount.Add(1))
	}},
}

// commands are what an operator does to a node.
var commands = []happening{
	{what: "sync", odds: 10, on: func(_ *world, n *simNode, _ event) { n.ask() }},
	{what: "hold", odds: 6, on: func(_ *world, n *simNode, _ event) { n.operate(n.steer().Hold("", "")) }},
	{what: "hold for a moment", odds: 6, on: func(w *world, n *simNode, e event) {
		n.operate(n.steer().Hold("", ""))
		w.later(time.Duration(10+e.a%170)*time.Second, func() { n.operate(n.steer().Release("")) })
	}},
	{what: "release", odds: 8, on: func(_ *world, n *simNode, _ event) { n.operate(n.steer().Release("")) }},
	{what: "hold by a file", odds: 6, on: func(_ *world, n *simNode, _ event) { n.holdByFile(true) }},
	{what: "remove that file", odds: 6, on: func(_ *world, n *simNode, _ event) { n.holdByFile(false) }},
	{what: "hold a Pod", odds: 5, on: func(_ *world, n *simNode, e event) { n.operate(n.steer().Hold(pods[e.a%len(pods)], "")) }},
	{what: "release a Pod", odds: 5, on: func(_ *world, n *simNode, e event) { n.operate(n.steer().Release(pods[e.a%len(pods)])) }},
	{what: "roll back", odds: 10, on: func(_ *world, n *simNode, e event) { n.rollsBack(e) }},
	{what: "retry", odds: 6, on: func(_ *world, n *simNode, e event) { n.retry(e) }},
}

// lives are the ends and the starts of an agent and of its machine, and what its disk does to it.
var lives = []happening{
	{what: "crash", odds: 20, on: func(_ *world, n *simNode, e event) { n.inject(func(f *faults) { f.crashIn = 1 + e.a%40 }) }},
	{what: "restart the agent", odds: 5, on: func(_ *world, n *simNode, _ event) {
		n.mutex.Lock()
		defer n.mutex.Unlock()
		if n.process != nil {
			n.process.cancel()
		}
	}},
	{what: "stop the agent", odds: 3, on: func(_ *world, n *simNode, _ event) { n.stop() }},
	{what: "start the agent", odds: 4, on: func(_ *world, n *simNode, _ event) { n.start() }},
	{what: "reload", odds: 4, on: func(_ *world, n *simNode, _ event) {
		n.mutex.Lock()
		defer n.mutex.Unlock()
		if n.process != nil {
			n.reloads = true
			n.process.cancel()
		}
	}},
	{what: "cut the power", odds: 4, on: func(_ *world, n *simNode, _ event) { n.boots(func() {}) }},
	{what: "boot as after an upgrade of the first release", odds: 2, on: func(_ *world, n *simNode, _ event) { n.boots(n.forgets) }},
	{what: "boot with another clock", odds: 2, on: func(w *world, n *simNode, e event) {
		if len(w.nodes) == 1 { // those of others are compared with its own
			n.boots(func() { n.jumps(time.Duration(e.a-500) * time.Hour / 4) })
		}
	}},
	{what: "shut down and boot", odds: 4, on: func(_ *world, n *simNode, e event) {
		n.kubelet.Shutdown()
		time.Sleep(time.Duration(e.a%30) * time.Second)
		n.boots(func() {})
	}},
	{what: "fail a write", odds: 10, on: func(_ *world, n *simNode, e event) { n.inject(func(f *faults) { f.failIn = 1 + e.a%40 }) }},
	{what: "fill the disk", odds: 3, on: func(_ *world, n *simNode, _ event) { n.inject(func(f *faults) { f.full = true }) }},
	{what: "make room on the disk", odds: 3, on: func(_ *world, n *simNode, _ event) { n.inject(func(f *faults) { f.full = false }) }},
	{what: "slow the disk", odds: 3, on: func(w *world, n *simNode, e event) {
		if w.canWritesBlock() {
			n.inject(func(f *faults) { f.slow = time.Duration(e.a%4) * time.Second })
		}
	}},
}

// edits are what somebody does by hand to the files of a node.
var edits = []happening{
	{what: "edit a manifest", odds: 8, on: func(_ *world, n *simNode, e event) {
		n.edit(pods[e.a%len(pods)], fmt.Sprint("hand", e.b%3))
	}},
	{what: "edit a manifest badly", odds: 3, on: func(_ *world, n *simNode, e event) {
		if pod := pods[e.a%len(pods)]; !n.hasFound(pod) {
			n.edit(pod, fmt.Sprint("hand", e.b%3, ":bad"))
		}
	}},
	{what: "break a manifest", odds: 3, on: func(_ *world, n *simNode, e event) { n.spoil(pods[e.a%len(pods)]) }},
	{what: "delete a manifest", odds: 4, on: func(_ *world, n *simNode, e event) {
		n.edit(pods[e.a%len(pods)], "")
	}},
	{what: "copy a manifest", odds: 3, on: func(_ *world, n *simNode, e event) { n.copy(pods[e.a%len(pods)]) }},
	{what: "let a copy pass", odds: 3, git: func(w *world, e event) {
		w.lets.Store(int64(1 + e.a%len(pods)))
		w.push("a copy may lie there")
	}},
	{what: "remove the copies", odds: 3, on: func(_ *world, n *simNode, _ event) { n.tidy() }},
	{what: "put a Pod there by hand", odds: 8, on: func(_ *world, n *simNode, e event) { n.add(e.a%4 > 0) }},
	{what: "delete the files of a Pod", odds: 12, on: func(_ *world, n *simNode, _ event) { n.spoilFiles(true) }},
	{what: "edit the files of a Pod", odds: 6, on: func(_ *world, n *simNode, _ event) { n.spoilFiles(false) }},
}

// outages are of a node's Pods and of what the node needs, and what an operator does about them.
var outages = []happening{
	{what: "break all Pods of a node", odds: 12, on: func(_ *world, n *simNode, e event) { n.kubelet.Break("", time.Duration(1+e.a%25)*time.Minute) }},
	{what: "break a Pod", odds: 8, on: func(_ *world, n *simNode, e event) {
		n.kubelet.Break(pods[e.b%len(pods)]+".yaml", time.Duration(1+e.a%25)*time.Minute)
	}},
	{what: "hold, and mend a Pod by hand", odds: 8, on: func(_ *world, n *simNode, e event) {
		pod := pods[e.a%len(pods)]
		n.operate(n.steer().Hold([]string{"", pod}[e.b%2], ""))
		n.edit(pod, fmt.Sprint("hand", e.b%3))
	}},
	{what: "take the registry away", odds: 3, on: func(_ *world, n *simNode, e event) { n.kubelet.DisableRegistry(time.Duration(1+e.a%25) * time.Minute) }},
	{what: "stop the kubelet", odds: 2, on: func(_ *world, n *simNode, _ event) { n.stopKubelet(true) }},
	{what: "start the kubelet", odds: 3, on: func(_ *world, n *simNode, _ event) { n.stopKubelet(false) }},
	{what: "stop Git", odds: 3, do: func(w *world, _ event) { w.git.SetDown(true) }},
	{what: "start Git", odds: 3, do: func(w *world, _ event) { w.git.SetDown(false) }},
	{what: "slow Git", odds: 3, do: func(w *world, e event) { w.git.SetLatency(time.Duration(e.a%60) * time.Second) }},
	{what: "cut off from Git", odds: 2, on: func(_ *world, n *simNode, e event) { n.inject(func(f *faults) { f.alone = e.a%2 == 0 }) }},
	{what: "notify nobody", odds: 5, on: func(_ *world, n *simNode, e event) { n.inject(func(f *faults) { f.deaf = e.a%3 > 0 }) }},
}

// clusterEvents are about the API server, and what it keeps of a fleet.
var clusterEvents = []happening{
	{what: "cut off from the API server", odds: 2, on: func(_ *world, n *simNode, _ event) { n.inject(func(f *faults) { f.cut = true }) }},
	{what: "reach the API server again", odds: 2, on: func(_ *world, n *simNode, _ event) { n.inject(func(f *faults) { f.cut, f.late = false, 0 }) }},
	{what: "reach the API server now and then", odds: 6, on: func(_ *world, n *simNode, e event) {
		n.inject(func(f *faults) { f.flaky, f.loses = time.Now().Add(time.Duration(1+e.a%20)*time.Minute), 3+e.b%10 })
	}},
	{what: "reach the API server late", many: true, odds: 2, on: func(_ *world, n *simNode, e event) {
		n.inject(func(f *faults) { f.late = fakes.MaxDelay / 1000 * time.Duration(e.a) })
	}},
	{what: "not hear whether a change was made in the cluster", many: true, odds: 3, on: func(_ *world, n *simNode, e event) {
		n.inject(func(f *faults) { f.changes = 1 + e.a%6 })
	}},
	{what: "pause the fleet", many: true, odds: 2, do: func(w *world, e event) {
		group, resumes := []string{"", "first", "then"}[e.a%3], w.resumes.Load()
		if w.steer(fleetcmd.Pause, group) {
			w.mutex.Lock()
			defer w.mutex.Unlock()
			w.paused[group] = time.Now()
			if w.resumes.Load() != resumes {
				w.paused[group] = time.Time{}
			}
		}
	}},
	{what: "resume the fleet", many: true, odds: 4, do: func(w *world, _ event) { w.resume() }},
	{what: "retry in the fleet", many: true, odds: 3, do: func(w *world, _ event) { w.retryCommit("") }},
	{what: "take a slot away", many: true, odds: 5, on: func(w *world, n *simNode, _ event) {
		if w.steer(func(ctx context.Context, c fleet.Config, node, reason string) (fleetcmd.Result, error) {
			return fleetcmd.Unlock(ctx, c, node, reason, false)
		}, n.name) {
			n.loseSlot()
		}
	}},
	{what: "delete a Node", many: true, odds: 1, on: func(w *world, n *simNode, _ event) {
		n.deleted()
	}},
	{what: "lose a machine", many: true, odds: 3, on: func(w *world, n *simNode, _ event) {
		n.stop()
		n.deleted()
	}},
	{what: "lose a machine, and remove its member of etcd", many: true, odds: 2, on: func(_ *world, n *simNode, _ event) {
		n.stop()
		n.deleted()
		n.leavesEtcd()
	}},
	{what: "register a Node", many: true, odds: 3, on: func(w *world, n *simNode, _ event) { n.register() }},
}
