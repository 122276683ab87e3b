package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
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
	// With a mutant, tests count as hanging after minTimeout plus timeoutFactor times their normal duration.
	minTimeout    = 30 * time.Second
	timeoutFactor = 10
)

// failedTest matches the name of a test that has failed, or that was running at the timeout.
var failedTest = regexp.MustCompile(`(?:--- FAIL: |running tests:\s+)(Test\w+)`)

// test is a top-level test.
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
	root, dir string
	tests     []*test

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
		names, err := exec.CommandContext(ctx, r.binary(dir), "-test.list=^Test").Output()
		if err != nil {
			return fmt.Errorf("list the tests of %s: %w", dir, err)
		}
		for name := range strings.FieldsSeq(string(names)) {
			r.tests = append(r.tests, &test{dir: dir, name: name, kills: map[string]int{}})
		}
	}
	fmt.Fprintf(r.out, "running %d tests without a mutant\n", len(r.tests))
	return runConcurrently(ctx, r.tests, r.runBaseline)
}

func (r *runner) binary(dir string) string {
	return filepath.Join(r.dir, strings.ReplaceAll(dir, "/", "-")+".test")
}

func (r *runner) runBaseline(ctx context.Context, t *test) error {
	log := r.binary(t.dir) + "." + t.name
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
			timeout := minTimeout
			for _, t := range batch {
				timeout += timeoutFactor * t.duration
			}
			output, err := r.runTests(ctx, batch, timeout, fmt.Sprintf("%s=%d", mutation.ActiveVariable, m.number))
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

// selectTests returns the tests of a package that reach a mutant. Those that have killed it or its neighbors come first, then fast ones.
func (r *runner) selectTests(m *mutant, dir string) []*test {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	tests := slices.DeleteFunc(slices.Clone(r.tests), func(t *test) bool {
		return t.dir != dir || !slices.Contains(t.reached, strconv.Itoa(m.number))
	})
	slices.SortFunc(tests, func(a, b *test) int {
		return cmp.Or(cmp.Compare(b.kills[m.scope], a.kills[m.scope]), cmp.Compare(a.duration, b.duration))
	})
	if i := slices.IndexFunc(tests, func(t *test) bool { return t.name == r.hints[m.name] }); i > 0 {
		return slices.Concat(tests[i:i+1], tests[:i], tests[i+1:])
	}
	return tests
}

func (r *runner) recordKill(m *mutant, batch []*test, output []byte) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	m.killedBy = "a crashing test"
	if match := failedTest.FindSubmatch(output); match != nil {
		m.killedBy = string(match[1])
	}
	for _, t := range batch {
		if t.name == m.killedBy {
			t.kills[m.scope]++
			r.hints[m.name] = t.name
		}
	}
	fmt.Fprintf(r.out, "killed: %s, by %s\n", m.name, m.killedBy)
}

// runTests runs tests of one package in one process, with an additional environment variable.
func (r *runner) runTests(ctx context.Context, tests []*test, timeout time.Duration, variable string) ([]byte, error) {
	var names []string
	for _, t := range tests {
		names = append(names, t.name)
	}
	dir := tests[0].dir
	cmd := exec.CommandContext(ctx, r.binary(dir), "-test.failfast", "-test.timeout="+timeout.String(), "-test.run=^("+strings.Join(names, "|")+")$")
	cmd.Dir = filepath.Join(r.root, dir)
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
