package rule

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// packed is a state in few bytes.
type packed [most3]uint64

// Of an agent's bits these are numbers of nodes, which come last.
const nodeBits = 29

func bit(is bool, at int) uint64 {
	if is {
		return 1 << at
	}
	return 0
}

func (a *agent) pack() uint64 {
	return bit(a.exists, 0) | bit(a.ready, 1) | bit(a.saysRuns, 2) | bit(a.saysBlocked, 3) | bit(a.may, 4) | bit(a.changing, 5) | bit(a.runs, 6) | bit(a.blocked, 7) |
		bit(a.looked, 8) | bit(a.stale[0], 9) | bit(a.stale[1], 10) | bit(a.lateStale, 11) | bit(a.unlocked, 12) | bit(a.warned, 13) |
		uint64(a.at)<<14 | uint64(a.late)<<19 | uint64(a.slot)<<21 | uint64(a.lateAt)<<23 |
		bit(a.off, 25) | bit(a.saysOff, 26) | bit(a.back, 27) | bit(a.recovered, 28) |
		uint64(a.seen[0])<<nodeBits | uint64(a.seen[1])<<31 | uint64(a.was)<<33 | uint64(a.wasUp)<<36 | uint64(a.ran)<<39
}

func (a *agent) unpack(p uint64) {
	is := func(at int) bool { return p>>at&1 == 1 }
	*a = agent{exists: is(0), ready: is(1), saysRuns: is(2), saysBlocked: is(3), may: is(4), changing: is(5), runs: is(6), blocked: is(7),
		looked: is(8), stale: [most2]bool{is(9), is(10)}, lateStale: is(11), unlocked: is(12), warned: is(13),
		at: uint8(p >> 14 & 31), late: uint8(p >> 19 & 3), slot: uint8(p >> 21 & 3), lateAt: uint8(p >> 23 & 3),
		off: is(25), saysOff: is(26), back: is(27), recovered: is(28),
		seen: [most2]uint8{uint8(p >> nodeBits & 3), uint8(p >> 31 & 3)}, was: uint8(p >> 33 & 7), wasUp: uint8(p >> 36 & 7), ran: uint8(p >> 39 & 7)}
}

func (p packed) unpack() world {
	w := world{faults: uint8(p[2] >> 44)}
	for i := range w.agents {
		w.agents[i].unpack(p[i])
	}
	for group := range w.holders {
		w.holders[group] = [most2]uint8{uint8(p[group] >> 44 & 3), uint8(p[group] >> 46 & 3)}
	}
	return w
}

// pack gives each node the number that to says.
func (w *world) pack(to [most3]int) packed {
	var p packed
	moved := [4]uint8{none, uint8(to[0]) + 1, uint8(to[1]) + 1, uint8(to[2]) + 1}
	mask := func(m uint8) uint8 { return m&1<<to[0] | m>>1&1<<to[1] | m>>2&1<<to[2] }
	for i, j := range to {
		a := w.agents[i]
		a.seen = [most2]uint8{moved[a.seen[0]], moved[a.seen[1]]}
		a.was, a.wasUp, a.ran = mask(a.was), mask(a.wasUp), mask(a.ran)
		p[j] = a.pack()
	}
	for group, slots := range w.holders {
		p[group] |= uint64(moved[slots[0]])<<44 | uint64(moved[slots[1]])<<46
	}
	p[2] |= uint64(w.faults) << 44
	return p
}

// least is the one state that stands for all that differ only in which node is which. Within a group that makes no difference: others may
// have had their chance, and then the order does not count.
func (s *setting) least(w *world) packed {
	var keys [most3]uint64
	for i := range w.agents {
		keys[i] = w.agents[i].pack() & (1<<nodeBits - 1)
	}
	for group, slots := range w.holders {
		for slot, h := range slots {
			if h != none {
				keys[h-1] |= 1 << (nodeBits + most2*group + slot)
			}
		}
	}
	var least packed
	found := false
	for _, from := range orders {
		if s.group[from[0]] != s.group[0] || s.group[from[1]] != s.group[1] || s.group[0] == s.group[1] && keys[from[0]] > keys[from[1]] ||
			s.group[1] == s.group[2] && keys[from[1]] > keys[from[2]] {
			continue
		}
		var to [most3]int
		for j, i := range from {
			to[i] = j
		}
		if p := w.pack(to); !found || slices.Compare(p[:], least[:]) < 0 {
			least, found = p, true
		}
	}
	return least
}

var orders = [][most3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}

// graph is every state that can be reached.
type graph struct {
	setting *setting
	states  []packed
	number  map[packed]int32
	from    []int32
	before  [][2]int32 // steps that make progress, as (to, from)
}

// explore returns what is wrong with a protocol, and how it comes to that, or nothing. It may look for one thing only.
func explore(s *setting, only string) (g *graph, wrong string) {
	g = &graph{setting: s, number: map[packed]int32{}}
	s.choices = map[[8]uint8][2]int{}
	var w world
	for i := range w.agents[:most3-s.absent] {
		w.agents[i] = agent{exists: true, ready: true, looked: true}
	}
	if s.away {
		w.agents[0].ready, w.agents[1].runs, w.agents[1].saysRuns = false, true, true
	}
	g.add(s.least(&w), -1)
	var out []next
	for at := 0; at < len(g.states); at++ {
		out = s.steps(g.states[at].unpack(), out[:0])
		for i := range out {
			n := &out[i]
			to := g.add(s.least(&n.world), int32(at))
			if !n.fault {
				g.before = append(g.before, [2]int32{to, int32(at)})
			}
			for _, wrong := range []string{n.wrong, s.wrong(&n.world)} {
				if wrong != "" && strings.Contains(wrong, only) {
					return g, wrong + g.story(int32(at), n.by.String())
				}
			}
		}
	}
	return g, g.stuck()
}

func (g *graph) add(p packed, from int32) int32 {
	n, known := g.number[p]
	if !known {
		n = int32(len(g.states))
		g.number[p], g.states, g.from = n, append(g.states, p), append(g.from, from)
	}
	return n
}

// stuck says from which state the end cannot be reached.
func (g *graph) stuck() string {
	starts := make([]int32, len(g.states)+2)
	for _, step := range g.before {
		starts[step[0]+2]++
	}
	for i := range g.states {
		starts[i+2] += starts[i+1]
	}
	before := make([]int32, len(g.before))
	for _, step := range g.before {
		before[starts[step[0]+1]] = step[1]
		starts[step[0]+1]++
	}
	good := make([]bool, len(g.states))
	var queue []int32
	for i, p := range g.states {
		if w := p.unpack(); w.done() {
			good[i], queue = true, append(queue, int32(i))
		}
	}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		for _, from := range before[starts[at]:starts[at+1]] {
			if !good[from] {
				good[from], queue = true, append(queue, from)
			}
		}
	}
	if i := slices.Index(good, false); i >= 0 {
		return "no way leads to the end" + g.story(int32(i), "")
	}
	return ""
}

// story says how a state was reached. Nodes may change their numbers from one line to the next.
func (g *graph) story(at int32, last string) string {
	lines := []string{last, fmt.Sprintf("%+v", g.states[at].unpack())}
	for ; g.from[at] >= 0; at = g.from[at] {
		for _, n := range g.setting.steps(g.states[g.from[at]].unpack(), nil) {
			if g.setting.least(&n.world) == g.states[at] {
				lines = append(lines, n.by.String())
				break
			}
		}
	}
	slices.Reverse(lines)
	return "\n" + strings.Join(lines, "\n")
}

var settings = map[string]setting{
	"three nodes, one at once": {most: [most2]int{1, 1}},
	"three nodes, two at once": {most: [most2]int{2, 1}},
	"one node before two":      {most: [most2]int{1, 1}, group: [most3]int{0, 1, 1}},
	"two nodes before one":     {most: [most2]int{1, 1}, group: [most3]int{0, 0, 1}},
	"two nodes, one at once":   {most: [most2]int{1, 1}, absent: 1},
	"two nodes, two at once":   {most: [most2]int{2, 1}, absent: 1},

	"two nodes that may roll a commit back which is not to blame":   {most: [most2]int{2, 1}, absent: 1, excuses: true},
	"three nodes that may roll a commit back which is not to blame": {most: [most2]int{1, 1}, excuses: true},
	"two nodes before one, and a commit that is not to blame":       {most: [most2]int{1, 1}, group: [most3]int{0, 0, 1}, excuses: true, away: true},
}

func TestNoInterleavingLetsTooManyNodesChange(t *testing.T) {
	for name, s := range settings {
		t.Run(name, func(t *testing.T) {
			s.faults = 1 + uint8(s.absent)
			if s.excuses || testing.Short() || underRace {
				s.faults--
			}
			g, wrong := explore(&s, "")
			t.Logf("%d states, %d steps between them, with %d faults at most", len(g.states), len(g.before), s.faults)
			if wrong != "" {
				t.Error(wrong)
			}
		})
	}
}

// A model that cannot fail shows nothing. Each part of the protocol is there for what comes of it if it is left out.
func TestAProtocolWithoutOneOfItsPartsIsFoundOut(t *testing.T) {
	for name, c := range map[string]struct {
		in      string
		without without
		faults  uint8
		wrong   string
	}{
		"slots are overwritten, whoever has changed them":             {"three nodes, one at once", without{cas: true}, 0, "2 nodes of group 0 change at once"},
		"a slot is released before its node is healthy":               {"three nodes, one at once", without{well: true}, 0, "2 nodes of group 0 change at once"},
		"a slot is released before the block can be read":             {"three nodes, one at once", without{telling: true}, 0, "nobody can read that it has blocked"},
		"a slot is taken from a node that lives":                      {"three nodes, one at once", without{life: true}, 0, "2 nodes of group 0 change at once"},
		"an agent that starts trusts its memory":                      {"three nodes, one at once", without{rereading: true}, 1, "begins without a slot"},
		"an agent does not remember before it takes":                  {"two nodes, two at once", without{remembering: true}, 1, "no way leads to the end"},
		"blocks are read before the slots, and not again":             {"three nodes, one at once", without{rejudging: true}, 0, "blocked before it looked"},
		"a slot that a node finds itself holding is not written anew": {"three nodes, one at once", without{renewing: true}, 2, "begins without a slot"},
		"a write that may arrive still is forgotten":                  {"two nodes, two at once", without{patience: true}, 1, "no way leads to the end"},
		"nodes that have rolled a commit back wait for each other":    {"two nodes that may roll a commit back which is not to blame", without{again: true}, 0, "no way leads to the end"},
		"what is rolled back without blame keeps nobody back":         {"three nodes that may roll a commit back which is not to blame", without{backingOff: true}, 0, "blocked before it looked"},
		"the slots of the group that comes first are not read":        {"two nodes before one", without{slotsBefore: true}, 1, "the second group begins while"},
	} {
		t.Run(name, func(t *testing.T) {
			s := settings[c.in]
			s.without, s.faults = c.without, c.faults
			g, wrong := explore(&s, c.wrong)
			t.Logf("found after %d states", len(g.states))
			if !strings.Contains(wrong, c.wrong) {
				t.Errorf("what is found is not %q, but %s", c.wrong, wrong)
			}
		})
	}
}
