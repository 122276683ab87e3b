package rule

import (
	"cmp"
	"slices"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

// isRanked reports whether a node takes its place in the queue from its etcd member. Unhealthy nodes go first regardless.
func isRanked(n Node) bool { return n.EtcdRank > 0 && healthRank(n) > 0 }

// orderByEtcdRank returns the names of a sorted queue, with the ranked nodes rearranged among their own positions. All
// other nodes keep theirs, because they have no rank to compare.
func orderByEtcdRank(queue []Node) []string {
	ranked := slices.DeleteFunc(slices.Clone(queue), func(n Node) bool { return !isRanked(n) })
	slices.SortStableFunc(ranked, func(a, b Node) int { return cmp.Compare(a.EtcdRank, b.EtcdRank) })
	names := make([]string, len(queue))
	for i, node := range queue {
		names[i] = node.Name
		if isRanked(node) {
			names[i] = ranked[0].Name
			ranked = ranked[1:]
		}
	}
	return names
}

// isWaitingForRestart reports whether a ranked node waits for the control plane of another node. That usually ends with
// the change of the previous slot holder, so the node keeps its place relative to other ranked nodes.
func isWaitingForRestart(n Node) bool {
	return isRanked(n) && (n.WaitingFor == lifecycle.CheckEtcd || n.WaitingFor == lifecycle.CheckPeers)
}
