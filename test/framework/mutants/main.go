// Command mutants removes each of perch's safeguards in turn, and fails unless a test of `make test` notices.
//
// It finds the safeguards in the source, and compiles the tests once, with an overlay in which each safeguard has a switch. It
// then runs every test alone to learn which mutants it reaches, and runs those tests with each mutant until one fails.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"syscall"
)

func main() {
	root := flag.String("root", "..", "the directory of the repository")
	pattern := flag.String("run", "", "try only the mutants whose names match this regular expression")
	onlyList := flag.Bool("list", false, "print the names of the mutants, and run no test")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	p := project{root: *root, targets: targets, equivalents: equivalents, dividedTests: dividedTests}
	err := run(ctx, os.Stdout, p, *pattern, *onlyList)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer, p project, pattern string, onlyList bool) error {
	filter, err := regexp.Compile(pattern)
	if err != nil {
		return err
	}
	all, err := p.findMutants()
	if err != nil {
		return err
	}
	selected := slices.DeleteFunc(slices.Clone(all), func(m *mutant) bool { return !filter.MatchString(m.name) })
	if len(selected) == 0 {
		return fmt.Errorf("no mutant matches %q", pattern)
	}
	if onlyList {
		for _, m := range selected {
			fmt.Fprintln(out, m.name)
		}
		return nil
	}
	dir, err := os.MkdirTemp("", "mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	r := &runner{
		root: p.root, dir: dir, dividedTests: p.dividedTests, minTimeout: cmp.Or(p.minTimeout, defaultMinTimeout),
		out: out, hints: readHints(p.root),
	}
	if err := r.prepare(ctx, all, selected); err != nil {
		return err
	}
	if err := errors.Join(runConcurrently(ctx, selected, r.tryMutant), r.hints.save(p.root)); err != nil {
		return err
	}
	return report(out, selected)
}

// report returns an error for each survivor, and for each mutant that is wrongly listed as equivalent.
func report(out io.Writer, mutants []*mutant) error {
	var killed, equivalent int
	var errs []error
	for _, m := range mutants {
		switch {
		case m.killedBy != "" && m.isEquivalent:
			killed++
			errs = append(errs, fmt.Errorf("%s: listed as equivalent, but %s fails: %s\n%s",
				m.location, m.killedBy, m.name, m.killOutput))
		case m.killedBy != "":
			killed++
		case m.isEquivalent:
			equivalent++
		default:
			errs = append(errs, fmt.Errorf("%s: survived: %s", m.location, m.name))
		}
	}
	fmt.Fprintf(out, "%d mutants: %d killed, %d equivalent, %d survived\n", len(mutants), killed, equivalent, len(mutants)-killed-equivalent)
	return errors.Join(errs...)
}
