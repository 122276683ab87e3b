package scale

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// log writes an audit log by hand, a second a line.
type log struct {
	strings.Builder
	now     time.Time
	version int
	slots   map[string]string // version by slot
	labels  map[string]string // of Leases, by slot
	started int
}

func newLog() *log {
	return &log{now: time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC), version: 100, slots: map[string]string{}, labels: map[string]string{}}
}

func (l *log) line(stage, id, verb, user, uri, resource, name, asked, answered string) {
	l.now = l.now.Add(time.Second)
	fmt.Fprintf(l, `{"auditID":%q,"stage":%q,"verb":%q,"requestURI":%q,"user":{"username":%q},"objectRef":{"resource":%q,"name":%q},"responseStatus":{"code":200},`+
		`"requestObject":%s,"responseObject":%s,"requestReceivedTimestamp":%q,"stageTimestamp":%q}`+"\n", id, stage, verb, uri, user, resource, name, asked, answered,
		l.now.Add(-time.Second/2).Format(time.RFC3339Nano), l.now.Format(time.RFC3339Nano))
}

func (l *log) says(node, group, commit string) {
	l.line("ResponseComplete", "", "patch", "perch:node:"+node, "/api/v1/nodes/"+node, "nodes", node,
		fmt.Sprintf(`{"metadata":{"labels":{"perch/group":%q,"perch/commit":%q},"annotations":{"perch/running-since":%q}}}`, group, commit, l.now.Format(time.RFC3339)), "{}")
}

func (l *log) ready(node, status string) {
	l.line("ResponseComplete", "", "patch", "admin", "/api/v1/nodes/"+node+"/status", "nodes", node, fmt.Sprintf(`{"status":{"conditions":[{"type":"Ready","status":%q}]}}`, status), "{}")
}

func (l *log) deletes(node string) {
	l.line("ResponseComplete", "", "delete", "admin", "/api/v1/nodes/"+node, "nodes", node, "{}", "{}")
}

// holds has a node write who holds a slot; an answer that is lost leaves only that it was asked.
func (l *log) holds(node, slot, holder string, answered bool) {
	l.lease("update", "perch:node:"+node, slot, holder, answered)
}

// makes has an administrator make a slot that is free.
func (l *log) makes(slot string) { l.lease("create", "admin", slot, "", true) }

func (l *log) lease(verb, user, slot, holder string, answered bool) {
	l.started++
	l.version++
	id, uri := fmt.Sprint("a", l.started), "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases/"+slot+"?fieldManager=perch"
	l.line("RequestReceived", id, verb, user, uri, "leases", slot, "{}", "{}")
	object := func(version string) string {
		return fmt.Sprintf(`{"metadata":{"name":%q,"resourceVersion":%q,"labels":{"perch/group":%q},"annotations":{"perch/commit":"new"}},"spec":{"holderIdentity":%q}}`, slot, version, slot[:strings.LastIndex(slot, "-")], holder)
	}
	if answered {
		l.line("ResponseComplete", id, verb, user, uri, "leases", slot, object(l.slots[slot]), object(fmt.Sprint(l.version)))
	}
	l.slots[slot] = fmt.Sprint(l.version)
}

func (l *log) turn(node, group, slot string) {
	l.holds(node, slot, node, true)
	l.says(node, group, "new")
	l.holds(node, slot, "", true)
}

// Each case is a rollout of groups a and b, of ten nodes each, and c, of one. Of each two nodes may change at once, and each soaks for ten seconds.
func TestWhatALedgerFinds(t *testing.T) {
	for name, c := range map[string]struct {
		happens func(l *log)
		finds   string // empty: nothing
	}{
		"a rollout": {func(l *log) {
			for i := range 10 {
				l.turn(fmt.Sprint("a", i), "a", "a-0")
			}
			l.now = l.now.Add(10 * time.Second)
			l.turn("b0", "b", "b-0")
		}, ""},
		"two at once": {func(l *log) { l.holds("a0", "a-0", "a0", true); l.holds("a1", "a-1", "a1", true) }, ""},
		"three at once": {func(l *log) {
			l.holds("a0", "a-0", "a0", true)
			l.holds("a1", "a-1", "a1", true)
			l.holds("a2", "a-2", "a2", true)
		}, "3 nodes of group a change at once, 2 may"},
		"a slot too many": {func(l *log) { l.holds("a0", "a-2", "a0", true) }, "took slot a-2: group a has 2"},
		"two slots": {func(l *log) { l.holds("a0", "a-0", "a0", true); l.holds("a0", "a-1", "a0", true) },
			"node a0 took slot a-1 and holds a-0"},
		"beside one that has long been away": {func(l *log) {
			l.ready("a5", "Unknown")
			l.ready("a6", "Unknown")
			l.now = l.now.Add(time.Minute)
			l.holds("a0", "a-0", "a0", true)
		}, "began while 3 were changing or away, 2 may be"},
		"beside one that is back": {func(l *log) {
			l.ready("a5", "Unknown")
			l.ready("a6", "Unknown")
			l.now = l.now.Add(time.Minute)
			l.ready("a5", "True")
			l.holds("a0", "a-0", "a0", true)
		}, ""},
		"too early for its group": {func(l *log) { l.turn("a0", "a", "a-0"); l.holds("b0", "b-0", "b0", true) }, "began while a1 of group a did not run its commit"},
		"before the group has soaked": {func(l *log) {
			for i := range 10 {
				l.turn(fmt.Sprint("a", i), "a", "a-0")
			}
			l.holds("b0", "b-0", "b0", true)
		}, "after a9 of group a"},
		"before a group further ahead has soaked": {func(l *log) {
			for i := range 10 {
				l.says(fmt.Sprint("b", i), "b", "new") // it changes nothing there
			}
			for i := range 10 {
				l.turn(fmt.Sprint("a", i), "a", "a-0")
			}
			l.holds("c0", "c-0", "c0", true)
		}, "after a9 of group a"},
		"a slot of somebody whose Node is there": {func(l *log) { l.holds("a0", "a-0", "a0", true); l.holds("a1", "a-0", "a1", true) }, "took slot a-0 from a0, whose Node is there"},
		"a slot of somebody who is gone": {func(l *log) {
			l.holds("a0", "a-0", "a0", true)
			l.deletes("a0")
			l.holds("a1", "a-0", "a1", true)
		}, ""},
		"given back by somebody else": {func(l *log) {
			l.holds("a0", "a-0", "a0", true)
			l.says("a0", "a", "new")
			l.holds("a1", "a-0", "", true)
		}, "node a1 freed slot a-0, which a0 held"},
		"released before it was healthy": {func(l *log) { l.holds("a0", "a-0", "a0", true); l.holds("a0", "a-0", "", true) }, "before it said that it runs commit new"},
		"freed where nobody held it":     {func(l *log) { l.holds("a0", "a-0", "", true) }, "which nobody held"},
		"made for whoever comes":         {func(l *log) { l.makes("a-0"); l.turn("a0", "a", "a-0") }, ""},
		"a slot of another group":        {func(l *log) { l.holds("b0", "a-0", "b0", true) }, "to which it does not belong"},
		"taken where nobody saw the answer": {func(l *log) {
			l.holds("a0", "a-0", "a0", false)
			l.says("a0", "a", "new")
			l.holds("a0", "a-0", "", true)
		}, ""},
		"given back where nobody saw the answer": {func(l *log) {
			l.holds("a0", "a-0", "a0", true)
			l.says("a0", "a", "new")
			l.holds("a0", "a-0", "", false)
			l.holds("a1", "a-0", "a1", true)
		}, ""},
		"changed where nobody was seen to ask": {func(l *log) {
			l.holds("a0", "a-0", "a0", true)
			l.slots["a-0"] = "1"
			l.says("a0", "a", "new")
			l.holds("a0", "a-0", "", true)
		},
			"by nobody who was seen"},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLog()
			for i := range 20 {
				group := string("ab"[i/10])
				l.says(fmt.Sprint(group, i%10), group, "old")
			}
			l.says("c0", "c", "old")
			l.now = l.now.Add(time.Minute)
			c.happens(l)
			entries, err := ReadAudit([]byte(l.String()))
			if err != nil {
				t.Fatal(err)
			}
			found := strings.Join(NewLedger(Rules{Groups: []string{"a", "b", "c"}, Percent: 20, Soak: 10 * time.Second}, entries).Violations, "\n")
			if c.finds == "" && found != "" || !strings.Contains(found, c.finds) {
				t.Errorf("found %q, want %q", found, c.finds)
			}
		})
	}
}

func TestEachNodeHasOneSlot(t *testing.T) {
	l := newLog()
	l.says("a0", "a", "old")
	l.says("a1", "a", "old")
	l.says("a2", "a", "old")
	l.turn("a0", "a", "a-0")
	l.turn("a0", "a", "a-0")
	l.turn("a1", "a", "a-0")
	entries, err := ReadAudit([]byte(l.String()))
	if err != nil {
		t.Fatal(err)
	}
	ledger := NewLedger(Rules{Groups: []string{"a"}, Percent: 10}, entries)
	ledger.OnceEach("new", []string{"a0", "a1", "a2"})
	found := strings.Join(ledger.Violations, "\n")
	if !strings.Contains(found, "node a0 held 2 slots") || !strings.Contains(found, "node a2 held no slot") || strings.Contains(found, "node a1") {
		t.Errorf("found %s", found)
	}
}
