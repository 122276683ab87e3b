package attack

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"
)

// maxPeak bounds the memory of an agent under attack, in MiB: an agent at rest has 60 or so.
const maxPeak = 400

// maxWork bounds the processor time of a sync under attack. Other jobs on the machine do not add to it, as they do to the time on the clock.
const maxWork = 10 * time.Second

// sourceTimeout is source.timeout in the configurations of the attacks, of which the slowest keep a processor busy for a second or two. A busy machine may take far longer.
const sourceTimeout = time.Minute

// maxSync bounds for how long an attack may keep a sync, also on a busy machine.
const maxSync = 75 * time.Second

// attack is one row of the table.
type attack struct {
	name string
	do   func(*arena)
	want string // the outcome: Failed, Refused; Unchanged if perch may take it, since it says the same

	reason string   // under which the refusal is counted; "" if the server failed to send anything to refuse, which is a failed poll; a bar is between two that depend on the machine
	says   []string // what the text has to contain; a bar here as well
}

// arena is where attacks take place: a repository, its server and a node that follows it. It serves many rows, each of which leaves it with a
// commit that is confirmed; one that does not is the last in it.
type arena struct {
	t          testing.TB
	repository *repository
	server     *backend
	agent      *agent
	confirmed  hash // the commit that the node runs
	tip        hash // the commit that the next good one stands on
	number     int  // of the good commit
	publish    func(*arena, hash)
	signs      *signer       // nil for commits that nobody signs
	secrets    []string      // what no text may contain
	smuggling  bool          // the trick of this row sends the mending as well
	patience   int           // how often a good commit is tried that is not taken at once
	maxTook    time.Duration // for a sync under attack
	proxy      string        // what the agent goes through
	after      func()        // what this row has to look at or take back after its sync
}

// settings says what an arena is like.
type settings struct {
	source  string                          // what else is in the source of the configuration
	prepare func(*arena) (more string)      // before the agent starts; what it returns joins the source
	publish func(*arena, hash)              // make the commit the newest; the branch main by default
	place   func(*arena) (url, more string) // where the repository is; plain HTTP by default
	env     func(*arena) []string           // of the agent
	timeout time.Duration                   // source.timeout
}

func newArena(t testing.TB, s settings) *arena {
	t.Helper()
	a := &arena{t: t, repository: newRepository(t), publish: s.publish, patience: 10, maxTook: maxSync}
	if a.publish == nil {
		a.publish = func(a *arena, h hash) { a.repository.point(mainBranch, h) }
	}
	timeout := cmp.Or(s.timeout, sourceTimeout)
	source := []string{`schedule: "@every 24h"`, "jitter: 0s", "timeout: " + timeout.String()}
	if s.place == nil {
		a.server = serve(t, a.repository)
		source = append(source, "url: "+a.server.url())
	} else {
		url, more := s.place(a)
		source = append(source, "url: "+url, more)
	}
	if s.source != "" {
		source = append(source, s.source)
	}
	if s.prepare != nil {
		source = append(source, s.prepare(a))
	}
	var env []string
	if s.env != nil {
		env = s.env(a)
	}
	a.good()
	a.good() // there is a commit to go back to
	a.agent = start(t, "{"+strings.Join(source, ", ")+"}", env...)
	a.take()
	return a
}

// good publishes the next good commit, which changes a Pod.
func (a *arena) good() {
	a.t.Helper()
	a.number++
	a.tip = a.commit(good(a.number).write(a.repository), "good", parents(a.tip)...)
	a.publish(a, a.tip)
}

func parents(h hash) []hash {
	if h == "" {
		return nil
	}
	return []hash{h}
}

// commit makes a commit, signed if this arena's are.
func (a *arena) commit(tree hash, subject string, parents ...hash) hash {
	a.t.Helper()
	if a.signs == nil {
		return a.repository.commit(tree, subject, parents...)
	}
	return a.signs.commit(a.repository, tree, subject, parents...)
}

// push publishes a commit on top of the newest, as anybody who may push can. What mends it later comes on top.
func (a *arena) push(tree hash) {
	a.tip = a.commit(tree, "attack", a.tip)
	a.publish(a, a.tip)
}

// pushFiles publishes a fleet of files.
func (a *arena) pushFiles(f fleet) { a.t.Helper(); a.push(f.write(a.repository)) }

// fleet is the one that the node runs.
func (a *arena) fleet() fleet { return good(a.number) }

// take has the node take the newest commit.
func (a *arena) take() {
	a.t.Helper()
	s := a.agent.sync()
	for range a.patience { // a busy machine may be slower than source.timeout, and a server may have asked to be left alone for a second
		if s.Outcome != "Failed" {
			break
		}
		time.Sleep(300 * time.Millisecond)
		s = a.agent.sync()
	}
	if s.Outcome != "Confirmed" && s.Outcome != "Unchanged" || hash(s.Commit) != a.tip || s.code != 0 {
		a.t.Fatalf("the node does not take the good commit %s: %+v", a.tip, s)
	}
	a.confirmed = a.tip
}

// exitCodes are those of the outcomes.
var exitCodes = map[string]int{"Unchanged": 0, "Confirmed": 0, "Failed": 1, "Refused": 4}

// attack runs one row, and reports whether the arena can be used for another.
func (a *arena) attack(row attack, result *line) (usable bool) {
	a.t.Helper()
	node, pid := snapshot(a.t, a.agent.manifests()), a.agent.Pid
	counted := a.agent.metrics()
	row.do(a)
	if a.agent.Pid != pid {
		counted = nil // it was started anew
	}
	resetPeak(a.t, a.agent.Pid)
	var s synced
	for range 1 + a.patience {
		before := worked(a.t, a.agent.Pid)
		s = a.agent.sync()
		result.worked = worked(a.t, a.agent.Pid) - before
		if !row.unseen(s.Error) || result.worked > maxWork {
			break
		}
	}
	result.outcome, result.took, result.text = s.Outcome, s.took, s.Error
	if !a.agent.IsRunning() {
		a.t.Fatal("the agent has died")
	}
	result.peak = peak(a.t, a.agent.Pid)
	now := a.agent.metrics()
	result.reasons = refusals(counted, now)
	a.judge(row, s, *result)
	if row.want == "Failed" && len(result.reasons) == 0 && now[failedPolls] == counted[failedPolls] {
		a.t.Error("is not counted as a failed poll")
	}
	if now := snapshot(a.t, a.agent.manifests()); now != node {
		a.t.Errorf("the node has changed:\n%s\nbefore:\n%s", now, node)
	}
	a.mend()
	return !a.t.Failed() && !a.smuggling // git cannot read what a smuggled commit leaves behind
}

// unseen reports whether a busy machine has been too slow for source.timeout or for rendering, so that nobody has looked at the attack yet.
func (row attack) unseen(text string) bool {
	silent := row.want == "Failed" && slices.Contains(strings.Split(row.reason, "|"), "") // which is the attack
	return strings.Contains(text, "timed out after") && !silent || strings.Contains(text, tooLong) && !row.isEndless()
}

const tooLong = "rendering timed out"

// isEndless reports whether the attack may keep kustomize busy until its time is over.
func (row attack) isEndless() bool { return strings.Contains(strings.Join(row.says, "|"), tooLong) }

const failedPolls = `perch_source_polls_total{result="failed"}`

// mend takes the attack back, and has the node take a good commit.
func (a *arena) mend() {
	a.t.Helper()
	if a.after != nil {
		a.after()
	}
	if !a.smuggling {
		a.server.play(nil)
	}
	a.good()
	a.take()
	a.after = nil
}
