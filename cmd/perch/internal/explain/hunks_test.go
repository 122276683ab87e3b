package explain

import (
	"fmt"
	"strings"
	"testing"
)

func TestMergeDiffs_PrintsSharedHunksOnce(t *testing.T) {
	const gap = "1\n2\n3\n4\n5\n6\n7\n8\n"
	diff := func(name, before, after string) string { return DiffFile(name, []byte(before), []byte(after)) }
	for name, c := range map[string]struct {
		diffs []string
		want  map[string]int
	}{
		"a shared change appears once, and each node's own change appears with its node": {
			[]string{diff("f", "old\n"+gap, "new\n"+gap+"a\n"), diff("f", "old\n"+gap, "new\n"+gap+"b\n")},
			map[string]int{"--- a/f": 1, "+new": 1, "+a": 1, "+b": 1, "@@ [0]\n": 1, "@@ [1]\n": 1, "@@\n": 1},
		},
		"the context may hold a value of the node": {
			[]string{diff("f", "ip-a\nold\n", "ip-a\nnew\n"), diff("f", "ip-b\nold\n", "ip-b\nnew\n")},
			map[string]int{"+new": 1, "[": 0},
		},
		"the same lines may be at another position": {
			[]string{diff("f", gap+"old\n", gap+"new\n"), diff("f", "extra\n"+gap+"old\n", "extra\n"+gap+"new\n")},
			map[string]int{"+new": 1, "[": 0},
		},
		"the same change in another place is not shared": {
			[]string{diff("f", "a\nb\n", "new\na\nb\n"), diff("f", "a\nb\n", "a\nnew\nb\n")},
			map[string]int{"+new": 2},
		},
		"a change that one diff repeats stays repeated": {
			[]string{diff("f", gap+"old\n"+gap+"old\n"+gap, gap+"new\n"+gap+"new\n"+gap), diff("g", "a\n", "b\n")},
			map[string]int{"+new": 2, "--- a/g": 1},
		},
		"changed lines that resemble a header stay in their hunk": {
			[]string{diff("f", "-- a/x\n", "++ b/x\n") + diff("g", "a\n", "b\n"), diff("g", "a\n", "b\n")},
			map[string]int{"@@ [0]\n--- a/x\n+++ b/x\n--- a/g\n": 1, "+b\n": 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			merged := MergeDiffs(c.diffs, func(indexes []int) string { return fmt.Sprint(indexes) })
			for text, want := range c.want {
				if got := strings.Count(merged, text); got != want {
					t.Errorf("%q appears %d times, want %d:\n%s", text, got, want, merged)
				}
			}
		})
	}
}
