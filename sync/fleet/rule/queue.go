package rule

import (
	"cmp"
	"net"
	"slices"
	"sort"
	"strings"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// slotQueue is the queue of a group's nodes that could apply a commit. It caches the results that they share.
type slotQueue struct {
	queueKey
	Group
	fleet            *Fleet
	apiClients       map[string]int // apiClients is the result of countAPIClients.
	nodes            []Node         // nodes is sorted in queue order.
	names            []string       // names is in the same order, except for the nodes with an etcd rank.
	unavailableCache map[requester]unavailableNodes
	free             []Slot
}

// queueKey identifies a slotQueue.
type queueKey struct {
	group, commit  string
	maxUnavailable int
	isRanked       bool // isRanked is true if the requesting node has an etcd rank.
	// skipsWorkers is true unless the requesting node is a worker. Any number of workers may be unable to start, for reasons
	// that do not apply to the control plane, and each would delay it by PriorityTimeout.
	skipsWorkers bool
}

func (f *Fleet) getQueue(q queueKey) *slotQueue {
	if l := f.queues[q]; l != nil {
		return l
	}
	l := &slotQueue{queueKey: q, Group: f.Groups[q.group], fleet: f, unavailableCache: map[requester]unavailableNodes{}}
	l.apiClients = countAPIClients(l.Members)
	for _, node := range l.Members {
		if l.isEligible(node) {
			l.nodes = append(l.nodes, node)
		}
	}
	slices.SortFunc(l.nodes, func(a, b Node) int { return compareQueueOrder(a, b, l.apiClients) })
	l.names = orderByEtcdRank(l.nodes)
	if f.queues != nil {
		f.queues[q] = l
	}
	return l
}

// isEligible reports whether a node may request a slot for the commit, now or after it has evaluated the commit.
func (l *slotQueue) isEligible(node Node) bool {
	hasOtherWait := node.DesiredCommit == l.commit && node.WaitingFor != "" && node.WaitingFor != lifecycle.CheckSlot
	keepsPlace := l.isRanked && isWaitingForRestart(node)
	isBlocked := node.Blocked != nil && node.Blocked.Commit == l.commit
	since, wasEligible := l.fleet.EligibleSince[node.Name]
	hasTimedOut := wasEligible && l.fleet.Now.Sub(since) > PriorityTimeout
	needsCommit := node.Ready && node.Commit != l.commit
	isSkipped := (hasOtherWait && !keepsPlace) || isBlocked || hasTimedOut || (l.skipsWorkers && node.IsWorker())
	return needsCommit && !isSkipped && FindHeldSlot(node.Name, l.Slots) == nil
}

// nodesAhead returns the nodes that precede self, in order. A node that is retrying the commit goes first, because the
// others are waiting for its result.
func (l *slotQueue) nodesAhead(self *Node) []string {
	if self.IsBackingOff(l.commit) {
		return nil
	}
	if l.isRanked {
		if i := slices.Index(l.names, self.Name); i >= 0 {
			return l.names[:i]
		}
	}
	return l.names[:sort.Search(len(l.nodes), func(i int) bool { return compareQueueOrder(l.nodes[i], *self, l.apiClients) >= 0 })]
}

// canPrepareTurn reports whether a node without any ahead of it may count on the next slot. An earlier node that waits for the
// holder's servers has left the queue, but is about to return. A node that is retrying the commit ignores the queue.
func (l *slotQueue) canPrepareTurn(self *Node) bool {
	isReturning := func(node Node) bool {
		waitsForServer := node.WaitingFor == lifecycle.CheckEtcd || node.WaitingFor == lifecycle.CheckPeers
		hasLeftQueue := waitsForServer && node.DesiredCommit == l.commit && !l.isEligible(node)
		return hasLeftQueue && FindHeldSlot(node.Name, l.Slots) == nil && compareQueueOrder(node, *self, l.apiClients) < 0
	}
	return !self.IsWorker() && !self.IsBackingOff(l.commit) && !slices.ContainsFunc(l.Members, isReturning)
}

// compareQueueOrder sorts unhealthy nodes first, since changing them costs the least availability. Next come the nodes
// whose API server has the fewest agents as clients. Ties are broken by name.
func compareQueueOrder(a, b Node, apiClients map[string]int) int {
	return cmp.Or(cmp.Compare(healthRank(a), healthRank(b)), cmp.Compare(apiClients[a.Name], apiClients[b.Name]), CompareNames(a.Name, b.Name))
}

func healthRank(n Node) int {
	if !n.Ready || n.Outcome == lifecycle.Degraded || n.Regression != nil {
		return 0
	}
	return 1
}

// countAPIClients returns, for each node, the number of agents on other nodes that use its API server.
func countAPIClients(members []Node) map[string]int {
	owner := map[string]string{}
	for _, node := range members {
		for _, address := range append(node.Addresses, node.Name) {
			owner[address] = node.Name
		}
	}
	clients := map[string]int{}
	for _, node := range members {
		host, _, err := net.SplitHostPort(node.APIServer)
		server, ok := owner[host]
		usesOtherNode := err == nil && ok && server != node.Name
		if usesOtherNode {
			clients[server]++
		}
	}
	return clients
}

// CompareNames compares names in natural order, so cp-2 sorts before cp-10.
func CompareNames(a, b string) int {
	for a != "" && b != "" {
		digitsA, digitsB := countLeadingDigits(a), countLeadingDigits(b)
		if digitsA > 0 && digitsB > 0 {
			numberA, numberB := strings.TrimLeft(a[:digitsA], "0"), strings.TrimLeft(b[:digitsB], "0")
			if c := cmp.Or(cmp.Compare(len(numberA), len(numberB)), strings.Compare(numberA, numberB), cmp.Compare(digitsA, digitsB)); c != 0 {
				return c
			}
			a, b = a[digitsA:], b[digitsB:]
			continue
		}
		if a[0] != b[0] {
			return cmp.Compare(a[0], b[0])
		}
		a, b = a[1:], b[1:]
	}
	return cmp.Compare(len(a), len(b))
}

// countLeadingDigits returns the number of digits at the start of s.
func countLeadingDigits(s string) int { return len(s) - len(strings.TrimLeft(s, "0123456789")) }
