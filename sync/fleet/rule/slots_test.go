package rule

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// waiting is a node of group cp that is ready and waits for a slot, but for what is changed of it.
func waiting(name string, change ...func(*Node)) Node {
	n := Node{Name: name, Ready: true, Group: "cp", Commit: older, DesiredCommit: wanted, WaitingFor: lifecycle.CheckSlot}
	for _, c := range change {
		c(&n)
	}
	return n
}

func notReady(n *Node)  { n.Ready = false }
func degraded(n *Node)  { n.Outcome = "Degraded" }
func runsIt(n *Node)    { n.Commit = wanted }
func notLooked(n *Node) { n.DesiredCommit, n.WaitingFor = older, "window" }
func holdsPod(n *Node)  { n.WaitingFor = "podHold" }
func hasBlocked(commit string) func(*Node) {
	return func(n *Node) { n.Blocked = &Block{Commit: commit} }
}
func backingOff(n *Node)             { n.Blocked = &Block{Commit: wanted, Until: noon} }
func asks(server string) func(*Node) { return func(n *Node) { n.APIServer = server } }
func is(address string) func(*Node) {
	return func(n *Node) { n.Addresses = append(n.Addresses, address) }
}

// slots are given by their holders; "-" is one that is free, "" one that has no Lease yet.
func slots(holders ...string) []Slot {
	var all []Slot
	for i, holder := range holders {
		if holder != "" {
			all = append(all, Slot{Index: i, Name: fmt.Sprint("cp-", i), Holder: strings.Trim(holder, "-"), ResourceVersion: fmt.Sprint(100 + i), Since: noon})
		}
	}
	return all
}

func set(names ...string) map[string]bool {
	s := map[string]bool{}
	for _, name := range names {
		s[name] = true
	}
	return s
}

// in is a fleet of which all is known, and in which nothing but its own group keeps a node back.
func in(g Group, change ...func(*Fleet)) *Fleet {
	f := Fleet{Groups: map[string]Group{"cp": g}, Now: noon}
	for _, c := range change {
		c(&f)
	}
	return NewCompleteFleet(f)
}

func gone(names ...string) func(*Fleet) { return func(f *Fleet) { f.DeletedHolders = set(names...) } }
func passed(name string) func(*Fleet) {
	return func(f *Fleet) { f.EligibleSince = map[string]time.Time{name: noon.Add(-PriorityTimeout - 1)} }
}
func at(now time.Time) func(*Fleet) { return func(f *Fleet) { f.Now = now } }

func TestWhoMayGo(t *testing.T) {
	abc := []Node{waiting("a"), waiting("b"), waiting("c")}
	for name, c := range map[string]struct {
		node  string
		most  int
		fleet *Fleet
		want  string // the slot, or what it waits for
	}{
		"the first one goes":                                         {"a", 1, in(Group{Members: abc}), "slot 0, new"},
		"the first one takes a slot that is free":                    {"a", 1, in(Group{Members: abc, Slots: slots("-")}), "slot 0, 100"},
		"the second one waits":                                       {"b", 1, in(Group{Members: abc}), "commit cccccccccccc is waiting for a rollout slot: this node is queued behind node a in group \"cp\""},
		"the third one waits for both":                               {"c", 1, in(Group{Members: abc}), "queued behind nodes a, b in group"},
		"the second of two goes as well":                             {"b", 2, in(Group{Members: abc, Slots: slots("-", "-")}), "slot 1, 101"},
		"the second of two takes what is left":                       {"b", 2, in(Group{Members: abc, Slots: slots("a")}), "slot 1, new"},
		"the third of two waits":                                     {"c", 2, in(Group{Members: abc, Slots: slots("-", "-")}), "queued behind nodes a, b"},
		"nobody goes while somebody holds a rollout slot":            {"a", 1, in(Group{Members: abc, Slots: slots("b")}), "node b has held a rollout slot since 2026-03-01T12:00:00Z, and maxUnavailable of group \"cp\" is 1"},
		"who holds a slot for long may not run perch any more":       {"a", 1, in(Group{Members: abc, Slots: slots("b")}, at(noon.Add(time.Hour))), "since 2026-03-01T12:00:00Z, which is unusually long (start perch on that node if it is not running, or see `perch fleet unlock --help`), and maxUnavailable of"},
		"nobody goes while somebody is not ready":                    {"a", 1, in(Group{Members: []Node{waiting("a"), waiting("b", notReady)}}), "node b is not ready"},
		"one that holds a rollout slot and is not ready counts once": {"a", 2, in(Group{Members: []Node{waiting("a"), waiting("b", notReady)}, Slots: slots("b")}), "slot 1, new"},
		"one that holds a slot and an unhealthy one are two":         {"a", 2, in(Group{Members: []Node{waiting("a"), waiting("b"), waiting("d", notReady)}, Slots: slots("b")}), "node b has held a rollout slot since 2026-03-01T12:00:00Z, node d is not ready"},
		"who holds a rollout slot and is no member counts":           {"a", 1, in(Group{Members: abc, Slots: slots("z")}), "node z has held a rollout slot"},
		"many are not all named":                                     {"a", 1, in(Group{Members: []Node{waiting("a"), waiting("b", notReady), waiting("c", notReady), waiting("d", notReady), waiting("e", notReady)}}), "node d is not ready, and others, and"},
		"one that is not ready may go itself":                        {"b", 1, in(Group{Members: []Node{waiting("a"), waiting("b", notReady)}}), "slot 0, new"},
		"a degraded one whose slot was taken away is passed":         {"a", 1, in(Group{Members: []Node{waiting("a"), waiting("b", degraded, runsIt)}}), "slot 0, new"},
		"two that are not ready do not block each other":             {"b", 1, in(Group{Members: []Node{waiting("a", notReady), waiting("b", notReady)}}), "slot 0, new"},
		"but they go one after the other":                            {"b", 1, in(Group{Members: []Node{waiting("a", notReady), waiting("b", notReady)}, Slots: slots("a")}), "node a has held a rollout slot"},
		"and keep back who is healthy":                               {"c", 2, in(Group{Members: []Node{waiting("a", notReady), waiting("b", notReady), waiting("c")}}), "node a is not ready, node b is not ready"},
		"a place of one that is gone is taken over":                  {"a", 1, in(Group{Members: abc, Slots: slots("z")}, gone("z")), "slot 0, 100"},
		"a place of one that is gone comes first":                    {"a", 2, in(Group{Members: abc, Slots: slots("-", "z")}, gone("z")), "slot 1, 101"},
		"a slot beyond what may be is not taken":                     {"a", 1, in(Group{Members: abc, Slots: slots("-", "z")}, gone("z")), "slot 0, 100"},
		"a slot beyond what may be counts if it is held":             {"a", 1, in(Group{Members: abc, Slots: slots("-", "b")}), "node b has held a rollout slot"},
		"of more than may be all have to be done":                    {"a", 2, in(Group{Members: abc, Slots: slots("-", "-", "b", "d")}), "maxUnavailable of group \"cp\" is 2"},
		"all places can be taken by those who are gone":              {"a", 1, in(Group{Members: abc, Slots: slots("", "z")}, gone("z")), "slot 0, new"},
		"one that runs it keeps nobody back":                         {"b", 1, in(Group{Members: []Node{waiting("a", runsIt), waiting("b")}}), "slot 0, new"},
		"one that waits for something else keeps nobody back":        {"b", 1, in(Group{Members: []Node{waiting("a", holdsPod), waiting("b")}}), "slot 0, new"},
		"one that has not looked at it yet comes all the same":       {"b", 1, in(Group{Members: []Node{waiting("a", notLooked), waiting("b")}}), "queued behind node a"},
		"one that has blocked it keeps nobody back":                  {"b", 1, in(Group{Members: []Node{waiting("a", hasBlocked(wanted)), waiting("b")}}), "slot 0, new"},
		"one that tries it again waits for nobody's chance":          {"b", 1, in(Group{Members: []Node{waiting("a"), waiting("b", backingOff)}}), "slot 0, new"},
		"but for its place":                                          {"b", 1, in(Group{Members: []Node{waiting("a"), waiting("b", backingOff)}, Slots: slots("a")}), "node a has held a rollout slot"},
		"one that has blocked another goes first":                    {"b", 1, in(Group{Members: []Node{waiting("a", hasBlocked(older)), waiting("b")}}), "queued behind node a"},
		"one that has had its chance keeps nobody back":              {"b", 1, in(Group{Members: abc}, passed("a")), "slot 0, new"},
		"one that has had its chance goes all the same":              {"a", 1, in(Group{Members: abc}, passed("a")), "slot 0, new"},
		"a degraded one goes first":                                  {"a", 1, in(Group{Members: []Node{waiting("a"), waiting("b", degraded)}}), "queued behind node b"},
		"whose API server others ask goes last": {"a", 1, in(Group{Members: []Node{waiting("a", is("192.0.2.1"), asks("192.0.2.1:6443")), waiting("b", is("192.0.2.2"), asks("192.0.2.1:6443"))}}),
			"queued behind node b"},
		"whose API server it asks itself does not matter": {"a", 1, in(Group{Members: []Node{waiting("a", is("192.0.2.1"), asks("192.0.2.1:6443")), waiting("b", is("192.0.2.2"), asks("192.0.2.2:6443"))}}), "slot 0, new"},
		"whose API server is asked by name goes last":     {"a", 1, in(Group{Members: []Node{waiting("a"), waiting("b", asks("a:6443"))}}), "queued behind node b"},
		"an API server of nobody's does not matter":       {"a", 1, in(Group{Members: []Node{waiting("a"), waiting("b", asks("balancer:6443")), waiting("c", asks("rubbish"))}}), "slot 0, new"},
		"cp-10 comes after cp-9":                          {"cp-10", 1, in(Group{Members: []Node{waiting("cp-10"), waiting("cp-9")}}), "queued behind node cp-9"},
	} {
		t.Run(name, func(t *testing.T) {
			d := Decide(wants(c.node, c.most), c.fleet)
			got := fmt.Sprintf("slot %d, %s", d.Slot.Index, cmp.Or(d.Slot.ResourceVersion, "new"))
			if d.Err != nil {
				answer(t, d.Err)
				got = d.Err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("got %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestWhoIsFarBehindAsksLessOften(t *testing.T) {
	var members []Node
	for i := range 1000 {
		members = append(members, waiting(fmt.Sprint("n-", i)))
	}
	now := time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC)
	after := func(node string, most int, had time.Duration, busy ...string) time.Duration {
		held := slots(busy...)
		for i := range held {
			held[i].Since = now.Add(-had)
		}
		_, after := answer(t, Decide(wants(node, most), in(Group{Members: members, Slots: held}, at(now))).Err)
		return after
	}
	for name, c := range map[string]struct {
		got, want time.Duration
	}{
		"the next one, of one":                       {after("n-10", 10, 0), 2 * time.Second},
		"the next one, while one is at":              {after("n-1", 1, time.Second, "n-0"), minRetryDelay},
		"the next one, while one takes long":         {after("n-1", 1, 16*time.Second, "n-0"), 2 * time.Second},
		"the next one, while one takes very long":    {after("n-1", 1, time.Hour, "n-0"), maxFrontRetryDelay},
		"the next one, by a clock that is wrong":     {after("n-1", 1, -time.Hour, "n-0"), minRetryDelay},
		"the one after it":                           {after("n-2", 1, 4*time.Second, "n-0"), 4 * time.Second},
		"the ones after ten":                         {after("n-11", 10, 4*time.Second, "n-0"), 4 * time.Second},
		"those after them":                           {after("n-29", 10, 4*time.Second, "n-0"), 8 * time.Second},
		"the last one, of one":                       {after("n-999", 1, 0), maxRetryDelay},
		"the last one, of a tenth of it":             {after("n-999", 100, 2*time.Second, "n-0"), 18 * time.Second},
		"the last one, of a tenth that takes longer": {after("n-999", 100, time.Minute, "n-0"), maxRetryDelay},
	} {
		if c.got != c.want {
			t.Errorf("%s asks again after %s, want %s", name, c.got, c.want)
		}
	}
}

// Ten places that become free at once are taken at once: each of the first ten takes another one.
func TestNobodyRacesForASlot(t *testing.T) {
	var members []Node
	for i := range 100 {
		members = append(members, waiting(fmt.Sprint("n-", i)))
	}
	taken := map[int]bool{}
	for i := range 10 {
		d := Decide(wants(fmt.Sprint("n-", i), 10), in(Group{Members: members, Slots: slots("-", "-", "-")}))
		if d.Err != nil {
			t.Fatal(d.Err)
		}
		taken[d.Slot.Index] = true
	}
	if len(taken) != 10 {
		t.Errorf("ten nodes choose %v", taken)
	}
}

func TestNamesAreInTheOrderOfTheirNumbers(t *testing.T) {
	sorted := []string{"", "a", "a-", "a-0", "a-1", "a-1b", "a-01", "a-2", "a-2-9", "a-2-10", "a-10", "a-99999999999999999999", "a-100000000000000000000", "a-x", "b", "b1"}
	for i, a := range sorted {
		for j, b := range sorted {
			if got, want := CompareNames(a, b), cmp.Compare(i, j); got != want {
				t.Errorf("%q, %q: %d, want %d", a, b, got, want)
			}
		}
	}
}

func TestWhoHoldsASlot(t *testing.T) {
	if slot := FindHeldSlot("b", slots("a", "b")); slot == nil || slot.Index != 1 {
		t.Errorf("b: %v", slot)
	}
	if slot := FindHeldSlot("c", slots("a", "-")); slot != nil {
		t.Errorf("c: %v", slot)
	}
}
