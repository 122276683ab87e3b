package simulator

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file has the events of rehearsals. Their invariants are in rehearsal_invariants_test.go.

// These versions fail a rehearsal. The bad ones in versions fail only at run time, and are therefore rolled back.
const (
	badFlag    = "6:" + fakes.BehaviorBadFlag
	badFile    = "7:" + fakes.BehaviorBadFile
	falseAlarm = "8:" + fakes.BehaviorFalseAlarm
)

const (
	// hostMountPath is the host directory that the API server mounts.
	hostMountPath = "/pki"
	// closedWindow is a maintenance window that opens half a year after the start of every simulation.
	closedWindow = "windows: [{schedule: \"0 0 1 7 *\", duration: 1h, nodeSelector: {}}]\n"
	// planDuration is how long `perch plan --rehearse` runs before it is killed.
	planDuration = 3 * time.Second
)

// fleetFileOptions holds the parts of the fleet file that affect rehearsals. The world's pushes mutex guards its plain fields.
type fleetFileOptions struct {
	isWindowClosed bool
	// rehearsalOverride is the item of the fleet file's overrides that a refusal has printed for overriddenContent.
	rehearsalOverride string
	overriddenContent content

	// These sets hold commit hashes.
	overriddenCommits sync.Map
	closedCommits     sync.Map
}

// rehearsalState describes what affects the rehearsals of a node. The node's mutex guards it.
type rehearsalState struct {
	// skipsRehearsals is true if the next agent starts with health.rehearse set to false.
	skipsRehearsals bool
	// hasSkippedRehearsals is true if such an agent may have begun the change in progress.
	hasSkippedRehearsals bool
	// wasImpaired is true if a rehearsal may have been inconclusive because of the kubelet.
	wasImpaired bool
	// excusedFiles lists the Pods whose current version was unhealthy after a rehearsal.
	excusedFiles []string
	// lackedEtcd is true if a rehearsal has begun without an etcd Pod, whose image a temporary API server needs.
	lackedEtcd bool
	// planEndsAt is when the last `perch plan --rehearse` was killed, or will be.
	planEndsAt time.Time
}

// rehearsalEvents occur only in worlds with hasRehearsalEvents. The first one starts their sequence.
var rehearsalEvents = []happening{
	{what: "push a version that fails its rehearsal", odds: 4, git: func(w *world, e event) {
		w.content = maps.Clone(w.content)
		w.content.set(pods[e.a%len(pods)], []string{badFlag, badFile, falseAlarm}[e.b%3])
		w.push("a version that fails its rehearsal")
	}},
	{what: "override the rehearsal", odds: 14, git: func(w *world, _ event) { w.overrideRehearsal() }},
	{what: "switch rehearsals off or on", odds: 4, on: func(_ *world, n *simNode, _ event) {
		n.mutex.Lock()
		defer n.mutex.Unlock()
		n.skipsRehearsals = !n.skipsRehearsals
		if n.process != nil {
			n.reloads = true
			n.process.cancel()
		}
	}},
	{what: "impair the kubelet", odds: 6, on: func(_ *world, n *simNode, e event) {
		impairment := []fakes.Impairment{fakes.Full, fakes.LowMemory, fakes.Slow, fakes.Initializing}[e.b%4]
		n.kubelet.Impair(impairment, time.Duration(1+e.a%25)*time.Minute)
		n.mutex.Lock()
		defer n.mutex.Unlock()
		n.wasImpaired = n.wasImpaired || impairment != fakes.Slow // A slow kubelet still allows a verdict.
	}},
	{what: "close or open the maintenance window", odds: 3, git: func(w *world, _ event) {
		w.isWindowClosed = !w.isWindowClosed
		w.push("another maintenance window")
	}},
	{what: "kill perch plan --rehearse", odds: 3, on: func(_ *world, n *simNode, _ event) { n.runKilledPlan() }},
}

// rehearsalCompanions names the common events that matter most to a rehearsal or to its refusal.
var rehearsalCompanions = []string{
	"push", "revert", "push what changes no Pod", "hold", "hold for a moment", "hold by a file", "hold a Pod", "roll back", "retry",
	"crash", "restart the agent", "cut the power", "boot as after an upgrade of the first release", "fail a write", "edit a manifest",
	"stop the kubelet", "slow Git", "pause the fleet", "retry in the fleet",
}

// drawRehearsalEvents returns a push that fails its rehearsal, and some events before, during and after that rehearsal.
func drawRehearsalEvents(r *rand.Rand, nodes int) []event {
	companions := slices.DeleteFunc(among(nodes, happenings), func(h happening) bool { return !slices.Contains(rehearsalCompanions, h.what) })
	pod := r.IntN(len(pods))
	draw := func(count int) (events []event) {
		for range count {
			e := randomEvent(r, anyOf(r, [][]happening{rehearsalEvents, companions}[r.IntN(2)]), pod)
			e.nth = 0
			events = append(events, e)
		}
		return events
	}
	before := draw(r.IntN(4))
	for i := range before {
		if r.IntN(2) == 0 {
			before[i].turning = slices.Index(turnings, rehearsalPrefix)
			before[i].nth = 1 + r.IntN(5)
		}
	}
	push := randomEvent(r, rehearsalEvents[0], pod)
	push.nth = 0
	push.after += 2 * time.Minute // The first commit usually runs by then.
	push.node -= push.node % 2    // The nodes are notified of the push.
	after := draw(r.IntN(5))
	if len(after) > 0 {
		after[0].after += time.Minute // The push is usually refused by then.
	}
	if r.IntN(4) == 0 {
		what := []string{"crash", "cut the power"}[r.IntN(2)]
		before = append(before, event{after: time.Second, what: what, node: everywhere, turning: slices.Index(turnings, rehearsalPrefix), nth: 1 + r.IntN(5)})
	}
	return slices.Concat(before, []event{push}, after)
}

// overrideRehearsal copies the override from a node's refusal of the newest commit into the fleet file.
func (w *world) overrideRehearsal() {
	for _, n := range w.nodes {
		last, err := state.ReadLastSync(n.state())
		if err != nil || last == nil || last.Commit != w.newest || last.Refusal == nil || last.Refusal.Reason != state.ReasonRehearsal {
			continue
		}
		_, override, _ := strings.Cut(last.Error, "\noverrides:\n")
		lines := strings.Split(override, "\n")
		if len(lines) < 2 {
			continue // The error is that of a later drift repair.
		}
		w.rehearsalOverride = lines[0] + "\n" + lines[1] + "\n"
		w.overriddenContent = w.names(last.Commit)
		w.push("skip the rehearsal")
		return
	}
}

// noteFleetFile records what the fleet file of a new commit means for rehearsals.
func (w *world) noteFleetFile(commit string) {
	if w.rehearsalOverride != "" && maps.Equal(w.content, w.overriddenContent) {
		w.overriddenCommits.Store(commit, true)
	}
	if w.isWindowClosed {
		w.closedCommits.Store(commit, true)
	}
}

func (w *world) isOverridden(commit string) bool {
	_, isOverridden := w.overriddenCommits.Load(commit)
	return isOverridden
}

func (c content) hasFalseAlarm() bool {
	return slices.Contains(slices.Collect(maps.Values(c)), falseAlarm)
}

// plannedPod is the temporary Pod of `perch plan --rehearse`.
const (
	plannedFile = "planned" + manifestdir.RehearsalExtension
	plannedPod  = `apiVersion: v1
kind: Pod
metadata: {name: planned, namespace: perch-rehearsal}
spec: {restartPolicy: Never, activeDeadlineSeconds: 45, containers: [{name: check, image: web, command: [check]}]}
`
)

// runKilledPlan leaves the files of another process's rehearsal, and holds its lock for planDuration.
func (n *simNode) runKilledPlan() {
	lock, err := manifestdir.New(n.folder()).LockRehearsal()
	if errors.Is(err, manifestdir.ErrRehearsalRunning) {
		return
	}
	if err = errors.Join(err, os.MkdirAll(n.rehearsalVolumes(), 0o700)); err != nil {
		n.world.t.Error(err)
		return
	}
	n.mutex.Lock()
	n.planEndsAt = time.Now().Add(planDuration + aside)
	n.mutex.Unlock()
	n.write(plannedFile, plannedPod)
	n.touch()
	time.AfterFunc(planDuration+aside, func() { _ = lock.Unlock() })
}

// waitForKilledPlan returns once the process of runKilledPlan has ended. Only a sync that starts afterward removes its files.
func (n *simNode) waitForKilledPlan() {
	n.mutex.Lock()
	end := n.planEndsAt
	n.mutex.Unlock()
	time.Sleep(time.Until(end))
}

func (n *simNode) rehearsalVolumes() string { return filepath.Join(n.volumes(), "rehearsal") }
