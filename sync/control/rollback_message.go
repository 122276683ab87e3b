package control

import (
	"fmt"
	"strings"

	"github.com/perch-gitops/perch/sync/state"
)

// These formats take the digest and the commit of a rollback's target.
const (
	pendingRollbackFormat    = "the node will roll back to revision %s of commit %s and be held there until you run `perch release`"
	finishedRollbackFormat   = "the node has rolled back to revision %s of commit %s; it will stay and be held there until you run `perch release`"
	unfinishedRollbackFormat = "the node was asked to roll back to revision %s of commit %s and be held there until you run `perch release`"
)

// DescribeAttemptedRollback rewords the message of Node.Rollback for a caller that has waited for the outcome.
func DescribeAttemptedRollback(message string, target state.Origin, hasSucceeded bool) string {
	remarks, isPending := strings.CutPrefix(message, fmt.Sprintf(pendingRollbackFormat, target.Short(), target.ShortCommit()))
	switch {
	case !isPending: // The node already ran the target.
		return message
	case hasSucceeded:
		return fmt.Sprintf(finishedRollbackFormat, target.Short(), target.ShortCommit()) + remarks
	default:
		return fmt.Sprintf(unfinishedRollbackFormat, target.Short(), target.ShortCommit()) + remarks
	}
}
