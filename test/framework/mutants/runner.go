package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/util/workqueue"

	"github.com/perch-gitops/perch/test/framework/mutants/mutation"
)

const (
	// baselineTimeout limits a test without a mutant.
	baselineTimeout = 10 * time.Minute
	// With a mutant, tests time out after project.minTimeout plus timeoutFactor times their normal duration.
	defaultMinTimeout = 30 * time.Second
	timeoutFactor     = 10
)

var (
	// failedTest matches the name of a test that has failed, or that was running at the timeout.
	failedTest = regexp.MustCompile(`(?m)(?:--- FAIL: |^\t\t)(Test\S+) \(`)
	// startedSubtest matches the name of a subtest on the first level.
	startedSubtest = regexp.MustCompile(`(?m)^=== RUN +(Test\w+/[^/\s]+)$`)
)

// test is a top-level test, or a subtest of one of the dividedTests.
type test struct {
	dir, name string
	duration  time.Duration
	// reached lists the numbers of the mutants that would change a value during the test.
	reached []string
	// kills counts the mutants that the test has noticed, by their scope.
	kills map[string]int
}

// runner runs the tests with and without mutants.
type runner struct {
	// root is the repository, and dir holds the temporary files.
	root, dir    string
	dividedTests []string
	minTimeout   time.Duration
	tests        []*test

	mutex sync.Mutex // It protects out, hints, and the kills of the tests.
	out   io.Writer
	hints hints
}

// prepare compiles the tests of the selected mutants, and runs each of them without a mutant.
func (r *runner) prepare(ctx context.Context, all, selected []*mutant) error {
	overlay, err := writeOverlay(r.dir, all)
	if err != nil {
		return err
	}
	var dirs []string
	for _, m := range selected {
		dirs = append(dirs, m.file.target.listTestedDirs()...)
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		build := exec.CommandContext(ctx, "go", "test", "-C", r.root, "-c", "-vet=off", "-overlay", overlay, "-o", r.binary(dir), "./"+dir)
		if output, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("compile the mutants for %s: %w\n%s", dir, err, output)
		}
		names, err := r.listTests(ctx, dir)
		if err != nil {
			return fmt.Errorf("list the tests of %s: %w", dir, err)
		}
		for _, name := range names {
			r.tests = append(r.tests, &test{dir: dir, name: name, kills: map[string]int{}})
		}
	}
	fmt.Fprintf(r.out, "running %d tests without a mutant\n", len(r.tests))
	return runConcurrently(ctx, r.tests, r.runBaseline)
}

// listTests returns the names of the tests of a package.
func (r *runner) listTests(ctx context.Context, dir string) (names []string, err error) {
	list, err := r.newCommand(ctx, dir, "-test.list=^Test").Output()
	if err != nil {
		return nil, err
	}
	for name := range strings.FieldsSeq(string(list)) {
		if !slices.Contains(r.dividedTests, name) {
			names = append(names, name)
			continue
		}
		// The subtests may fail without their own subtests, but the log still names them.
		output, _ := r.newCommand(ctx, dir, "-test.v", "-test.run=^"+name+"$/./^$").Output()
		subtests := startedSubtest.FindAllSubmatch(output, -1)
		if len(subtests) == 0 {
			return nil, fmt.Errorf("%s has no subtests:\n%s", name, output)
		}
		for _, match := range subtests {
			names = append(names, string(match[1]))
		}
	}
	return names, nil
}

func (r *runner) newCommand(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, r.binary(dir), args...)
	cmd.Dir = filepath.Join(r.root, dir)
	return cmd
}

func (r *runner) binary(dir string) string {
	return filepath.Join(r.dir, strings.ReplaceAll(dir, "/", "-")+".test")
}

func (r *runner) runBaseline(ctx context.Context, t *test) error {
	log := r.binary(t.dir) + "." + url.PathEscape(t.name)
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		return err
	}
	start := time.Now()
	if output, err := r.runTests(ctx, []*test{t}, baselineTimeout, mutation.LogVariable+"="+log); err != nil {
		return fmt.Errorf("%s in %s fails without a mutant: %w\n%s", t.name, t.dir, err, output)
	}
	t.duration = time.Since(start)
	reached, err := os.ReadFile(log)
	t.reached = strings.Fields(string(reached))
	return err
}

// tryMutant runs the tests that reach a mutant until one fails. The batches grow, because starting a process takes longer than most tests.
func (r *runner) tryMutant(ctx context.Context, m *mutant) error {
	for _, dir := range m.file.target.listTestedDirs() {
		remaining := r.selectTests(m, dir)
		for size := 1; len(remaining) > 0; size *= 3 {
			batch := remaining[:min(size, len(remaining))]
			remaining = remaining[len(batch):]
			output, err := r.runWithMutant(ctx, m, batch)
			if exit, hasRun := errors.AsType[*exec.ExitError](err); hasRun && exit.Exited() {
				r.recordKill(m, batch, output)
				return nil
			}
			if err != nil {
				return fmt.Errorf("try %s: %w", m.name, err)
			}
		}
	}
	return nil
}

// runWithMutant runs tests with a mutant. The load may have grown since their baseline, so a timeout counts only if it recurs
// after the tests have been timed again without the mutant.
func (r *runner) runWithMutant(ctx context.Context, m *mutant, batch []*test) ([]byte, error) {
	run := func(normal time.Duration) ([]byte, error) {
		return r.runTests(ctx, batch, r.minTimeout+timeoutFactor*normal, fmt.Sprintf("%s=%d", mutation.ActiveVariable, m.number))
	}
	var normal time.Duration
	for _, t := range batch {
		normal += t.duration
	}
	if output, err := run(normal); !bytes.Contains(output, []byte("panic: test timed out")) {
		return output, err
	}
	start := time.Now()
	if output, err := r.runTests(ctx, batch, baselineTimeout+timeoutFactor*normal, mutation.ActiveVariable+"="); err != nil {
		return nil, fmt.Errorf("its tests also fail without it: %s\n%s", err.Error(), output) // A wrapped exit would count as a kill.
	}
	return run(max(normal, time.Since(start)))
}

// selectTests returns the tests of a package that reach a mutant. The one that has last killed it comes first. Then follow a
// subtest that the mutant's name mentions, the killers of its neighbors, and fast tests.
func (r *runner) selectTests(m *mutant, dir string) []*test {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	tests := slices.DeleteFunc(slices.Clone(r.tests), func(t *test) bool {
		return t.dir != dir || !slices.Contains(t.reached, strconv.Itoa(m.number))
	})
	slices.SortFunc(tests, func(a, b *test) int {
		return cmp.Or(cmp.Compare(b.kills[m.scope], a.kills[m.scope]), cmp.Compare(a.duration, b.duration))
	})
	tests = moveToFront(tests, func(t *test) bool {
		_, subtest, isSubtest := strings.Cut(t.name, "/")
		return isSubtest && strings.Contains(m.name, subtest)
	})
	return moveToFront(tests, func(t *test) bool { return t.name == r.hints[m.name] })
}

func moveToFront(tests []*test, isPreferred func(*test) bool) []*test {
	others := slices.DeleteFunc(slices.Clone(tests), isPreferred)
	return append(slices.DeleteFunc(tests, func(t *test) bool { return !isPreferred(t) }), others...)
}

func (r *runner) recordKill(m *mutant, batch []*test, output []byte) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	m.killedBy, m.killOutput = "a crashing test", output
	for _, match := range failedTest.FindAllSubmatch(output, -1) {
		if i := slices.IndexFunc(batch, func(t *test) bool { return t.name == string(match[1]) }); i >= 0 {
			m.killedBy = batch[i].name
			batch[i].kills[m.scope]++
			r.hints[m.name] = m.killedBy
			break
		}
	}
	fmt.Fprintf(r.out, "killed: %s, by %s\n", m.name, m.killedBy)
}

// runTests runs tests of one package in one process, with an additional environment variable.
func (r *runner) runTests(ctx context.Context, tests []*test, timeout time.Duration, variable string) ([]byte, error) {
	var patterns []string
	for _, t := range tests {
		patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(t.name), "/", "$/^")+"$")
	}
	cmd := r.newCommand(ctx, tests[0].dir, "-test.failfast", "-test.timeout="+timeout.String(), "-test.run="+strings.Join(patterns, "|"))
	cmd.Env = append(cmd.Environ(), variable)
	return cmd.CombinedOutput()
}

// runConcurrently calls do for each item, and stops at the first error. Many tests wait, so it runs two calls for each core.
func runConcurrently[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	workqueue.ParallelizeUntil(ctx, 2*runtime.NumCPU(), len(items), func(i int) {
		if err := do(ctx, items[i]); err != nil {
			cancel(err)
		}
	})
	return context.Cause(ctx)
}
