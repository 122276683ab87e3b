package control

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestDescribeAttemptedRollback_ClaimsOnlyASuccess(t *testing.T) {
	const remark = "; commit c has the same Pods"
	target := state.Origin{Digest: "d", Commit: "b"}
	pending := fmt.Sprintf(pendingRollbackFormat, "d", "b") + remark
	for hasSucceeded, want := range map[bool]string{true: "the node has rolled back to", false: "the node was asked to roll back to"} {
		if got := DescribeAttemptedRollback(pending, target, hasSucceeded); !strings.HasPrefix(got, want) || !strings.HasSuffix(got, remark) {
			t.Errorf("with hasSucceeded = %t, the message is %q", hasSucceeded, got)
		}
	}
}
