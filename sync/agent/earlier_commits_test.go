package agent_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestAgent_RecordsTheCommitsThatArriveTogether(t *testing.T) {
	s := newSite(t)
	syncAndExpect := func(isTruncated bool, want ...string) {
		t.Helper()
		s.sync(lifecycle.Confirmed)
		records := s.Store.State().Records
		earlier := records[len(records)-1].Earlier
		got := lists.Map(earlier.Commits, func(c state.CommitSummary) string { return c.Subject })
		if !slices.Equal(got, want) || earlier.IsTruncated != isTruncated {
			t.Errorf("got %+v, want %q, truncated: %t", earlier, want, isTruncated)
		}
	}
	s.commitImage("app:1", "")
	syncAndExpect(false)
	s.commitImage("app:2", "")
	syncAndExpect(false)

	s.commitImage("app:3", "")
	s.commitImage("app:4", "")
	syncAndExpect(false, "app:3")

	for i := range 7 {
		s.commitImage("app:1"+strconv.Itoa(i), "")
	}
	syncAndExpect(true, "app:15", "app:14", "app:13", "app:12", "app:11")
}
