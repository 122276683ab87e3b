package fleet

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// maxSlotBlocks limits the number of blocks that a slot records.
const maxSlotBlocks = 5

// addBlock records the node's blocked commit in its slot, and reports whether the slot has changed. The Node carries
// the same block, but it is deleted if the machine does not recover. A block that a newer commit has replaced is
// skipped because it was recorded earlier.
func (c *apiClient) addBlock(l *coordinationv1.Lease, block *rule.Block) bool {
	if block == nil || block.Replaced {
		return false
	}
	others := removeBlocks(readSlotBlocks(l), block.Commit)
	previous := l.Annotations[AnnotationBlocked]
	if limit := c.limits.SlotBlocks; limit > 0 {
		others = others[:min(len(others), limit-1)]
	}
	writeSlotBlocks(l, slices.Insert(others, 0, rule.NodeBlock{Node: c.Node, Block: truncateReason(*block)}))
	if l.Annotations[AnnotationBlocked] == previous {
		return false
	}
	delete(l.Labels, LabelTakeover)
	return true
}

// readSlotBlocks returns the blocks in a slot, newest first.
func readSlotBlocks(l *coordinationv1.Lease) []rule.NodeBlock {
	var newest rule.NodeBlock
	if json.Unmarshal([]byte(l.Annotations[AnnotationBlocked]), &newest) != nil {
		return nil
	}
	blocks := append([]rule.NodeBlock{newest}, newest.Earlier...)
	blocks[0].Earlier = nil
	return blocks
}

// writeSlotBlocks stores blocks in a slot. Older blocks are nested in the newest.
func writeSlotBlocks(l *coordinationv1.Lease, blocks []rule.NodeBlock) {
	if len(blocks) == 0 {
		setAnnotation(l, AnnotationBlocked, "")
		return
	}
	newest := blocks[0]
	for _, block := range blocks[1:min(len(blocks), maxSlotBlocks)] {
		block.Reason = sanitize.Message(block.Reason, maxRollbackReasonBytes)
		newest.Earlier = append(newest.Earlier, block)
	}
	setAnnotation(l, AnnotationBlocked, toJSON(newest))
}

func removeBlocks(blocks []rule.NodeBlock, commit string) []rule.NodeBlock {
	return slices.DeleteFunc(blocks, func(v rule.NodeBlock) bool { return v.Commit == commit })
}

// findDepartedNodes returns the nodes whose block of a relevant commit is recorded only in a slot. Their Nodes were
// deleted, and any new Node with the same name has neither blocked nor run the commit. The commit will never be retried
// there, so a backoff is treated as a permanent block.
func (c *apiClient) findDepartedNodes(ctx context.Context, slots []rule.Slot, isRelevant func(commit string) bool) ([]rule.Node, error) {
	var nodes []rule.Node
	for _, slot := range slots {
		for _, block := range slot.Blocked {
			if !isRelevant(block.Commit) {
				continue
			}
			node, err := c.GetNodeMetadata(ctx, block.Node)
			if err != nil {
				return nil, err
			}
			if !hasRecordOf(node, block.Commit) {
				block.Until = time.Time{}
				block.Reason = strings.Replace(block.Reason, lifecycle.OutputHint, "", 1)
				nodes = append(nodes, rule.Node{Name: block.Node, Blocked: &block.Block})
			}
		}
	}
	return nodes, nil
}

// hasRecordOf reports whether a Node records that it runs, has blocked or has rolled back a commit.
func hasRecordOf(node metav1.ObjectMeta, commit string) bool {
	return node.Labels[LabelBlocked] == commit || node.Labels[LabelCommit] == commit ||
		slices.ContainsFunc(parseRollbacks(node), func(r rule.Rollback) bool { return r.Commit == commit })
}
