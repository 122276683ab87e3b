package review

import (
	"bytes"
	"cmp"
	"context"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// These are the values with which Git finds renames (diffcore-delta.c).
const (
	// minSimilarity is the share of its content that a moved cluster has kept.
	minSimilarity = 0.5
	// maxLineBytes is the length at which a line is split, so that a long one can match in part.
	maxLineBytes = 64
)

// findMoves maps each added cluster to the removed one that it continues. Like Git, it prefers a similar one with the same
// name, and otherwise takes the most similar. Clusters resemble each other, so the two must also be able to share a node.
func findMoves(ctx context.Context, before, after Revision, removed, added []string) (map[string]string, error) {
	type move struct {
		from, to string
		score    float64
	}
	var moves []move
	for _, from := range removed {
		for _, to := range added {
			similarity, err := measureSimilarity(ctx, before.InCluster(from), after.InCluster(to))
			if err != nil {
				return nil, err
			}
			if similarity < minSimilarity || !mayShareNode(ReadFleetFile(before.InCluster(from).Files), ReadFleetFile(after.InCluster(to).Files)) {
				continue
			}
			moves = append(moves, move{from: from, to: to, score: float64(countCommonSuffix(from, to)) + similarity})
		}
	}
	slices.SortStableFunc(moves, func(a, b move) int { return cmp.Compare(b.score, a.score) })
	origins := map[string]string{}
	isContinued := map[string]bool{}
	for _, m := range moves {
		if _, hasOrigin := origins[m.to]; !hasOrigin && !isContinued[m.from] {
			origins[m.to] = m.from
			isContinued[m.from] = true
		}
	}
	return origins, nil
}

// mayShareNode reports whether a machine may follow first one fleet file and then the other.
func mayShareNode(a, b nodeselect.Fleet) bool {
	first, second := listAllNodes(a), listAllNodes(b)
	if first == nil || second == nil {
		return true
	}
	return slices.ContainsFunc(first, func(node nodeselect.Node) bool {
		return slices.ContainsFunc(second, func(other nodeselect.Node) bool { return mayBeSameMachine(node, other) })
	})
}

// listAllNodes returns the nodes that a fleet file lists or, without any, names in its overlays. It returns nil if it
// selects them by a pattern or by labels instead.
func listAllNodes(fleet nodeselect.Fleet) (nodes []nodeselect.Node) {
	if len(fleet.Nodes) > 0 {
		return fleet.Nodes
	}
	for _, overlay := range fleet.Overlays {
		if len(overlay.NodeNames) == 0 || strings.ContainsAny(strings.Join(overlay.NodeNames, ""), `*?[\`) {
			return nil
		}
		for _, name := range overlay.NodeNames {
			nodes = append(nodes, nodeselect.Node{Name: name})
		}
	}
	return nodes
}

// mayBeSameMachine tells nodes apart by their names and, because clusters often share those, by the addresses in their variables.
func mayBeSameMachine(a, b nodeselect.Node) bool {
	first, second := listAddresses(a), listAddresses(b)
	sharesAddress := slices.ContainsFunc(first, func(address netip.Addr) bool { return slices.Contains(second, address) })
	return a.Name == b.Name && (len(first) == 0 || len(second) == 0 || sharesAddress)
}

func listAddresses(node nodeselect.Node) (addresses []netip.Addr) {
	for _, value := range node.Vars {
		if address, err := netip.ParseAddr(value); err == nil {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// countCommonSuffix returns the number of names with which both paths end.
func countCommonSuffix(a, b string) (count int) {
	for ; a != "." && b != "." && path.Base(a) == path.Base(b); count++ {
		a, b = path.Dir(a), path.Dir(b)
	}
	return count
}

// measureSimilarity returns the share of the smaller cluster's bytes that the other one has too.
func measureSimilarity(ctx context.Context, a, b Revision) (float64, error) {
	first, firstSize, err := a.countLines(ctx)
	if err != nil {
		return 0, err
	}
	second, secondSize, err := b.countLines(ctx)
	common := 0
	for line, count := range first {
		common += len(line) * min(count, second[line])
	}
	return float64(common) / float64(max(min(firstSize, secondSize), 1)), err
}

// countLines returns how often each line occurs in the files that a cluster reads in its own directory, and their size.
func (r Revision) countLines(ctx context.Context) (counts map[string]int, size int, err error) {
	names, _ := clusterdir.ListInputs(ctx, r.repository, r.dir) //nolint:errcheck // Rendering reports an invalid cluster.
	if ctx.Err() != nil {
		return nil, 0, context.Cause(ctx)
	}
	counts = map[string]int{}
	for _, name := range names {
		if r.dir != clusterdir.Root && !strings.HasPrefix(name, r.dir+"/") {
			continue
		}
		data, _ := fs.ReadFile(r.repository, name) //nolint:errcheck // Rendering reports the files that are needed and unreadable.
		size += len(data)
		for line := range bytes.Lines(data) {
			for piece := range slices.Chunk(line, maxLineBytes) {
				counts[string(piece)]++
			}
		}
	}
	return counts, size, nil
}
