// Command run runs the shards of the test suites that its arguments name, or all of them. The Makefile calls it, and sets
// the environment that the tests expect.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"

	"github.com/perch-gitops/perch/test/framework/suites"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	runner := suites.Runner{Table: suites.Table(), Out: os.Stdout}
	size := flag.String("size", "full", "the size of the shards: full, quick or smoke")
	skip := flag.String("skip", "", "omit the shards that match these space-separated `patterns`")
	list := flag.Bool("list", false, "print the shards and their commands instead of running them")
	merge := flag.Bool("merge", false, "update the results page instead of running the shards")
	from := flag.String("from", "", "with -merge, also read the results in these space-separated `directories`")
	note := flag.String("note", "", "with -merge, give the named shards this `text`")
	useComparisons := flag.Bool("comparisons", false, "select among the comparisons instead of the shards")
	flag.StringVar(&runner.Args, "args", "", "append these `flags` to each command, and record no results")
	flag.StringVar(&runner.Since, "since", "", "omit the shards that have passed on this `commit` or a later one")
	flag.BoolVar(&runner.Verbose, "v", false, "print the log of each shard")
	flag.Parse()
	if *useComparisons {
		runner.Table = suites.Comparisons()
	}
	selection := suites.Selection{Size: suites.Size(*size), Shards: flag.Args(), Skip: strings.Fields(*skip)}

	var err error
	if runner.Root, err = git("rev-parse", "--show-toplevel"); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	switch {
	case *merge:
		return runner.Merge(ctx, suites.Merge{From: strings.Fields(*from), Note: *note, Shards: flag.Args()})
	case *list:
		return runner.List(ctx, selection)
	default:
		return runner.Run(ctx, selection)
	}
}

func git(args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(output)), nil
}
