package commitstatus

import (
	"slices"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

func TestHistory_SkipsUnrelatedCommits(t *testing.T) {
	r := gittest.New(t)
	previous := r.Commit("cluster/perch.yaml", "1")
	r.Commit("apps/web.yaml", "1")
	skipped := r.Commit("cluster/perch.yaml", "2")
	r.Commit("apps/web.yaml", "2")
	newest := r.Commit("cluster/perch.yaml", "3")
	if got := openHistory(r.Dir, "cluster").listSkipped(t.Context(), previous, newest); !slices.Equal(got, []string{skipped}) {
		t.Errorf("the commits that get a status are %v, want only %s", got, skipped)
	}
}
