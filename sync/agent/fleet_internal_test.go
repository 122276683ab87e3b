package agent

import (
	"slices"
	"testing"

	"github.com/perch-gitops/perch/sync/state"
)

func TestDesiredCommits_KeepsOnlyThoseOfTheCurrentDigest(t *testing.T) {
	var desired desiredCommits
	for _, revision := range [][2]string{{"c1", "old"}, {"c2", "new"}, {"c3", "new"}, {"c3", "new"}} {
		desired.add(state.Origin{Commit: revision[0], Digest: revision[1]})
	}
	if want := []string{"c2", "c3"}; !slices.Equal(desired.commits, want) {
		t.Errorf("commits = %q, want %q", desired.commits, want)
	}
}
