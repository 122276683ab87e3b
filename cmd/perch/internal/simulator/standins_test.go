package simulator

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// This file has the events and the invariants of stand-ins.

// standInPod is the only stand-in. It is not one of pods, because its manifest is usually not in place.
const (
	standInPod  = "vip"
	standInFile = standInPod + ".yaml"
)

// standInEvents occur only in worlds with a stand-in.
var standInEvents = []happening{
	{what: "lose the regular Pod and the API server", odds: 10, on: func(_ *world, n *simNode, e event) {
		n.kubelet.LoseNormalPod(time.Duration(20+e.a)*time.Second, true)
	}},
	{what: "delete the regular Pod", odds: 2, on: func(_ *world, n *simNode, e event) {
		n.kubelet.LoseNormalPod(time.Duration(20+e.a)*time.Second, false)
	}},
	{what: "cut the power of the cluster", odds: 3, on: func(_ *world, n *simNode, e event) {
		n.kubelet.LoseNormalPod(time.Duration(60+e.a)*time.Second, true)
		n.boots(func() {})
	}},
	{what: "change or remove the stand-in", odds: 4, git: func(w *world, e event) {
		w.content = maps.Clone(w.content)
		w.content[standInPod] = fmt.Sprint(e.a % 4)
		if e.a%4 == 0 {
			delete(w.content, standInPod)
		}
		w.push("another stand-in")
	}},
}

func standInManifestOf(version string) string {
	manifest := strings.Replace(manifestOf(standInPod, version), "annotations: {", "annotations: {perch/stands-in-for: app=vip, ", 1)
	return manifest + "  priorityClassName: system-node-critical\n  priority: 2000001000\n"
}

func (n *simNode) isStandInInPlace() bool {
	_, err := os.Stat(filepath.Join(n.folder(), standInFile))
	return err == nil
}

// checkStandInStart is called before an agent writes the stand-in's manifest. A stand-in starts only while the kubelet
// has neither the regular Pod nor its API server, and not for a short outage.
func (n *simNode) checkStandInStart() {
	if n.isStandInInPlace() {
		return
	}
	facts, firstOutage := n.kubelet.NormalPodState()
	switch {
	case !facts.APIServerDown:
		n.world.fault("stand-in: node %s starts the stand-in, which is not needed: %+v", n.name, facts)
	case time.Since(firstOutage) < standin.StartDelay:
		n.world.fault("stand-in: node %s starts the stand-in only %s after the outage began", n.name, time.Since(firstOutage))
	}
}

// watchStandIn checks, until the world ends, that the stand-in starts and stops in time, whatever else the agent is doing.
func (n *simNode) watchStandIn() {
	const (
		interval = 20*time.Second + aside
		timeout  = 3 * time.Minute
	)
	var last *process
	var lastProblem string
	var since time.Time
	for wait.Sleep(n.world.ctx, interval) {
		problem := ""
		switch facts, _ := n.kubelet.NormalPodState(); {
		case facts.APIServerDown && !n.isStandInInPlace():
			problem = "started"
		case facts.Active && n.isStandInInPlace():
			problem = "stopped"
		}
		var p *process
		if problem != "" {
			p = n.processThatCanStandIn()
		}
		if p == nil || p != last || problem != lastProblem {
			since = time.Now()
		}
		last = p
		lastProblem = problem
		if time.Since(since) > timeout {
			n.world.fault("stand-in: node %s has not %s the stand-in within %s", n.name, problem, timeout)
			return
		}
	}
}

// processThatCanStandIn returns the running agent, or nil if something legitimately keeps it from starting and stopping the stand-in.
func (n *simNode) processThatCanStandIn() *process {
	n.mutex.Lock()
	p := n.process
	isImpaired := p == nil || p.dead || n.off || n.full || !n.held.IsZero()
	n.mutex.Unlock()
	holds := state.ReadHolds(n.state(), "")
	if isImpaired || holds.Node != nil && holds.Node.Revision == "" {
		return nil
	}
	stored, err := n.stores()
	hasStandIn := func(o state.Origin) bool { return n.world.names(o.Commit)[standInPod] != "" }
	if err != nil || stored.Confirmed == nil || !hasStandIn(*stored.Confirmed) || stored.InProgress != nil && !hasStandIn(stored.InProgress.To) {
		return nil
	}
	return p
}
