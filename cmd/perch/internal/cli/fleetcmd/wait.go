package fleetcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perch-gitops/perch/cmd/perch/internal/agentsettings"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

const defaultWaitTimeout = 30 * time.Minute

func newWaitCommand(o *cli.Options, cluster *ClusterFlags) *cobra.Command {
	w := &waiter{}
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "wait [COMMIT]",
		Short: "Wait until every node runs a commit",
		Long: `Wait until every node of the fleet runs COMMIT or one of its descendants, and show
the progress on standard error. COMMIT is a hash, a branch or a tag, and defaults to
HEAD. If a node has refused the commit or rolled it back, the command exits at once
with the node and the reason, even if the nodes run a revert by then. It first waits for
the end of a rollback, which may leave the node degraded.

Descendants are looked up in the Git repository that contains the working directory.
Without one, COMMIT must be a hash, and the nodes must run exactly that commit.

Nodes with source.path skip the commits that do not change their cluster. The command
then waits for the last one that does, which it finds in the same repository.

It also exits at once if a Pod began to fail after a node had confirmed the commit.
That can take minutes to show, so use --soak before you promote a commit: the command
then succeeds only once every node has run the commit for that long, without a Pod
beginning to fail.

A node counts only once it has applied the agent settings that the fleet file has for
it. A value that its own configuration overrides is named, and counts. Settings that
cannot work, as with a wrong key, end the wait with the cause. They fail no other commit
that leaves the settings alone.

A ready Node in no rollout group counts too if the commit's fleet file lists it, or if
it is not enrolled. It must report the commit, or one with the same manifests and agent
settings for it. Without the fleet file, every ready control plane node counts. A node
that keeps a manual edit does not run the commit.

Use --skip to succeed without a node. A listed host that has no Node, such as a
standalone etcd host, always needs it. A failure on a skipped node still counts.

The command keeps waiting while the API server is unavailable. It only reads Nodes
and Leases.

With --status-host, --status-url and --status-cluster, it also posts the progress and
the result as a commit status, using the token in $PERCH_STATUS_TOKEN.

Exit codes:
  0  every node that is not skipped runs the commit or a descendant
  1  the fleet has no nodes or cannot be read, the status of a successful commit was
     not posted, or the command was interrupted
  2  invalid usage, or the nodes follow another path
  3  the commit was rolled back
  4  the commit was refused, has agent settings that do not work, is still waiting at the
     timeout, or lacks only hosts without a Node and nodes with a manual edit
  5  the commit has left a node degraded, or a Pod has been failing since`,
		Example: `  git push && perch fleet wait

  # In a pipeline, where a later push may overtake this one
  perch fleet wait "$CI_COMMIT_SHA" --fetch --timeout 1h

  # With standalone etcd hosts
  perch fleet wait --skip etcd-1,etcd-2,etcd-3

  # Show the result on the commit
  perch fleet wait --status-host gitea --status-cluster production \
    --status-url https://git.example.com/platform/fleet`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			w.stderr = cmd.ErrOrStderr()
			if err := w.complete(cmd.Flags(), args); err != nil {
				return cli.WithExitCode(cli.ExitUsage, fmt.Errorf("fleet wait: %w", err))
			}
			if w.config, err = cluster.ToReadConfig(o); err != nil {
				return err
			}
			return w.run(cmd.Context(), o, cmd.OutOrStdout())
		},
	})
	cmd.Flags().DurationVar(&w.timeout, "timeout", defaultWaitTimeout, "give up after this `duration`; 0 waits indefinitely")
	cmd.Flags().DurationVar(&w.soak.duration, "soak", 0, "also wait until every node has run the commit for this `duration`; extends the default timeout")
	cmd.Flags().BoolVar(&w.shouldFetch, "fetch", false, "run git fetch origin for commits that nodes run and this clone lacks")
	cmd.Flags().StringSliceVar(&w.skipped, "skip", nil, "succeed without this `node`; may be repeated, or list several with commas")
	w.status.addFlags(cmd.Flags())
	return cmd
}

// waiter holds the flags and the state of `perch fleet wait`.
type waiter struct {
	timeout     time.Duration
	shouldFetch bool
	skipped     []string
	soak        soak
	status      statusPoster

	config fleet.Config
	stderr io.Writer
	clone  *clone
	// commit stays abbreviated until the clone or the fleet contains it.
	commit string
	// awaitedCommit is the last commit up to commit that concerns the cluster in awaitedDir.
	awaitedDir, awaitedCommit string
	// lastLine is not printed again.
	lastLine string
	// printedErrors holds the errors and warnings that have been printed, without their numbers.
	printedErrors []string
}

// complete validates the flags and resolves the commit.
func (w *waiter) complete(flags *pflag.FlagSet, args []string) (err error) {
	if w.timeout < 0 {
		return fmt.Errorf("--timeout is %s, must not be negative", w.timeout)
	}
	if w.soak.duration < 0 {
		return fmt.Errorf("--soak is %s, must not be negative", w.soak.duration)
	}
	if !flags.Changed("timeout") {
		w.timeout += w.soak.duration
	}
	revision := "HEAD"
	if len(args) > 0 {
		revision = args[0]
	}
	// An unset variable in a pipeline must not select another commit.
	if revision == "" {
		return errors.New("COMMIT is empty; omit it to wait for HEAD")
	}
	w.clone = findClone()
	if w.shouldFetch && w.clone.dir == "" {
		return errors.New("--fetch requires the working directory to be in a Git repository")
	}
	if w.commit, err = w.clone.resolveCommit(revision); err != nil {
		return err
	}
	return w.status.complete(flags, w.commit)
}

// run waits, prints the result and returns the exit code.
func (w *waiter) run(ctx context.Context, o *cli.Options, stdout io.Writer) error {
	result, err := w.waitForVerdict(ctx)
	if result == nil {
		return err
	}
	reportErr := errors.Join(o.Print(stdout, result, result.printText), w.status.postResult(ctx, result))
	switch code := cli.ExitCode(result.Outcome); {
	case err != nil:
		return cli.WrapFailure(errors.Join(err, reportErr))
	case code != cli.ExitOK:
		return &cli.ExitError{Code: code, Err: reportErr}
	}
	return cli.WrapFailure(reportErr)
}

// waitForVerdict polls the fleet until the commit has succeeded or failed, or the wait ends. It returns the last result,
// if there is one, even with an error.
func (w *waiter) waitForVerdict(parent context.Context) (result *WaitResult, err error) {
	ctx := parent
	if w.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(parent, w.timeout)
		defer cancel()
	}
	var readErr error
	for interval := time.Duration(0); wait.Sleep(ctx, interval); {
		f, err := w.inspectFleet(ctx)
		interval = max(f.PollInterval(), apiclient.RetryAfter(err))
		switch {
		// The client returns a busy server's response if the timeout ends its wait for that server. Any other error may only reflect the timeout.
		case err != nil && ctx.Err() != nil && !apiclient.IsBusy(err):
			continue
		case errors.As(err, new(*fleet.WrongClusterError)):
			return nil, wrapClusterError(w.config, err)
		// An API server that is starting rejects all clients for a few seconds, so only the first response is conclusive.
		case err != nil && result == nil && readErr == nil && !apiclient.IsTemporary(err):
			return nil, wrapClusterError(w.config, err)
		case err != nil:
			readErr = err
			w.printError(fmt.Sprintf("cannot read the fleet; retrying: %v", err))
			continue
		case len(f.Members) == 0:
			return result, cli.WrapFailure(errors.New("the fleet has no nodes: no agent in this cluster has joined a rollout group; " +
				"check the kubeconfig, or enroll the nodes with `perch fleet enroll`"))
		}
		readErr = nil
		if err := w.expandCommit(f); err != nil {
			return nil, cli.WithExitCode(cli.ExitUsage, err)
		}
		awaited, err := w.selectAwaitedCommit(ctx, f)
		if err != nil && ctx.Err() != nil {
			continue
		}
		if err != nil {
			return result, cli.WrapFailure(err)
		}
		result = w.judgeFleet(ctx, f, awaited)
		if result.Nodes == 0 {
			return nil, cli.WithExitCode(cli.ExitUsage, errors.New("--skip leaves no node to wait for"))
		}
		if result.Outcome != lifecycle.Held || result.isStalled {
			return result, nil
		}
		w.warnAboutUnseenHosts(result.Verdict)
		w.printProgress(result.describeProgress())
		if err := w.status.postProgress(ctx, result); err != nil && ctx.Err() == nil {
			w.printWarning(fmt.Errorf("%w; retrying", err))
		}
	}
	switch {
	case parent.Err() != nil:
		return result, cli.WrapFailure(errors.New("interrupted; the rollout continues"))
	case result == nil && readErr == nil:
		return nil, wrapClusterError(w.config, fmt.Errorf("no response within %s", w.timeout))
	case result != nil:
		result.TimedOut = true
	}
	if readErr != nil {
		return result, wrapClusterError(w.config, fmt.Errorf("timed out after %s: %w", w.timeout, readErr))
	}
	return result, nil
}

// judgeFleet returns the state of the commit in a fleet whose nodes know it as awaited.
func (w *waiter) judgeFleet(ctx context.Context, f fleet.Fleet, awaited string) *WaitResult {
	w.excuseOutsiders(ctx, f, awaited)
	f.Repository = agentsettings.NewHistory(ctx, w.clone.dir, findFollowedDir(f))
	unknown := map[string]bool{}
	verdict := fleet.JudgeCommit(f, awaited, func(other string) bool {
		if unknown[other] {
			return false
		}
		isDescendant, isKnown := w.clone.isDescendant(ctx, other, awaited)
		if !isKnown && w.shouldFetch {
			if err := w.clone.fetchCommit(ctx, other); err != nil && ctx.Err() == nil {
				w.printWarning(err)
			}
			isDescendant, isKnown = w.clone.isDescendant(ctx, other, awaited)
		}
		unknown[other] = !isKnown
		return isDescendant
	})
	result := newWaitResult(f, verdict, func(commit string) bool { return w.clone.dir != "" && unknown[commit] })
	if branch := w.clone.findBranchWithout(ctx, f.Members, awaited); branch != "" && verdict.Running == 0 {
		w.printWarning(fmt.Errorf("the nodes follow %s, which lacks commit %.12s in this clone; push or merge it, unless the clone is outdated", branch, awaited))
	}
	w.soak.apply(f, result)
	if awaited != w.commit {
		result.Commit = w.commit
		result.LastChange = awaited
	}
	return result
}

// expandCommit completes an abbreviated hash as soon as a node has published the commit.
func (w *waiter) expandCommit(f fleet.Fleet) error {
	matches := map[string]bool{}
	for _, m := range f.Members {
		commits := []string{m.Commit, m.DesiredCommit}
		for _, block := range m.ActiveBlocks() {
			commits = append(commits, block.Commit)
		}
		for _, refusal := range m.Refused {
			commits = append(commits, refusal.Commit)
		}
		for _, commit := range commits {
			if strings.HasPrefix(commit, w.commit) && fullHashPattern.MatchString(commit) {
				matches[commit] = true
			}
		}
	}
	commits := slices.Sorted(maps.Keys(matches))
	if len(commits) > 1 {
		return fmt.Errorf("commit prefix %s is ambiguous: it matches %s", w.commit, strings.Join(commits, ", "))
	}
	if len(commits) == 1 {
		w.commit = commits[0]
	}
	return nil
}

func (w *waiter) printProgress(line string) {
	if line != w.lastLine {
		w.lastLine = line
		fmt.Fprintln(w.stderr, sanitize.Text(line, maxMessageBytes)) //nolint:errcheck // A failed write to stderr cannot be reported.
	}
}

func (w *waiter) printWarning(err error) { w.printError("perch: " + err.Error()) }

// numberPattern matches what differs between two occurrences of an error, such as a source port, a stream ID or a time.
var numberPattern = regexp.MustCompile(`[0-9]+`)

// printError prints each error once, even if it alternates with others, as behind a load balancer with a failing backend.
func (w *waiter) printError(line string) {
	if key := numberPattern.ReplaceAllString(line, ""); !slices.Contains(w.printedErrors, key) {
		w.printedErrors = append(w.printedErrors, key)
		w.printProgress(line)
	}
}
