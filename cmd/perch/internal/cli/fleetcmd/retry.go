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
	"github.com/perch-gitops/perch/sync/state"
)

// RetryOptions holds the flags of `perch retry --fleet`.
type RetryOptions struct {
	// Fleet is true if the retry applies to all nodes instead of the local one.
	Fleet bool

	commit  string
	reason  string
	cluster ClusterFlags
}

// AddFlags adds the fleet flags to the retry command.
func (r *RetryOptions) AddFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.BoolVar(&r.Fleet, "fleet", false, "retry a commit on all nodes of the cluster")
	flags.StringVar(&r.commit, "commit", "", "with --fleet, the `commit` to retry; may be abbreviated")
	flags.StringVar(&r.reason, "reason", "", "with --fleet, the `reason` for the retry, shown to other operators (required)")
	r.cluster.addFlags(flags)
}

// Validate returns a usage error if the flags and arguments are incompatible.
func (r *RetryOptions) Validate(cmd *cobra.Command, args []string) error {
	flags := cmd.Flags()
	if r.Fleet {
		if len(args) > 0 || flags.Changed("wait") {
			return cli.WithExitCode(cli.ExitUsage, errors.New("retry: --fleet cannot be combined with a digest or --wait; use --commit to select a commit"))
		}
		return requireReason("retry --fleet", r.reason)
	}
	for _, name := range []string{"commit", "reason", "kubeconfig", "context", "path", "namespace"} {
		if flags.Changed(name) {
			return cli.WithExitCode(cli.ExitUsage, fmt.Errorf("retry: --%s requires --fleet", name))
		}
	}
	return nil
}

// Run unblocks the commit and prints the result.
func (r *RetryOptions) Run(cmd *cobra.Command, o *cli.Options) error {
	return modifyFleet(cmd, o, &r.cluster, identifyCluster, func(ctx context.Context, c fleet.Config) (Result, error) {
		return RetryCommit(ctx, c, r.commit, r.reason)
	})
}

// RetryCommit unblocks a commit on all nodes. An empty prefix selects the most recently blocked commit.
func RetryCommit(ctx context.Context, c fleet.Config, prefix, reason string) (Result, error) {
	f, err := fleet.Inspect(ctx, c)
	if err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	commit, err := findCommitToRetry(f, prefix)
	if err != nil {
		return Result{}, cli.WithExitCode(cli.ExitRefused, err)
	}
	retry := rule.Retry{
		Commit:         commit,
		OperatorAction: rule.OperatorAction{By: identifyOperator(ctx, c), Time: state.Timestamp(f.Time), Reason: sanitize.OneLine(reason)},
		Seen:           map[string]time.Time{},
	}
	var nodes []string
	for _, blocked := range fleetview.NewReport(f).Blocked {
		if blocked.Time.After(retry.Seen[blocked.Node]) {
			retry.Seen[blocked.Node] = blocked.Time
		}
		if blocked.Commit == commit && !blocked.Suspect {
			nodes = append(nodes, blocked.Node)
		}
	}
	if err := fleet.Retry(ctx, c, retry); err != nil {
		return Result{}, wrapClusterError(c, err)
	}
	result := Result{Message: "commit " + sanitize.ShortHash(commit) + " may be rolled out regardless of earlier blocks", Mark: &retry.OperatorAction}
	if len(nodes) > 0 {
		result.Message = "commit " + sanitize.ShortHash(commit) + " is unblocked, including on " + strings.Join(nodes, ", ") +
			", where it was rolled back; nodes pick this up by their first poll after five minutes, or immediately if you run perch retry on them"
	}
	return result, nil
}

// findCommitToRetry returns the commit that starts with prefix, or the most recently blocked commit if prefix is empty.
func findCommitToRetry(f fleet.Fleet, prefix string) (string, error) {
	blocked := fleetview.NewReport(f).Blocked
	if prefix == "" {
		if len(blocked) == 0 {
			return "", errors.New("nothing to retry: no node has blocked a commit; use --commit to select one anyway")
		}
		return blocked[0].Commit, nil
	}
	known := map[string]bool{}
	for _, m := range f.Members {
		known[m.DesiredCommit] = true
		known[m.Commit] = true
		if m.Regression != nil {
			known[m.Regression.Origin] = true
		}
	}
	for _, b := range blocked {
		known[b.Commit] = true
	}
	delete(known, "")
	commits := slices.Sorted(maps.Keys(known))
	matches := slices.DeleteFunc(slices.Clone(commits), func(commit string) bool {
		return !strings.HasPrefix(commit, strings.ToLower(prefix))
	})
	switch len(matches) {
	case 0:
		knownCommits := sanitize.Text(cmp.Or(strings.Join(commits, ", "), "none"), maxMessageBytes)
		return "", fmt.Errorf("commit %s is not desired, running or blocked on any node; known commits: %s", prefix, knownCommits)
	case 1:
		return matches[0], nil
	}
	return "", fmt.Errorf("commit prefix %s is ambiguous: it matches %s", prefix, sanitize.Text(strings.Join(matches, ", "), maxMessageBytes))
}
