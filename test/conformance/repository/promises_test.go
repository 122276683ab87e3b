package repository

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// releaseOnly are the build tags of tests that .ci/run runs in part, or not at all.
var releaseOnly = regexp.MustCompile(`(?m)^//go:build (scale|bench|experiment|e2efleet|e2ekubeadm)$`)

// Every promise of docs/guarantees.md names tests that there are, and one at least that each change has to pass.
func TestEachPromiseIsHeldByATestThatEachChangePasses(t *testing.T) {
	each, release := testCode(t)
	page, err := os.ReadFile("../../../docs/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	run, err := os.ReadFile("../../../.ci/run")
	if err != nil {
		t.Fatal(err)
	}
	rows := 0
	for line := range strings.Lines(string(page)) {
		columns := strings.Split(line, "|")
		if len(columns) != 4 || strings.Contains(columns[2], "held by") || strings.HasPrefix(columns[1], "--") {
			continue
		}
		rows++
		passed := false
		for _, name := range quoted.FindAllStringSubmatch(columns[2], -1) {
			switch name := name[1]; {
			case strings.HasPrefix(name, "make "):
			case strings.ContainsAny(name, "/.") || strings.ToLower(name) == name:
				passed = passed || isThere(t, name)
			case declares(each, name):
				passed = passed || !strings.Contains(string(run), "'"+name+"'") // it leaves that one out
			case !declares(release, name):
				t.Errorf("%s: there is no test %s", columns[1], name)
			}
		}
		if !passed {
			t.Errorf("%s: no test of it runs before each change", columns[1])
		}
	}
	if rows < 30 {
		t.Errorf("%d promises were found on the page", rows)
	}
}

var quoted = regexp.MustCompile("`([^`]+)`")

// declares reports whether a test or a part of one has that name.
func declares(code, name string) bool {
	return strings.Contains(code, "\nfunc "+name+"(") || strings.Contains(code, `("`+name+`", `)
}

// isThere reports whether a name is that of a package of the product or of a script, whose tests run before each change.
func isThere(t *testing.T, name string) bool {
	t.Helper()
	path := name
	if script, ok := strings.CutPrefix(name, "scripts/"); ok {
		path = "test/integration/scripts/testdata/" + script
	}
	if _, err := os.Stat(filepath.Join("../../..", path)); err != nil {
		t.Error(err)
		return false
	}
	return !strings.HasPrefix(name, "test/")
}

// testCode is all code of tests: of those that run before each change, and of those that only a release has to pass.
func testCode(t *testing.T) (each, release string) {
	t.Helper()
	var first, second strings.Builder
	err := filepath.WalkDir("../../..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		code, err := os.ReadFile(path)
		if releaseOnly.Match(code) {
			second.Write(code)
		} else {
			first.Write(code)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return first.String(), second.String()
}
