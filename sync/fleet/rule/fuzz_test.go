package rule

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// anyFleet is any group of a few nodes, and what may be read of it.
func anyFleet(r *rand.Rand) (most int, f *Fleet) {
	var g Group
	most = 1 + r.IntN(4)
	gone, chances := map[string]bool{}, map[string]time.Time{}
	some := func(of int) bool { return r.IntN(of) == 0 }
	for i := range r.IntN(7) {
		n := waiting(fmt.Sprint("n-", i))
		n.Ready = !some(4)
		for i, change := range []func(*Node){asks(fmt.Sprintf("192.0.2.%d:6443", r.IntN(3))), is(fmt.Sprint("192.0.2.", i)), runsIt, holdsPod, degraded, notLooked, hasBlocked(wanted), hasBlocked(older)} {
			if some(i + 2) {
				change(&n)
			}
		}
		g.Members = append(g.Members, n)
		if some(5) {
			chances[n.Name] = noon.Add(-2 * PriorityTimeout)
		}
	}
	for i := range 5 {
		holder := "-"
		if some(3) {
			holder = fmt.Sprint("n-", r.IntN(9))
		}
		if slices.ContainsFunc(g.Slots, func(s Slot) bool { return s.Holder == holder }) {
			holder = "-" // nobody takes two
		}
		if some(2) {
			g.Slots = append(g.Slots, Slot{Index: i, Holder: strings.Trim(holder, "-"), ResourceVersion: "1"})
		}
		if !slices.ContainsFunc(g.Members, func(n Node) bool { return n.Name == holder }) && some(2) {
			gone[holder] = true
		}
	}
	r.Shuffle(len(g.Members), func(i, j int) { g.Members[i], g.Members[j] = g.Members[j], g.Members[i] })
	r.Shuffle(len(g.Slots), func(i, j int) { g.Slots[i], g.Slots[j] = g.Slots[j], g.Slots[i] })
	return most, in(g, func(f *Fleet) { f.DeletedHolders, f.EligibleSince = gone, chances })
}

// others are those of a group that hold a slot or are not ready, but for one, which minds the latter only if it is ready itself; told apart
// from how Decide counts them.
func others(f *Fleet, self string) map[string]bool {
	g := f.Groups["cp"]
	busy, unhealthy := map[string]bool{}, map[string]bool{}
	for _, n := range g.Members {
		unhealthy[n.Name] = !n.Ready
	}
	for _, slot := range g.Slots {
		busy[slot.Holder] = slot.Holder != "" && !f.DeletedHolders[slot.Holder]
	}
	for _, n := range g.Members {
		busy[n.Name] = busy[n.Name] || unhealthy[n.Name] && !unhealthy[self]
	}
	for name, is := range busy {
		if !is || name == self {
			delete(busy, name)
		}
	}
	return busy
}

func TestDecideKeepsToItsRulesWhateverIsRead(t *testing.T) {
	for seed := range uint64(20_000) {
		keepsToItsRules(t, seed)
	}
}

func FuzzDecide(f *testing.F) {
	f.Add(uint64(1))
	f.Fuzz(keepsToItsRules)
}

// keepsToItsRules lets each node of a group look at the same, and has none go where too many would change, but one where there is a place.
func keepsToItsRules(t *testing.T, seed uint64) {
	most, f := anyFleet(rand.New(rand.NewPCG(seed, 1)))
	g := f.Groups["cp"]
	var goes, could []string
	for _, n := range g.Members {
		d := Decide(wants(n.Name, most), f)
		alone := *f
		if alone.queues = nil; fmt.Sprint(Decide(wants(n.Name, most), &alone)) != fmt.Sprint(d) {
			t.Errorf("who asks about all nodes of a group is told something else of %s: %+v", n.Name, d)
		}
		held := FindHeldSlot(n.Name, g.Slots)
		if kind, _ := answer(t, d.Err); kind == "wait" {
			if len(d.Ahead) > most {
				t.Errorf("%s waits for the chance of %v", n.Name, d.Ahead)
			}
			if n.Ready && n.Commit != wanted && held == nil && len(others(f, n.Name)) < most {
				could = append(could, n.Name)
			}
			continue
		}
		if d.Slot.Index >= most {
			t.Errorf("%s takes slot %d of %d", n.Name, d.Slot.Index, most)
		}
		if held != nil {
			if !reflect.DeepEqual(d.Slot, *held) {
				t.Errorf("%s holds %v and takes %v", n.Name, *held, d.Slot)
			}
			continue
		}
		goes = append(goes, n.Name)
		if busy := others(f, n.Name); len(busy) >= most {
			t.Errorf("%s goes, and %v are busy", n.Name, busy)
		}
		i := slices.IndexFunc(g.Slots, func(s Slot) bool { return s.Index == d.Slot.Index })
		switch {
		case i < 0 && d.Slot.ResourceVersion != "":
			t.Errorf("%s takes slot %v, which does not exist", n.Name, d.Slot)
		case i >= 0 && (!reflect.DeepEqual(d.Slot, g.Slots[i]) || d.Slot.Holder != "" && !f.DeletedHolders[d.Slot.Holder]):
			t.Errorf("%s takes slot %v, which is %v", n.Name, d.Slot, g.Slots[i])
		}
	}
	waits := slices.DeleteFunc(could, func(name string) bool {
		n := g.Members[slices.IndexFunc(g.Members, func(n Node) bool { return n.Name == name })]
		return n.DesiredCommit == wanted && (n.WaitingFor != lifecycle.CheckSlot || n.Blocked != nil && n.Blocked.Commit == wanted) // says itself that it does not want to
	})
	if len(goes) == 0 && len(waits) > 0 {
		t.Errorf("there is a place, %v could go, and each waits for another", waits)
	}
}

func FuzzByName(f *testing.F) {
	f.Add("a-1", "a-01", "a-10")
	f.Add("", "0", "00")
	f.Add("x9y", "x10", "x9")
	f.Fuzz(func(t *testing.T, a, b, c string) {
		switch {
		case CompareNames(a, b) != -CompareNames(b, a):
			t.Errorf("%q and %q are both before the other one", a, b)
		case CompareNames(a, b) == 0 && a != b:
			t.Errorf("%q and %q are the same", a, b)
		case CompareNames(a, b) < 0 && CompareNames(b, c) < 0 && CompareNames(a, c) >= 0:
			t.Errorf("%q < %q < %q", a, b, c)
		}
	})
}
