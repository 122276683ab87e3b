package rule

import (
	"strings"
	"testing"
)

func TestDecide_PointsOnlyToAnOverrideThatTheNodePrints(t *testing.T) {
	for name, tt := range map[string]struct {
		block        Block
		wantOverride bool
	}{
		"the rehearsal has failed":          {block: Block{Commit: wanted, Rehearsed: true}, wantOverride: true},
		"the node has rolled back":          {block: Block{Commit: wanted}},
		"the node has taken a commit since": {block: Block{Commit: wanted, Rehearsed: true, Replaced: true}},
	} {
		t.Run(name, func(t *testing.T) {
			blocked := []Node{{Name: "b", Blocked: &tt.block}}
			fleet := in(Group{Members: []Node{waiting("a")}}, func(f *Fleet) { f.Blocked = blocked })
			err := Decide(newRequestOf("a"), fleet).Err
			if err == nil || !strings.Contains(err.Error(), "will not be rolled out further") {
				t.Fatalf("the result is %v, want a refusal", err)
			}
			if got := strings.Contains(err.Error(), "`perch status b` prints the override"); got != tt.wantOverride {
				t.Errorf("the refusal is %q, want a pointer to the override: %t", err, tt.wantOverride)
			}
		})
	}
}
