package rule

import (
	"cmp"
	"net"
	"slices"
	"sort"
	"strings"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// line is the queue of a group's nodes that could take a commit. It caches what is the same for all of them.
type line struct {
	queue
	Group
	fleet *Fleet
	asked map[string]int
	nodes []Node // the first one first
	names []string
	busy  map[bool]occupied
	free  []Slot
}

// queue is what nodes have in common that stand in one line.
type queue struct {
	group, commit string
	most          int // of the group that may be unavailable at once
}

func (f *Fleet) line(q queue) *line {
	if l := f.lines[q]; l != nil {
		return l
	}
	l := &line{queue: q, Group: f.Groups[q.group], fleet: f, busy: map[bool]occupied{}}
	l.asked = askers(l.Members)
	for _, node := range l.Members {
		if l.couldGo(node) {
			l.nodes = append(l.nodes, node)
		}
	}
	slices.SortFunc(l.nodes, func(a, b Node) int { return order(a, b, l.asked) })
	for _, node := range l.nodes {
		l.names = append(l.names, node.Name)
	}
	if f.lines != nil {
		f.lines[q] = l
	}
	return l
}

// couldGo reports whether a node may want a slot for the commit, or will once it has looked at it.
func (l *line) couldGo(node Node) bool {
	waitsForOthers := node.Wanted == l.commit && node.Waits != "" && node.Waits != ForSlot
	blocked := node.Blocked != nil && node.Blocked.Commit == l.commit
	since, ahead := l.fleet.Chances[node.Name]
	passed := ahead && l.fleet.Now.Sub(since) > Chance
	return node.Ready && node.Commit != l.commit && !waitsForOthers && !blocked && !passed && Held(node.Name, l.Slots) == nil
}

// ahead returns the nodes that go before one, in order. A node that retries the commit goes first: the others wait for its result.
func (l *line) ahead(self *Node) []string {
	if self.BacksOff(l.commit) {
		return nil
	}
	return l.names[:sort.Search(len(l.nodes), func(i int) bool { return order(l.nodes[i], *self, l.asked) >= 0 })]
}

// order puts unhealthy nodes first, since they have least to lose; then those whose API server the fewest agents use; then it sorts by name.
func order(a, b Node, asked map[string]int) int {
	return cmp.Or(cmp.Compare(health(a), health(b)), cmp.Compare(asked[a.Name], asked[b.Name]), ByName(a.Name, b.Name))
}

func health(n Node) int {
	if !n.Ready || n.Outcome == lifecycle.Degraded {
		return 0
	}
	return 1
}

// askers says by node how many agents of other nodes ask its API server.
func askers(members []Node) map[string]int {
	owner := map[string]string{}
	for _, node := range members {
		for _, address := range append(node.Addresses, node.Name) {
			owner[address] = node.Name
		}
	}
	asked := map[string]int{}
	for _, node := range members {
		host, _, err := net.SplitHostPort(node.APIServer)
		if at, ok := owner[host]; err == nil && ok && at != node.Name {
			asked[at]++
		}
	}
	return asked
}

// ByName puts cp-2 before cp-10.
func ByName(a, b string) int {
	for a != "" && b != "" {
		da, db := digits(a), digits(b)
		if da > 0 && db > 0 {
			na, nb := strings.TrimLeft(a[:da], "0"), strings.TrimLeft(b[:db], "0")
			if c := cmp.Or(cmp.Compare(len(na), len(nb)), strings.Compare(na, nb), cmp.Compare(da, db)); c != 0 {
				return c
			}
			a, b = a[da:], b[db:]
			continue
		}
		if a[0] != b[0] {
			return cmp.Compare(a[0], b[0])
		}
		a, b = a[1:], b[1:]
	}
	return cmp.Compare(len(a), len(b))
}

// digits is how many a text begins with.
func digits(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }
