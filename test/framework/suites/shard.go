// Package suites defines the test suites that `make test` does not run, divides them into shards, and runs the shards.
//
// Shards are independent of each other. Each has a full size, which should take at most 20 minutes on two cores. The
// smoke size runs the same tests with fewer seeds and repetitions. Some shards also have a quick size, which every change
// has to pass. The shards are listed in the table*.go files.
package suites

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Size selects how much of a shard runs.
type Size string

// The sizes of a shard.
const (
	Full  Size = "full"
	Quick Size = "quick"
	Smoke Size = "smoke"
)

// kind determines the command of a shard and how its output reports a test.
type kind int

const (
	goTest kind = iota
	benchmark
	fuzzer
	script
)

// Shard is an independent part of a test suite.
type Shard struct {
	Name string

	kind     kind
	setup    []string // These shell commands run first, in the repository root.
	module   string   // This is the directory of the Go module, relative to the repository root.
	packages []string // These are relative to the module.
	tag      string

	// tests holds exact names as `go test -v` prints them, such as "TestA" or "TestA/subtest". If it is empty, the shard
	// has all tests of its packages. A subtest belongs to the shard with the longest name that includes it, so a shard
	// that lists "TestA" runs every subtest that no other shard lists.
	tests []string

	full variant
	// smoke is omitted if the shard has nothing to reduce. Its smoke size is then the full size, and is recorded as that.
	smoke counts
	quick *quickSize
}

// counts holds the values of integer test flags, by their names. A smoke size can change nothing else, so it omits no test.
type counts map[string]int

// fuzzInputs is the only count of a fuzzer. It replaces the fuzz time.
const fuzzInputs = "inputs"

// quickSize is like a variant, but may select tests.
type quickSize struct {
	tests     []string // If set, these replace the shard's tests.
	args      string
	nodes     int
	exclusive bool
}

// variant describes how a shard runs.
type variant struct {
	args string // These are the test flags, the fuzz time, or the whole command of a script.

	// nodes is the number of real nodes or servers that run at once. A variant without nodes is CPU-bound, and runs at a
	// low priority beside the others.
	nodes int

	// exclusive is set for measurements, which run while the machine is otherwise idle.
	exclusive bool
}

// job is a shard at one size, ready to run.
type job struct {
	Shard
	variant variant
	size    Size
	run     []string
	skip    []string
}

// nodeLimit returns the number of real nodes that may run at once while a job starts, including its own.
func (j job) nodeLimit() int {
	if j.size == Quick {
		return maxQuickNodes
	}
	return maxNodes
}

// newJob returns the job for a shard of the table. The shard must have the given size.
func newJob(table []Shard, shard Shard, size Size) job {
	j := job{Shard: shard, size: size, variant: shard.full}
	j.run = shard.tests
	j.skip = subtestsOfOtherShards(table, shard)
	switch {
	case size == Quick:
		j.variant = variant{args: shard.quick.args, nodes: shard.quick.nodes, exclusive: shard.quick.exclusive}
		if len(shard.quick.tests) > 0 {
			j.run = shard.quick.tests
			j.skip = nil
		}
	case size == Smoke && len(shard.smoke) == 0:
		j.size = Full
	case size == Smoke:
		j.variant.args = shard.smokeArgs()
	}
	return j
}

// smokeArgs returns the arguments of the full size with the counts of the smoke size.
func (s Shard) smokeArgs() string {
	if s.kind == fuzzer {
		return fmt.Sprintf("%dx", s.smoke[fuzzInputs])
	}
	words := strings.Fields(s.full.args)
	for _, name := range slices.Sorted(maps.Keys(s.smoke)) {
		prefix := "-" + name + "="
		words = slices.DeleteFunc(words, func(word string) bool { return strings.HasPrefix(word, prefix) })
		words = append(words, prefix+strconv.Itoa(s.smoke[name]))
	}
	return strings.Join(words, " ")
}

// subtestsOfOtherShards returns the subtests of a shard's tests that belong to other shards.
func subtestsOfOtherShards(table []Shard, shard Shard) []string {
	var names []string
	for _, other := range table {
		if other.Name == shard.Name || other.tag != shard.tag || !slices.Equal(other.packages, shard.packages) {
			continue
		}
		for _, name := range other.tests {
			if slices.ContainsFunc(shard.tests, func(own string) bool { return strings.HasPrefix(name, own+"/") }) {
				names = append(names, name)
			}
		}
	}
	// The -skip flag uses the first alternative that matches in part, so a parent has to precede its subtests.
	slices.Sort(names)
	return names
}

// command returns the job's shell script, with extra arguments appended to its last line.
func (j job) command(extraArgs string) string {
	var line string
	switch j.kind {
	case script:
		line = j.variant.args
	case fuzzer:
		line = fmt.Sprintf("test/fuzz.sh %s %s", j.variant.args, quote(pattern(j.run)))
	default:
		line = j.goTestCommand()
	}
	return strings.Join(append(slices.Clone(j.setup), strings.TrimSpace(line+" "+extraArgs)), "\n")
}

func (j job) goTestCommand() string {
	// The timeout only ends tests that hang. A slow machine must not fail a shard.
	words := []string{"go test -C", j.module, "-count=1 -v -timeout=90m"}
	if j.tag != "" {
		words = append(words, "-tags="+j.tag)
	}
	if j.variant.nodes > 0 {
		words = append(words, fmt.Sprintf("-parallel=%d", j.variant.nodes))
	}
	if j.kind == benchmark {
		words = append(words, "-run='^$' -benchtime=1x -bench="+quote(pattern(j.run)))
	} else if len(j.run) > 0 {
		words = append(words, "-run="+quote(pattern(j.run)))
	}
	if len(j.skip) > 0 {
		words = append(words, "-skip="+quote(pattern(j.skip)))
	}
	for _, dir := range j.packages {
		words = append(words, "./"+dir)
	}
	return strings.Join(append(words, j.variant.args), " ")
}

// pattern returns a pattern for -run, -bench or -skip that matches exactly the given tests.
func pattern(names []string) string {
	var alternatives []string
	for _, name := range names {
		alternatives = append(alternatives, "^"+strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^")+"$")
	}
	return strings.Join(alternatives, "|")
}

var skippedTest = regexp.MustCompile(`(?m)^\s*--- SKIP: (\S+)`)

// checkOutput returns an error unless the output shows that every selected test ran and passed. The exit code of
// `go test` is zero when a pattern matches nothing or a test is skipped.
func (j job) checkOutput(output []byte) error {
	var format string
	switch j.kind {
	case script:
		return nil
	case goTest:
		format = `(?m)--- PASS: %s \(`
	case benchmark:
		format = `(?m)^%s(/\S+)?(-\d+)?\s+\d+\s`
	case fuzzer:
		format = `(?m)^ok +%s `
	}
	if len(j.run) == 0 && !regexp.MustCompile(fmt.Sprintf(format, `\S+`)).Match(output) {
		return fmt.Errorf("no test ran in %s", strings.Join(j.packages, ", "))
	}
	var missing []string
	for _, name := range j.run {
		if !regexp.MustCompile(fmt.Sprintf(format, regexp.QuoteMeta(name))).Match(output) {
			missing = append(missing, name)
		}
	}
	for _, skipped := range skippedTest.FindAllSubmatch(output, -1) {
		if name := string(skipped[1]); !slices.Contains(missing, name) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("selected tests did not run: %s", strings.Join(missing, ", "))
	}
	return nil
}

// quote returns a text as one word for a shell.
func quote(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
