package repository

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// ignoredNegation matches a negated command that another one follows in the same line or string. set -e ignores its status
// (bash(1), "set"), so it checks nothing.
var ignoredNegation = regexp.MustCompile("(?:^\\s*|[\"`]|; *|\\\\n)! (?:[^;|&\"`]|\\| )+(?:;|\\\\n) *[^ \"`}]")

func TestIgnoredNegation_MatchesOnlyWhatCannotFail(t *testing.T) {
	for line, want := range map[string]bool{
		`run("! grep -q bad file; perch status")`:   true,
		`run("perch sync\n! ls | grep bad\nperch")`: true,
		`run("perch status; ! grep -q bad file")`:   false,
		`! grep -q bad file || exit 1; perch`:       false,
		`if ! grep -q good file; then`:              false,
		`test ! -e file; perch status`:              false,
	} {
		if got := ignoredNegation.MatchString(line); got != want {
			t.Errorf("%s: got %t, want %t", line, got, want)
		}
	}
}

func TestScripts_HaveNoIgnoredNegation(t *testing.T) {
	const self = "test/conformance/repository/shell_test.go"
	hasScripts := regexp.MustCompile(`^test/.*\.go$|_test\.go$|\.(sh|txtar)$`)
	root := os.DirFS("../../..")
	err := fs.WalkDir(root, ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || file == self || !hasScripts.MatchString(file) {
			return err
		}
		text, err := fs.ReadFile(root, file)
		for i, line := range strings.Split(string(text), "\n") {
			if strings.Contains(line, "! ") && ignoredNegation.MatchString(line) {
				t.Errorf("%s:%d: the negated command cannot fail the script: run it last, or add || exit 1", file, i+1)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
