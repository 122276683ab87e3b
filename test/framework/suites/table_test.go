package suites

import (
	"go/build"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const repositoryRoot = "../../.."

// sourceTest is a top-level test, benchmark or fuzz target in the repository.
type sourceTest struct {
	dir, file, name string
}

// isBuiltWith reports whether the test's file is compiled with a build tag, which may be empty.
func (s sourceTest) isBuiltWith(t *testing.T, tag string) bool {
	t.Helper()
	context := build.Default
	context.BuildTags = strings.Split(tag, ",")
	matches, err := context.MatchFile(filepath.Join(repositoryRoot, s.dir), s.file)
	if err != nil {
		t.Fatal(err)
	}
	return matches
}

// isAvailableTo reports whether a shard's command can run the test.
func (s sourceTest) isAvailableTo(t *testing.T, shard Shard) bool {
	t.Helper()
	switch {
	case strings.HasPrefix(s.name, "Fuzz"):
		return shard.kind == fuzzer
	case strings.HasPrefix(s.name, "Benchmark") != (shard.kind == benchmark):
		return false
	}
	return slices.Contains(shard.dirs(), s.dir) && s.isBuiltWith(t, shard.tag)
}

// readSources returns all tests of the repository, and the test code of each directory.
func readSources(t *testing.T) ([]sourceTest, map[string]string) {
	t.Helper()
	declaration := regexp.MustCompile(`(?m)^func ((?:Test|Benchmark|Fuzz)\w*)\(\w+ \*testing\.[TBF]\)`)
	var tests []sourceTest
	code := map[string]string{}
	root := os.DirFS(repositoryRoot)
	err := fs.WalkDir(root, ".", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(root, file)
		code[path.Dir(file)] += string(text)
		for _, match := range declaration.FindAllSubmatch(text, -1) {
			tests = append(tests, sourceTest{dir: path.Dir(file), file: path.Base(file), name: string(match[1])})
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return tests, code
}

func listAllShards() []Shard { return slices.Concat(Table(), Comparisons()) }

// A shard that lists a top-level test runs all subtests that no other shard lists. Requiring such a shard for every test
// therefore covers all subtests too, including those with computed names.
func TestTable_CoversEveryTest(t *testing.T) {
	tests, _ := readSources(t)
	checked := 0
	for _, test := range tests {
		if !strings.HasPrefix(test.name, "Fuzz") && test.isBuiltWith(t, "") {
			continue // `make test` runs it, or one of the shards unit-*.
		}
		checked++
		isCovered := slices.ContainsFunc(listAllShards(), func(shard Shard) bool {
			isListed := len(shard.tests) == 0 || slices.Contains(shard.tests, test.name)
			return isListed && test.isAvailableTo(t, shard)
		})
		if !isCovered {
			t.Errorf("%s in %s belongs to no shard: add it to a table in test/framework/suites", test.name, test.dir)
		}
	}
	if checked < 100 {
		t.Errorf("found only %d tests that need a shard", checked)
	}
}

// The runner also fails when a name matches nothing. This test detects a renamed test without running its shard.
func TestTable_NamesExistingTests(t *testing.T) {
	tests, code := readSources(t)
	for _, shard := range listAllShards() {
		names := slices.Clone(shard.tests)
		if shard.quick != nil {
			names = append(names, shard.quick.tests...)
		}
		for _, name := range names {
			elements := strings.Split(name, "/")
			index := slices.IndexFunc(tests, func(test sourceTest) bool { return test.name == elements[0] && test.isAvailableTo(t, shard) })
			if index < 0 {
				t.Errorf("shard %s: test %s does not exist", shard.Name, elements[0])
				continue
			}
			literals := strings.ReplaceAll(code[tests[index].dir], " ", "_")
			for _, subtest := range elements[1:] {
				if !strings.Contains(literals, `"`+subtest+`"`) {
					t.Errorf("shard %s: subtest %s of %s does not exist", shard.Name, subtest, name)
				}
			}
		}
		for _, dir := range shard.dirs() {
			if code[dir] == "" {
				t.Errorf("shard %s: %s has no tests", shard.Name, dir)
			}
		}
	}
}

// A count that named another kind of flag, such as -short, could omit tests.
func TestTable_SmokeSizesSetOnlyIntegerFlags(t *testing.T) {
	_, code := readSources(t)
	for _, shard := range listAllShards() {
		for name, count := range shard.smoke {
			declaration := regexp.MustCompile(`flag\.(Int|Uint64)\("` + regexp.QuoteMeta(name) + `"`)
			isDeclared := slices.ContainsFunc(shard.dirs(), func(dir string) bool { return declaration.MatchString(code[dir]) })
			if shard.kind == fuzzer {
				isDeclared = name == fuzzInputs
			}
			if !isDeclared || shard.kind == script || count < 1 {
				t.Errorf("shard %s: -%s=%d is no positive count of its tests", shard.Name, name, count)
			}
		}
	}
}

// No shard passes -short, so a test that asks for it has a part that never runs, or invites a shard to omit one.
func TestTable_TaggedTestsIgnoreTheShortFlag(t *testing.T) {
	tests, code := readSources(t)
	for _, test := range tests {
		if !test.isBuiltWith(t, "") && strings.Contains(code[test.dir], "testing.Short()") {
			t.Fatalf("%s uses testing.Short: give it a flag for a count, and set that in the shard's smoke size", test.dir)
		}
	}
}

func TestTable_ShardsCanStart(t *testing.T) {
	for _, size := range []Size{Full, Quick, Smoke} {
		jobs, err := Selection{Size: size}.jobs(listAllShards())
		if err != nil {
			t.Fatal(err)
		}
		seen := map[string]bool{}
		for _, j := range jobs {
			if seen[j.Name] {
				t.Errorf("two shards are named %s", j.Name)
			}
			seen[j.Name] = true
			if !canStart(j, nil) {
				t.Errorf("%s needs more than %d nodes", j.id(), j.nodeLimit())
			}
		}
	}
}

func TestTable_CommandsAreValidShell(t *testing.T) {
	table := listAllShards()
	for _, size := range []Size{Full, Quick, Smoke} {
		jobs, err := Selection{Size: size}.jobs(table)
		if err != nil {
			t.Fatal(err)
		}
		for _, j := range jobs {
			bash := exec.CommandContext(t.Context(), "bash", "-n")
			bash.Stdin = strings.NewReader(j.command(""))
			if output, err := bash.CombinedOutput(); err != nil {
				t.Errorf("%s: %v: %s", j.id(), err, output)
			}
		}
	}
}

// A commit must not fail for a reason that an amended commit with the same tree would hide.
func TestTable_QuickSetIsRepeatable(t *testing.T) {
	jobs, err := Selection{Size: Quick}.jobs(Table())
	if err != nil {
		t.Fatal(err)
	}
	varies := regexp.MustCompile(`\b(date|git|RANDOM)\b`)
	for _, j := range jobs {
		if varies.MatchString(j.variant.args) {
			t.Errorf("the arguments of %s depend on more than the tree: %s", j.id(), j.variant.args)
		}
	}
	if !slices.ContainsFunc(jobs, func(j job) bool { return j.tag == "e2efleet" }) {
		t.Error("no quick shard runs on three real nodes")
	}
}
