package repository

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/suites"
)

var (
	// suiteTag matches the build tags of the tests that run in shards instead of in `make test`.
	suiteTag     = regexp.MustCompile(`(?m)^//go:build (e2e\w*|packages?|bench|crash|soak|scale|vm)$`)
	topLevelTest = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
)

// Every promise of docs/development/guarantees.md names tests that there are, and one at least that each change has to pass.
func TestEachPromiseIsHeldByATestThatEachChangePasses(t *testing.T) {
	each, release := testCode(t)
	page := manual.Read(t, "docs/development/guarantees.md")
	rows := 0
	for line := range strings.Lines(page) {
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
				passed = true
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

// testCode returns the code of the tests that run for each change, and the code of all tests. The former omits the
// declarations of the top-level tests that are not in the quick set, and the files that contain only such tests.
func testCode(t *testing.T) (each, release string) {
	t.Helper()
	var quick, all strings.Builder
	root := os.DirFS("../../..")
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		code, err := fs.ReadFile(root, path)
		all.Write(code)
		quick.WriteString(quickCode(filepath.Dir(path), string(code)))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return quick.String(), all.String()
}

func quickCode(dir, code string) string {
	tag := suiteTag.FindStringSubmatch(code)
	if tag == nil {
		return code
	}
	tests := topLevelTest.FindAllStringSubmatch(code, -1)
	omitted := 0
	for _, test := range tests {
		if !suites.IsQuick(dir, tag[1], test[1]) {
			code = strings.Replace(code, test[0], "", 1)
			omitted++
		}
	}
	if omitted > 0 && omitted == len(tests) {
		return ""
	}
	return code
}
