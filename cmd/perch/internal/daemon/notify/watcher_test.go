package notify

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/status"
)

var start = time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC)

func origin(name string) *state.Origin {
	return &state.Origin{Digest: "d-" + name, Commit: "c-" + name}
}

// Seen is a node after a sync. Its methods are the results that a sync can have.
type Seen struct{ status.Node }

// runs is a node that is confirmed to run what Git names.
func runs(o *state.Origin) Seen {
	return Seen{status.Node{Name: "n", State: "Confirmed", Confirmed: o, LastSync: &state.LastSync{Outcome: "Unchanged", PollResult: "unchanged"}}}
}

func healthy(confirmed string) Seen { return runs(origin(confirmed)) }

// synced changes a copy of the last sync.
func (s Seen) synced(change func(*state.LastSync)) Seen {
	last := *s.LastSync
	change(&last)
	s.LastSync = &last
	return s
}

func (s Seen) back(name string, minute int) Seen {
	s.Rejected = append(slices.Clone(s.Rejected), status.Rejection{Digest: "d-" + name, Commit: "c-" + name, Reason: name + " is unhealthy", Time: start.Add(time.Duration(minute) * time.Minute)})
	return s
}

func (s Seen) refuses(reason, commit string) Seen {
	return s.synced(func(l *state.LastSync) {
		l.PollResult, l.Refusal = "refused", &state.Refusal{Reason: reason, Commit: commit}
		if l.Outcome != "Degraded" {
			l.Outcome, l.Error = "Refused", "because"
		}
	})
}

// mirrored is a sync that followed a mirror, since the node refuses what the Git server names.
func (s Seen) mirrored(reason, commit string) Seen {
	return s.synced(func(l *state.LastSync) {
		l.FallbackRefusal, l.Fallback = &state.Refusal{Reason: reason, Commit: commit}, "because"
	})
}

func (s Seen) arrived() Seen {
	return s.withRecord(state.Record{Origin: state.Origin{Digest: "d-before"}, Outcome: lifecycle.Replaced}).
		withRecord(state.Record{Origin: *s.Confirmed, Outcome: lifecycle.Confirmed})
}

func (s Seen) withRecord(record state.Record) Seen {
	stored := state.State{Facts: s.Facts, Records: slices.Clone(s.Records)}
	stored.AddRecord(record)
	s.Facts = stored.Facts
	s.Records = stored.Records
	return s
}

// went adds the record of a change, which has ended a minute after the one before.
func (s Seen) went(from, to, outcome string) Seen {
	ended := start.Add(time.Duration(len(s.Records)) * time.Minute)
	return s.withRecord(state.Record{Origin: *origin(to), From: origin(from).Digest, Outcome: lifecycle.Outcome(outcome), Ended: ended})
}

// restarted adds the record of a restart.
func (s Seen) restarted() Seen {
	return s.withRecord(state.Record{Origin: *s.Confirmed, From: s.Confirmed.Digest, Kind: state.KindRestart, Outcome: lifecycle.Restarted})
}

func (s Seen) withoutOldestRecord() Seen {
	s.Records = s.Records[1:]
	return s
}

// unhealthy is a degraded node, after a change or without one.
func (s Seen) unhealthy(change string) Seen {
	s = s.synced(func(l *state.LastSync) { l.Outcome, l.Error = "Degraded", "all is unhealthy" })
	if change == "" {
		return s
	}
	s = s.changes(change, "Degraded")
	s.InProgress.StuckReason = "all is unhealthy"
	return s
}

func (s Seen) changes(name, phase string) Seen {
	s.InProgress, s.State = &state.Transaction{To: *origin(name)}, lifecycle.Phase(phase)
	return s
}

func (s Seen) failed() Seen {
	return s.synced(func(l *state.LastSync) { l.Outcome, l.PollResult, l.Error = "Failed", "failed", "no answer" })
}
func (s Seen) stale() Seen { return s.synced(func(l *state.LastSync) { l.Alarm = "too long" }) }
func (s Seen) interrupted() Seen {
	return s.synced(func(l *state.LastSync) { l.Outcome = "Interrupted" })
}
func (s Seen) at(hours int) Seen {
	return s.synced(func(l *state.LastSync) { l.Time = start.Add(time.Duration(hours) * time.Hour) })
}

type step struct {
	seen     Seen
	tells    string // kinds and reasons, separated by spaces
	standing string // outcome and confirmed digest; empty: as before
}

var empty = Seen{status.Node{Name: "n", State: "Waiting", LastSync: &state.LastSync{}}}

// Each is the history of a node from its first sync on. The first step is on the disk before that, without a memory.
var stories = []struct {
	name  string
	steps []step
}{
	{"a node that stays healthy says nothing", []step{{seen: healthy("a")}, {healthy("a"), "", "Confirmed d-a"}, {healthy("a"), "", ""}}},
	{"its first revision", []step{{seen: empty}, {empty.failed(), "", "Waiting "}, {healthy("a"), "Confirmed", "Confirmed d-a"}, {healthy("a"), "", ""}}},
	{"another revision", []step{{seen: healthy("a")}, {healthy("b"), "Confirmed", "Confirmed d-b"}, {healthy("b"), "", ""}}},
	{"an agent died before it reported a revision, and the next one goes on", []step{{seen: healthy("a").went("y", "z", "Confirmed")},
		{healthy("c").went("y", "z", "Confirmed").went("a", "b", "Confirmed").went("b", "c", "Confirmed"), "Confirmed Confirmed", "Confirmed d-c"},
		{healthy("c").went("a", "b", "Confirmed").went("b", "c", "Confirmed"), "", ""}}},
	{"or rolls a newer one back", []step{{seen: healthy("a")},
		{healthy("b").went("a", "b", "Confirmed").went("b", "c", "RolledBack").back("c", 1), "Confirmed RolledBack", "RolledBack d-b"}}},
	{"or returns to the one that was reported", []step{{seen: healthy("a").went("z", "a", "Confirmed")},
		{healthy("a").went("z", "a", "Confirmed").went("a", "b", "Confirmed").went("b", "a", "Confirmed"), "Confirmed Confirmed", "Confirmed d-a"},
		{healthy("a").went("z", "a", "Confirmed").went("a", "b", "Confirmed").went("b", "a", "Confirmed"), "", ""}}},
	{"also if drift repairs have displaced the reported change from the history", []step{{seen: healthy("a").went("z", "a", "Confirmed")},
		{healthy("a").went("z", "a", "Confirmed").went("a", "a", "Healed").withoutOldestRecord(), "", "Confirmed d-a"},
		{healthy("a").went("z", "a", "Confirmed").went("a", "a", "Healed").went("a", "b", "Confirmed").went("b", "a", "Confirmed").withoutOldestRecord(), "Confirmed Confirmed", "Confirmed d-a"}}},
	{"a revert that replaces a change is no other revision", []step{{seen: healthy("a").went("z", "a", "Confirmed")},
		{healthy("a").went("z", "a", "Confirmed").went("a", "b", "Replaced").went("a", "a", "Confirmed"), "", "Confirmed d-a"}}},
	{"another commit that changes nothing here", []step{{seen: healthy("a")},
		{runs(&state.Origin{Digest: "d-a", Commit: "c-z"}), "", "Confirmed d-a"}}},
	{"what was found on the node is nobody's revision", []step{{seen: empty},
		{runs(&state.Origin{Digest: "d-found"}), "", "Confirmed d-found"}}},
	{"the first commit is news, also if it is what was found", []step{{seen: empty},
		{runs(&state.Origin{Digest: "d-a"}).back("b", 1), "RolledBack", "RolledBack d-a"},
		{healthy("a").back("b", 1), "Confirmed", "Confirmed d-a"}, {healthy("a").back("b", 1), "", "Confirmed d-a"}}},
	{"an operator rolls back to what was found", []step{{seen: healthy("a")},
		{runs(&state.Origin{Digest: "d-found"}).arrived(), "Confirmed", "Confirmed d-found"}, {healthy("a").arrived(), "Confirmed", "Confirmed d-a"}}},
	{"a revision is rolled back, and then refused at every poll", []step{{seen: healthy("a")}, {healthy("a").back("b", 1), "RolledBack", "RolledBack d-a"},
		{healthy("a").back("b", 1).refuses(state.ReasonRolledBack, "c-b"), "", "RolledBack d-a"}, {healthy("a").back("b", 1).failed(), "", "RolledBack d-a"},
		{healthy("a").back("b", 1).refuses(state.ReasonRolledBack, "c-b"), "", ""}, {healthy("c").back("b", 1), "Confirmed", "Confirmed d-c"}}},
	{"the same content in another commit is reported once more", []step{{seen: healthy("a")}, {healthy("a").back("b", 1), "RolledBack", "RolledBack d-a"},
		{healthy("a").back("b", 1).refuses(state.ReasonRolledBack, "c-b2"), "Refused/taken-back", "RolledBack d-a"}, {healthy("a").back("b", 1).refuses(state.ReasonRolledBack, "c-b2"), "", ""}}},
	{"one that backs off and is rolled back again is an outage each time", []step{{seen: healthy("a")}, {healthy("a").back("b", 1), "RolledBack", ""},
		{healthy("a").back("b", 12), "RolledBack", "RolledBack d-a"}, {healthy("a").back("b", 12), "", "Confirmed d-a"}}},
	{"what was rolled back before anybody asked is old news", []step{{seen: healthy("a").back("b", 1)}, {healthy("a").back("b", 1), "", "Confirmed d-a"}}},
	{"but what git names now is reported", []step{{seen: healthy("a").back("b", 1)}, {healthy("a").back("b", 1).refuses(state.ReasonRolledBack, "c-b"), "Refused/taken-back", "RolledBack d-a"}}},
	{"a clock that was put back hides nothing", []step{{seen: healthy("a").back("b", 90)}, {healthy("a").back("b", 90).back("c", 1), "RolledBack", "RolledBack d-a"}}},
	{"going back confirms what it goes back to", []step{{seen: empty},
		{healthy("found").back("b", 1), "RolledBack", "RolledBack d-found"}, {healthy("found").back("b", 1), "", "Confirmed d-found"}}},
	{"degraded, once, and recovered", []step{{seen: healthy("a")}, {healthy("a").back("b", 1).unhealthy("b"), "Degraded", "Degraded d-a"},
		{healthy("a").back("b", 1).unhealthy("b"), "", ""}, {healthy("a").back("b", 2), "RolledBack Recovered", "RolledBack d-a"}, {healthy("a").back("b", 2), "", "Confirmed d-a"}}},
	{"a degraded node that a fix replaces", []step{{seen: healthy("a")}, {healthy("a").back("b", 1).unhealthy("b"), "Degraded", "Degraded d-a"},
		{healthy("a").back("b", 1).changes("c", "Changing"), "RolledBack", "Changing d-a"}, {healthy("c").back("b", 1), "Confirmed Recovered", "Confirmed d-c"}}},
	{"a revision that was degraded is not reported as backing off as well", []step{{seen: healthy("a")}, {healthy("a").unhealthy("b"), "Degraded", "Degraded d-a"},
		{healthy("a").refuses(state.ReasonRolledBack, "c-b"), "Recovered", "RolledBack d-a"}}},
	{"degraded, asked to stop, and still degraded", []step{{seen: healthy("a")}, {healthy("a").unhealthy("b"), "Degraded", "Degraded d-a"},
		{healthy("a").unhealthy("b").interrupted(), "", ""}, {healthy("a").changes("b", "TurningBack").interrupted(), "", ""}, {healthy("a").unhealthy("b"), "", ""}}},
	{"degraded before anybody asked", []step{{seen: healthy("a").unhealthy("b")}, {healthy("a").unhealthy("b"), "Degraded", "Degraded d-a"}, {healthy("a").unhealthy("b").failed(), "", ""}}},
	{"what is under way has not recovered", []step{{seen: healthy("a")}, {healthy("a").unhealthy("b"), "Degraded", "Degraded d-a"},
		{healthy("a").changes("b", "TurningBack").failed(), "", "TurningBack d-a"}, {healthy("a"), "Recovered", "Confirmed d-a"}}},
	{"degraded twice is reported twice", []step{{seen: healthy("a")}, {healthy("a").unhealthy(""), "Degraded", "Degraded d-a"}, {healthy("a"), "Recovered", "Confirmed d-a"}, {healthy("a").unhealthy(""), "Degraded", "Degraded d-a"}}},
	{"a refusal is reported once for each commit and reason", []step{{seen: healthy("a")}, {healthy("a").refuses("unsigned", "c-x"), "Refused/unsigned", "Refused d-a"},
		{healthy("a").refuses("unsigned", "c-x"), "", ""}, {healthy("a").refuses("unsigned", "c-y"), "Refused/unsigned", "Refused d-a"},
		{healthy("a").refuses("rewind", "c-y"), "Refused/rewind", "Refused d-a"}, {healthy("a").refuses("unsigned", "c-x"), "", "Refused d-a"}, {healthy("a"), "", "Confirmed d-a"},
		{healthy("a").refuses("unsigned", "c-x"), "", "Refused d-a"}}},
	{"a commit's refusal is not reported again, however long ago it was", []step{{seen: healthy("a")}, {healthy("a").at(0).refuses("unsigned", "c-x"), "Refused/unsigned", "Refused d-a"},
		{healthy("a").at(5), "", "Confirmed d-a"}, {healthy("a").at(6).refuses("unsigned", "c-x"), "", "Refused d-a"}}},
	{"git that does not answer is nobody's news", []step{{seen: healthy("a")}, {healthy("a").failed(), "", "Confirmed d-a"}, {healthy("a").refuses("guard:EtcdVersion", "c-x"), "Refused/guard:EtcdVersion", "Refused d-a"},
		{healthy("a").failed(), "", "Refused d-a"}, {healthy("a").refuses("guard:EtcdVersion", "c-x"), "", ""}}},
	{"a missing branch is reported again only if it was there in between, and an hour later", []step{{seen: healthy("a").at(0)}, {healthy("a").at(0).refuses("no-ref", ""), "Refused/no-ref", "Refused d-a"},
		{healthy("a").at(2).refuses("no-ref", ""), "", ""}, {healthy("a").at(3), "", "Confirmed d-a"}, {healthy("a").at(3).refuses("no-ref", ""), "Refused/no-ref", "Refused d-a"},
		{healthy("a").at(3), "", "Confirmed d-a"}, {healthy("a").at(3).refuses("no-ref", ""), "", "Refused d-a"}}},
	{"a mirror does not hide what the Git server names", []step{{seen: healthy("a")}, {healthy("a").mirrored("diverged", "c-x"), "Refused/diverged", "Refused d-a"},
		{healthy("a").mirrored("diverged", "c-x"), "", ""}, {healthy("a").at(5).mirrored("diverged", "c-x"), "", ""}, {healthy("a").at(5), "", "Confirmed d-a"}}},
	{"what the Git server names and what the mirror names are refused", []step{{seen: healthy("a")},
		{healthy("a").refuses("guard:EtcdVersion", "c-y").mirrored("diverged", "c-x"), "Refused/guard:EtcdVersion Refused/diverged", "Refused d-a"}}},
	{"a branch that is moved back a second time is reported again, an hour later", []step{{seen: healthy("a")}, {healthy("a").at(0).refuses("rewind", "c-x"), "Refused/rewind", "Refused d-a"},
		{healthy("a").at(0), "", "Confirmed d-a"}, {healthy("a").at(0).refuses("rewind", "c-x"), "", "Refused d-a"}, {healthy("a").at(2), "", "Confirmed d-a"},
		{healthy("a").at(2).refuses("rewind", "c-x"), "Refused/rewind", "Refused d-a"}}},
	{"nor does a clock that was years ahead keep that quiet", []step{{seen: healthy("a")}, {healthy("a").at(30000).refuses("rewind", "c-x"), "Refused/rewind", "Refused d-a"},
		{healthy("a").at(0), "", "Confirmed d-a"}, {healthy("a").at(1).refuses("rewind", "c-x"), "Refused/rewind", "Refused d-a"}}},
	{"a restart that follows a rollback and its fix keeps their order", []step{{seen: healthy("a")},
		{healthy("c").back("b", 1).went("a", "b", "RolledBack").went("a", "c", "Confirmed").restarted(), "RolledBack Confirmed", "Confirmed d-c"}}},
	{"so does a drift repair", []step{{seen: healthy("a")},
		{healthy("c").back("b", 1).went("a", "b", "RolledBack").went("a", "c", "Confirmed").went("c", "c", "Healed"), "RolledBack Confirmed", "Confirmed d-c"}}},
	{"a fix that replaces a revision while that is rolled back", []step{{seen: healthy("a")}, {healthy("c").back("b", 1).arrived(), "RolledBack Confirmed", "Confirmed d-c"},
		{healthy("c").back("b", 1).arrived(), "", ""}}},
	{"a fix that replaces a revision with which the node is not healthy", []step{{seen: healthy("a")}, {healthy("a").unhealthy("b"), "Degraded", "Degraded d-a"},
		{healthy("c").back("b", 1).arrived(), "RolledBack Confirmed Recovered", "Confirmed d-c"}}},
	{"silence is reported once, until it ends", []step{{seen: healthy("a")}, {healthy("a").failed().stale(), "Stale", "Confirmed d-a"}, {healthy("a").failed().stale(), "", ""},
		{healthy("a"), "", ""}, {healthy("a").stale(), "Stale", ""}}},
	{"several things at once", []step{{seen: healthy("a")}, {healthy("b").back("c", 1).unhealthy("").stale().refuses("unsigned", "c-x"), "RolledBack Degraded Refused/unsigned Stale", "Degraded d-b"}}},
}

func summary(events []Event) string {
	var words []string
	for _, e := range events {
		word := string(e.Kind)
		if e.Reason != "" {
			word += "/" + e.Reason
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// The events are the same whether the agent runs through, restarts after every sync, or after any one of them.
func TestEvents(t *testing.T) {
	for _, story := range stories {
		for restart := -2; restart < len(story.steps); restart++ { // -2: always, -1: never
			t.Run(fmt.Sprintf("%s/%d", story.name, restart), func(t *testing.T) {
				w := NewWatcher(nil, story.steps[0].seen.Node)
				standing := ""
				for i, step := range story.steps[1:] {
					now := step.seen.synced(func(l *state.LastSync) {
						if l.Time.IsZero() {
							l.Time = start.Add(time.Duration(i) * time.Minute)
						}
					})
					if got := summary(w.Next(now.Node)); got != step.tells {
						t.Errorf("sync %d tells %q, want %q", i+1, got, step.tells)
					}
					if step.standing != "" {
						standing = step.standing
					}
					if got := string(w.Summary().Outcome) + " " + w.Summary().Confirmed.Digest; standing != "" && got != standing {
						t.Errorf("after sync %d the node stands at %q, want %q", i+1, got, standing)
					}
					if restart == -2 || restart == i {
						w = restarted(t, w)
					}
				}
			})
		}
	}
}

// restarted is the watcher of the next agent, which reads the file and the node again.
func restarted(t *testing.T, w *Watcher) *Watcher {
	t.Helper()
	data, err := json.Marshal(w.Memory())
	if err != nil {
		t.Fatal(err)
	}
	var memory Memory
	if err := json.Unmarshal(data, &memory); err != nil {
		t.Fatal(err)
	}
	return NewWatcher(&memory, status.Node{})
}

// With health.mode none nobody knows whether the node is healthy, so nothing may say that it is.
func TestUncheckedIsNotHealthy(t *testing.T) {
	now := healthy("b").at(1)
	now.Health = status.NotChecked
	w := NewWatcher(nil, healthy("a").Node)
	events := w.Next(now.Node)
	if len(events) != 1 || !strings.Contains(events[0].Message, "health checks are disabled") || !strings.Contains(w.Summary().Message, "health checks are disabled") {
		t.Errorf("told %+v, and the node stands at %+v", events, w.Summary())
	}
}

// What is written to the cluster changes with the node, not with the wording of a problem or with a poll that finds it
// again.
func TestAStandingKeepsItsMessageAndItsTime(t *testing.T) {
	w := NewWatcher(nil, healthy("a").Node)
	w.Next(healthy("a").at(1).unhealthy("b").Node)
	first := w.Summary()
	later := healthy("a").at(2).unhealthy("b").synced(func(l *state.LastSync) { l.Error = "worded anew" })
	w = restarted(t, w)
	w.Next(later.Node)
	if w.Summary() != first || first.Message != "all is unhealthy" || !first.Since.Equal(start.Add(time.Hour)) {
		t.Errorf("got %+v, then %+v", first, w.Summary())
	}
	w.Next(healthy("a").at(3).back("b", 180).Node)
	if s := w.Summary(); s.Outcome != "RolledBack" || s.Message != "b is unhealthy" || !s.Since.Equal(start.Add(3*time.Hour)) {
		t.Errorf("after the way back: %+v", s)
	}
	w.Next(healthy("a").at(4).back("b", 180).refuses(state.ReasonRolledBack, "c-b").Node)
	w.Next(healthy("a").at(9).back("b", 540).Node) // it backed off, was tried again, and was rolled back again
	if s := w.Summary(); s.Outcome != "RolledBack" || !s.Since.Equal(start.Add(9*time.Hour)) {
		t.Errorf("after another one: %+v", s)
	}
}

func TestRollbacksAreReportedInOrder(t *testing.T) {
	now := healthy("a").back("b", 4).back("c", 1).at(1)
	now.Deferred = []status.Rejection{{Digest: "d-d", Time: start.Add(2 * time.Minute)}}
	var order []string
	for _, e := range NewWatcher(nil, healthy("a").Node).Next(now.Node) {
		order = append(order, e.Revision.Digest)
	}
	if got := strings.Join(order, " "); got != "d-c d-d d-b" {
		t.Errorf("told of %s", got)
	}
}

// The same event has the same ID, so that a receiver recognises it.
func TestAnEventKeepsItsID(t *testing.T) {
	tell := func(s Seen) Event { return NewWatcher(nil, healthy("a").Node).Next(s.Node)[0] }
	one, same := tell(healthy("a").back("b", 1).at(1)), tell(healthy("a").back("b", 1).at(2))
	others := []Event{tell(healthy("a").back("b", 2).at(1)), tell(healthy("a").back("c", 1).at(1)), tell(healthy("a").unhealthy("b").at(1))}
	if one.ID == "" || one.ID != same.ID {
		t.Errorf("ids %q and %q of the same", one.ID, same.ID)
	}
	for _, other := range others {
		if other.ID == one.ID {
			t.Errorf("%+v has the id of %+v", other, one)
		}
	}
	if one.Time != start.Add(time.Minute) || one.Revision.Commit != "c-b" || one.Confirmed.Commit != "c-a" {
		t.Errorf("got %+v", one)
	}
}

func TestTextOfOthersIsBounded(t *testing.T) {
	w := NewWatcher(nil, healthy("a").Node)
	for i := range 1000 {
		w.Next(healthy("a").refuses("unsigned", fmt.Sprint("c-", i)).Node)
	}
	if n := len(w.Memory().Refused); n != maxRememberedRefusals {
		t.Errorf("%d refusals are remembered", n)
	}
	s := healthy("a").unhealthy("b")
	s.LastSync.Error = strings.Repeat("ä\n", 5000) + "\x1b[31m"
	s.InProgress.To.Subject = strings.Repeat("x", 5000) + "\u202e"
	e := w.Next(s.Node)[0]
	if len(e.Message) > maxMessageBytes || len(e.Revision.Subject) > maxFieldBytes || strings.Count(e.Message, "\n") > maxMessageLines {
		t.Errorf("a message of %d bytes, a subject of %d", len(e.Message), len(e.Revision.Subject))
	}
	if len(w.Summary().Message) > maxMessageBytes {
		t.Errorf("a standing of %d bytes", len(w.Summary().Message))
	}
	s.LastSync.Error = strings.Repeat(strings.Repeat("ä", 500)+"\n", 10) + strings.Repeat("\n", 50) + "why"
	if got := NewWatcher(nil, healthy("a").Node).Next(s.Node)[0].Message; len(got) > maxMessageBytes || !strings.Contains(got, "ä … ") || !strings.HasSuffix(got, "why") {
		t.Errorf("%d bytes that end in %q", len(got), got[len(got)-5:])
	}
	if got := sanitizeMessage("one\x1b[31m\n  - two: \u202ex"); got != "one[31m\n- two: x" {
		t.Errorf("%q", got)
	}
}

func TestWatcher_ReportsEachWarningOnceWhileItLasts(t *testing.T) {
	first := state.Warning{Kind: state.WarningSecrets, Message: "cannot decrypt a.yaml"}
	second := state.Warning{Kind: state.WarningSecrets, Message: "cannot decrypt b.yaml"}
	node := healthy("a")
	memory := NewWatcher(nil, node.Node).Memory()
	for i, step := range []struct {
		warnings []state.Warning
		minute   int
		want     []string
	}{
		{[]state.Warning{first}, 0, []string{first.Message}},
		{[]state.Warning{first}, 1, nil},
		{[]state.Warning{first, second}, 2, []string{second.Message}},
		// The first warning flaps for hours.
		{nil, 3, nil},
		{[]state.Warning{first}, 62, nil},
		{nil, 100, nil},
		{[]state.Warning{first, second}, 150, []string{second.Message}},
		{nil, 151, nil},
		{[]state.Warning{first, second}, 211, []string{first.Message, second.Message}},
	} {
		watcher := NewWatcher(&memory, node.Node) // the agent restarts between any two syncs
		var messages []string
		ids := map[string]bool{}
		for _, event := range watcher.Next(node.synced(func(last *state.LastSync) {
			last.Warnings, last.Time = step.warnings, start.Add(time.Duration(step.minute)*time.Minute)
		}).Node) {
			if event.Kind != Warning || event.Reason != "secrets" || ids[event.ID] {
				t.Errorf("sync %d: event = %+v, want a Warning for the reason secrets with an ID of its own", i, event)
			}
			ids[event.ID] = true
			messages = append(messages, event.Message)
		}
		if !slices.Equal(messages, step.want) {
			t.Errorf("sync %d: messages = %q, want %q", i, messages, step.want)
		}
		memory = watcher.Memory()
	}
}
