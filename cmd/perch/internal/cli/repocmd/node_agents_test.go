package repocmd

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestNode_KeepsAgentSettingsWithTheirNodes(t *testing.T) {
	const add = "add cp-4 --ip 192.0.2.14"
	entry := func(names string) string { return "- {nodeNames: [" + names + "], metrics: {listen: ':9435'}}\n" }
	const anchored = "- &all {nodeSelector: {}, notifications: [{urlFile: missing.txt}]}\n- {<<: *all, metrics: {}}\n"
	for name, c := range map[string]struct{ arguments, before, after string }{
		"a new node gets the settings of its role":  {add, entry("cp-1, cp-2, cp-3"), entry("cp-1, cp-2, cp-3, cp-4")},
		"a replacement inherits them":               {add + " --replaces cp-3", entry("cp-3"), entry("cp-4")},
		"an entry goes with its last node":          {"remove cp-3", entry("cp-3") + entry("cp-1, cp-3"), entry("cp-1")},
		"settings without names may have anchors":   {add, anchored, anchored},
		"an invalid section is left to validate it": {add, "  nodeNames: [cp-1]\n", "  nodeNames: [cp-1]\n"},
	} {
		t.Run(name, func(t *testing.T) {
			repo := newNodeRepository(t, "1.37")
			repo.Edit("perch.yaml", "\nnodes:", "\nagents:\n"+c.before+"nodes:")
			if output, err := runNodeCommand(t, repo.Dir, c.arguments); err != nil {
				t.Fatalf("%v:\n%s", err, output)
			}
			if got := readJoinFile(t, filepath.Join(repo.Dir, "perch.yaml")); !strings.Contains(got, "\nagents:\n"+c.after+"nodes:") {
				t.Errorf("want the settings\n%s\ngot:\n%s", c.after, got)
			}
		})
	}
}
