package scaffold

import (
	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/nodeselect"
)

// pair holds the indexes of corresponding items in two lists. An item without a counterpart is paired with -1.
type pair struct{ left, right int }

// align pairs the items of two lists, in order, such that the sum of their scores is highest. Items with a score of zero
// are never paired. Between two pairs, the unpaired items on the left come first.
func align(leftCount, rightCount int, score func(left, right int) int) []pair {
	best := make([][]int, leftCount+1)
	for i := range best {
		best[i] = make([]int, rightCount+1)
	}
	for i := leftCount - 1; i >= 0; i-- {
		for j := rightCount - 1; j >= 0; j-- {
			best[i][j] = max(best[i+1][j], best[i][j+1], best[i+1][j+1]+score(i, j))
		}
	}
	var pairs []pair
	for i, j := 0, 0; i < leftCount || j < rightCount; {
		hasBoth := i < leftCount && j < rightCount
		switch {
		case hasBoth && score(i, j) > 0 && best[i][j] == best[i+1][j+1]+score(i, j):
			pairs = append(pairs, pair{i, j})
			i++
			j++
		case i < leftCount && (j == rightCount || best[i][j] == best[i+1][j]):
			pairs = append(pairs, pair{i, -1})
			i++
		default:
			pairs = append(pairs, pair{-1, j})
			j++
		}
	}
	return pairs
}

// tracedItem is an item of a list of strings after all patches, and before variables are substituted.
type tracedItem struct {
	source    *kyaml.Node // source is nil if the item does not come from the Pod's own file.
	text      string      // text is the item after substitution.
	isDropped bool        // The item is a variable with an empty value.
}

// traceList finds the source of each item of a rendered list, and adds the items that substitution has dropped.
func traceList(source *kyaml.Node, vars nodeselect.Vars, rendered []string) []tracedItem {
	items := make([]tracedItem, len(source.Content))
	isDefined := make([]bool, len(source.Content))
	for i, node := range source.Content {
		t := parseTemplate(node.Value)
		items[i].source = node
		items[i].text, isDefined[i] = t.expand(vars)
		items[i].isDropped = isDefined[i] && t.soleKey() != "" && items[i].text == ""
	}
	pairs := align(len(items), len(rendered), func(i, j int) int {
		if isDefined[i] && !items[i].isDropped && items[i].text == rendered[j] {
			return 1
		}
		return 0
	})
	var traced []tracedItem
	for _, p := range pairs {
		if p.left < 0 {
			traced = append(traced, tracedItem{text: rendered[p.right]})
		} else if p.right >= 0 || items[p.left].isDropped {
			traced = append(traced, items[p.left])
		}
	}
	return traced
}
