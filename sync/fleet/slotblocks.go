package fleet

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// mostBlocked bounds the blocks that a slot records.
const mostBlocked = 5

// addBlock records the node's blocked commit in its slot, and reports whether the slot has changed. The Node has the same block, but is deleted if the
// machine does not come back. A block that a newer commit has replaced was recorded earlier.
func (c *client) addBlock(l *coordinationv1.Lease, block *rule.Block) bool {
	if block == nil || block.Replaced {
		return false
	}
	before, said := without(allBlocked(l), block.Commit), l.Annotations[AnnotationBlocked]
	if limit := c.Limits.SlotBlocks; limit > 0 {
		before = before[:min(len(before), limit-1)]
	}
	writeBlocked(l, slices.Insert(before, 0, rule.BlockedBy{Node: c.Node, Block: brief(*block)}))
	if l.Annotations[AnnotationBlocked] == said {
		return false
	}
	delete(l.Labels, LabelTakeover)
	return true
}

// allBlocked returns the blocks in a slot, the newest first.
func allBlocked(l *coordinationv1.Lease) []rule.BlockedBy {
	var newest rule.BlockedBy
	if json.Unmarshal([]byte(l.Annotations[AnnotationBlocked]), &newest) != nil {
		return nil
	}
	all := append([]rule.BlockedBy{newest}, newest.Before...)
	all[0].Before = nil
	return all
}

// writeBlocked nests the older blocks in the newest, since agents of the first release read only that one.
func writeBlocked(l *coordinationv1.Lease, all []rule.BlockedBy) {
	if len(all) == 0 {
		annotate(l, AnnotationBlocked, "")
		return
	}
	newest := all[0]
	for _, block := range all[1:min(len(all), mostBlocked)] {
		block.Reason = sanitize.Message(block.Reason, mostWhy)
		newest.Before = append(newest.Before, block)
	}
	annotate(l, AnnotationBlocked, text(newest))
}

func without(blocks []rule.BlockedBy, commit string) []rule.BlockedBy {
	return slices.DeleteFunc(blocks, func(v rule.BlockedBy) bool { return v.Commit == commit })
}

// departed returns the nodes whose block of a relevant commit is only in a slot. Their Nodes were deleted, and any new Node of that name has neither
// blocked nor run the commit. No node will retry it there, so a back-off counts as a block.
func (c *client) departed(ctx context.Context, slots []rule.Slot, matters func(commit string) bool) ([]rule.Node, error) {
	var gone []rule.Node
	for _, slot := range slots {
		for _, block := range slot.Blocked {
			if !matters(block.Commit) {
				continue
			}
			node, err := c.metadata(ctx, block.Node)
			if err != nil {
				return nil, err
			}
			if !hasRecordOf(node, block.Commit) {
				block.Until = time.Time{}
				gone = append(gone, rule.Node{Name: block.Node, Blocked: &block.Block})
			}
		}
	}
	return gone, nil
}

// hasRecordOf reports whether a Node records that it runs, blocks or has rolled back a commit.
func hasRecordOf(node metav1.ObjectMeta, commit string) bool {
	return node.Labels[LabelBlocked] == commit || node.Labels[LabelCommit] == commit ||
		slices.ContainsFunc(rolledBackOn(node), func(r rule.RolledBack) bool { return r.Commit == commit })
}
