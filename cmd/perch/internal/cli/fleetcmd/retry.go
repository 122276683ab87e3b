package fleetcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/dashboard/fleetview"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// Retry has the flags of retry --fleet.
type Retry struct {
	Fleet          bool
	commit, reason string
	at             Cluster
}

func (r *Retry) Flags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&r.Fleet, "fleet", false, "let a commit be tried again on all nodes of the cluster")
	flags.StringVar(&r.commit, "commit", "", "with --fleet: that `commit`; it may be abbreviated")
	flags.StringVar(&r.reason, "reason", "", "with --fleet: `why`, for whoever finds it; required")
	r.at.flags(flags)
}

// Validate refuses flags that do not go together.
func (r *Retry) Validate(cmd *cobra.Command, args []string) error {
	with := func(name string) bool { return cmd.Flags().Changed(name) }
	if r.Fleet {
		if len(args) > 0 || with("wait") {
			return cli.Exit(cli.ExitUsage, errors.New("retry --fleet takes a --commit, and neither a digest nor --wait"))
		}
		return requireReason("retry --fleet", r.reason)
	}
	for _, name := range []string{"commit", "reason", "kubeconfig", "namespace"} {
		if with(name) {
			return cli.Exit(cli.ExitUsage, fmt.Errorf("retry: --%s is for --fleet", name))
		}
	}
	return nil
}

func (r *Retry) Run(cmd *cobra.Command, o *cli.Options) error {
	return changeFleet(cmd, o, &r.at, func(ctx context.Context, c fleet.Config) (Result, error) {
		return RetryCommit(ctx, c, r.commit, r.reason)
	})
}

// RetryCommit allows a blocked commit again, on all nodes.
func RetryCommit(ctx context.Context, c fleet.Config, prefix, reason string) (Result, error) {
	seen, err := fleet.Look(ctx, c)
	if err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	commit, err := retriable(seen, prefix)
	if err != nil {
		return Result{}, cli.Exit(cli.ExitRefused, err)
	}
	retry := rule.Retry{Commit: commit, Mark: rule.Mark{By: operator(ctx, c), Time: seen.Time.UTC().Truncate(time.Second), Reason: sanitize.OneLine(reason)}, Seen: map[string]time.Time{}}
	var nodes []string
	for _, blocked := range fleetview.Of(seen).Blocked {
		if at := retry.Seen[blocked.Node]; blocked.Time.After(at) {
			retry.Seen[blocked.Node] = blocked.Time
		}
		if blocked.Commit == commit {
			nodes = append(nodes, blocked.Node)
		}
	}
	if err := fleet.Retry(ctx, c, retry); err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	done := Result{Message: "commit " + sanitize.Hash(commit) + " may be tried, whatever was blocked until now", Mark: &retry.Mark}
	if len(nodes) > 0 {
		done.Message = "commit " + sanitize.Hash(commit) + " may be tried again, also on " + strings.Join(nodes, ", ") + ", where it was rolled back: nodes hear of it with their first poll that is five minutes from now or later, or at once with perch retry there"
	}
	return done, nil
}

// retriable finds a commit by its prefix. Without one it returns the commit that was blocked last.
func retriable(f fleet.Fleet, prefix string) (string, error) {
	known := map[string]bool{}
	for _, m := range f.Members {
		known[m.Wanted], known[m.Commit] = true, true
	}
	blocked := fleetview.Of(f).Blocked
	for _, b := range blocked {
		known[b.Commit] = true
	}
	delete(known, "")
	switch {
	case prefix != "":
	case len(blocked) == 0:
		return "", errors.New("no node has blocked a commit: there is nothing to try again; --commit names one all the same")
	default:
		return blocked[0].Commit, nil
	}
	found := slices.DeleteFunc(slices.Sorted(maps.Keys(known)), func(commit string) bool { return !strings.HasPrefix(commit, strings.ToLower(prefix)) })
	switch len(found) {
	case 0:
		return "", fmt.Errorf("no node wants, runs or has blocked a commit %s; they know of %s", prefix, sanitize.Text(cmp.Or(strings.Join(slices.Sorted(maps.Keys(known)), ", "), "none"), maxLine))
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("commit %s could be %s: write more of it", prefix, sanitize.Text(strings.Join(found, " or "), maxLine))
}
