package manual

import (
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// menus lists, by their first line, the blocks that are no recipes: a reader picks one of their commands.
var menus = map[string][]string{
	"docs/monitoring.md":         {"curl -s --unix-socket"},
	"docs/operations.md":         {"perch status", `perch hold --reason "replacing the disk"`},
	"docs/pull-requests.md":      {"perch validate .  "},
	"docs/rollouts.md":           {"perch fleet status", "perch fleet enroll cp-1"},
	"docs/secrets.md":            {"perch encryption enable"},
	"examples/cluster/README.md": {"kubectl apply -k examples/cluster"},
	"examples/fleet/README.md":   {"perch validate ."},
}

func TestManual_RecipesStopAtTheFirstFailure(t *testing.T) {
	count := 0
	for _, pattern := range []string{"README.md", "docs/*.md", "examples/*.md", "examples/*/*.md", "examples/*/*/*.md"} {
		pages, err := fs.Glob(os.DirFS(testutil.FindRoot()), pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, page := range pages {
			for _, block := range FindBlocks(Read(t, page), "sh") {
				if slices.ContainsFunc(menus[page], func(start string) bool { return strings.HasPrefix(block, start) }) {
					continue
				}
				count++
				if err := CheckChain(block); err != nil {
					t.Errorf("%s: %v; join the commands with &&, or split the block", page, err)
				}
			}
		}
	}
	if count < 100 {
		t.Errorf("found only %d blocks", count)
	}
}

func TestCheckChain_AgreesWithAnInteractiveShell(t *testing.T) {
	for script, wantStop := range map[string]bool{
		"false\necho later":                                                  false,
		"false; echo later":                                                  false,
		"true && false\necho later":                                          false,
		"a=$(false)\necho later":                                             false,
		"false && true || true && echo later":                                false,
		"{ false; true; } && echo later":                                     false,
		"(set -e; false; true) && echo later":                                false,
		"(set -e; false)\necho later":                                        false,
		"(set -e; false && true; echo later)":                                false,
		"for a in false true; do $a; done && echo later":                     false,
		"for a in false true; do $a || break; done && echo later":            false,
		"a=1\nexport a\nfalse &&    # comment\necho later":                   true,
		"{ false || true; } && false && echo later":                          true,
		"true &&\n(\nset -eu\nfalse\necho later\n)":                          true,
		"(for a in false true; do true && $a || exit; done) &&\necho later":  true,
		"for try in 1 2; do false && break; done && echo later":              true,
		"cat <<END &&\ntext\nEND\nfalse && echo later":                       true,
		"false && echo later\necho cleanup    # even after a failure":        true,
		"false\necho cleanup    # even after a failure\necho later # always": false,
	} {
		shell := exec.CommandContext(t.Context(), "bash", "--norc", "-i")
		shell.Env = append(os.Environ(), "HISTFILE=")
		shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // The shell must not take the terminal of the test.
		shell.Stdin = strings.NewReader(script + "\nexit 0\n")
		output, err := shell.Output()
		if err != nil {
			t.Fatal(err)
		}
		hasStopped := !strings.Contains(string(output), "later")
		if err := CheckChain(script); hasStopped != wantStop || (err == nil) != wantStop {
			t.Errorf("%q: bash has stopped: %t, want %t; CheckChain() = %v", script, hasStopped, wantStop, err)
		}
	}
}
