package control_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestRollback_NamesALaterCommitWithTheSamePods(t *testing.T) {
	for lastCommit, wantEnd := range map[string]string{"c1": "`perch release`", "c3": "; the later commit c3 has the same Pods"} {
		n, revisions := site(t)
		store, err := state.Open(n.Dir)
		if err != nil {
			t.Fatal(err)
		}
		first, second := revisions[0].Origin, revisions[1].Origin
		first.Commit = lastCommit
		stored := store.State()
		stored.AddRecord(state.Record{Origin: first, From: second.Digest, Outcome: lifecycle.Confirmed})
		stored.AddRecord(state.Record{Origin: second, From: first.Digest, Outcome: lifecycle.Confirmed})
		if err := errors.Join(store.Save(stored), store.Close()); err != nil {
			t.Fatal(err)
		}
		if result, err := n.Rollback(first.Digest, "", nil); err != nil || !strings.HasSuffix(result.Message, wantEnd) {
			t.Errorf("Rollback() = %q, %v; want it to end with %q", result.Message, err, wantEnd)
		}
	}
}
