package repocmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

type diffFlags struct {
	inventory inventoryFlags
	mergeBase bool
	notAbove  string
}

// NewDiff returns the diff command.
func NewDiff(o *cli.Options) *cobra.Command {
	var flags diffFlags
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "diff [REV1 REV2 [DIR]]",
		Short: "Show which Pods would restart on which nodes between two revisions of a fleet repository",
		Long: `Render every node of an inventory at two revisions of the Git repository in DIR, and show which Pods would restart,
start or stop on which nodes, and why. The command needs no agent configuration, node or network access, and does not
modify the working tree.

A revision is a branch, tag, remote branch, HEAD or commit hash, optionally followed by ~N or ^N. Use "." or WORKTREE
for the working tree. REV1..REV2 and REV1...REV2 have the same meaning as in git diff. Without revisions, the command
shows the uncommitted changes. DIR defaults to the cluster or repository that contains the current directory. If it has
no fleet file, the command compares all clusters below it. The inventory defaults to the nodes in the fleet file of REV2;
see perch validate for --nodes and --var. An overlay that no node of the inventory uses, such as that of autoscaled
workers, is compared on its own. Of a Secret, and of a ConfigMap's file with a key or a credential, the output shows only a digest.

The output also lists the changes that nodes would refuse, such as an etcd downgrade, with the overrides that force
them. It points out the changes that cannot be undone, the refusals that an override suppresses, the changed fields of the fleet
file, and the expected downtime of API servers and etcd. If barriers divide the change into steps, it lists and checks them.

It also shows which agent settings change on which nodes. No Pod restarts for those, so they do not affect the exit code.
Of a credential, it shows only the name of its file, and that it has changed.

If a new override lets a commit through that the nodes have refused, they are compared with the commit that they still run. The
command searches the last 20 changes for it. If only the nodes know the refusal, as after a rehearsal, it names the last change to Pods.

The command exits with code 0 if no Pod changes, and with code 6 if a Pod or an overlay of unlisted nodes changes, if a new override
may let a Pod change, or if a node or an overlay cannot be compared because REV1 is invalid for it. If REV2 is invalid, it reports
the errors as perch validate does and exits with code 1.

--not-above checks a promotion. The command then exits with code 4 if the change, or one of its steps, raises a binary, emulated
or etcd version above the lowest one on another cluster's nodes at REV2. It also does so if nodes would refuse the change, or if
a step has a change that a later commit reverts.

For a cluster in a subdirectory, -o json has "unaffected": true if REV2 is a commit that contains REV1, no file that the
cluster reads differs, and no barrier, or cancellation of one of its barriers, lies between them. It then needs no promotion.`,
		Example: `  perch diff main..HEAD

  # Show only the changes of this branch, ignoring later commits on main
  perch diff origin/main HEAD . --merge-base

  # Print a table for a pull request comment
  perch diff origin/main HEAD . -o markdown

  # Show uncommitted changes
  perch diff

  # Use an inventory file instead of the nodes in the fleet file
  perch diff main..HEAD --nodes nodes.yaml`,
		Args: cobra.MaximumNArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			rev1, rev2, dir, err := parseRevisionArgs(args, &flags.mergeBase)
			if err != nil {
				return err
			}
			c, err := runDiff(cmd, rev1, rev2, dir, flags)
			if errors.Is(err, review.ErrNoInventory) || errors.Is(err, errInventoryOfSeveralClusters) {
				return err // An error without an exit code is a usage error.
			}
			if err != nil {
				return cli.WrapFailure(err)
			}
			show := c.printText
			if o.Output == "markdown" {
				show = c.printMarkdown
			}
			return cmp.Or(cli.WrapFailure(o.Print(cmd.OutOrStdout(), c, show)), checkPromotion(cmd, c, flags), c.exitError())
		},
	}, "markdown")
	flags.inventory.addFlags(cmd)
	cmd.Flags().BoolVar(&flags.mergeBase, "merge-base", false, "compare REV2 with the merge base of REV1 and REV2 instead of with REV1")
	cmd.Flags().StringVar(&flags.notAbove, "not-above", "", "refuse versions above those of the cluster at this `path` in the repository")
	return cmd
}

// checkPromotion implements --not-above.
func checkPromotion(cmd *cobra.Command, result diffResult, flags diffFlags) error {
	if !cmd.Flags().Changed("not-above") {
		return nil
	}
	c, isOneCluster := result.(Comparison)
	if !isOneCluster || flags.notAbove == "" {
		return errors.New("--not-above requires a path, and the directory of one cluster as DIR")
	}
	other, err := clusterdir.Clean(flags.notAbove)
	if err != nil {
		return fmt.Errorf("--not-above: %w", err)
	}
	engine, err := review.NewEngine(flags.inventory.toOptions())
	if err != nil {
		return cli.WrapFailure(err)
	}
	reasons, err := engine.CheckPromotion(cmd.Context(), c.From, c.To, other)
	if err != nil || len(reasons) == 0 {
		return cli.WrapFailure(err)
	}
	for i, reason := range reasons {
		reasons[i] = sanitizeLine(reason)
	}
	return cli.WithExitCode(cli.ExitRefused, errors.New(strings.Join(reasons, "\n")))
}

// parseRevisionArgs parses the arguments of diff, and sets *mergeBase for a three-dot range. Ranges are unambiguous
// because a ref name cannot contain ".." (git-check-ref-format(1)).
func parseRevisionArgs(args []string, mergeBase *bool) (rev1, rev2, dir string, err error) {
	dir, isFound := findRepositoryDir()
	if len(args) == 0 && !isFound {
		return "", "", "", errors.New("the current directory is not in a fleet repository; change to one, or pass two revisions and its directory")
	}
	if len(args) == 0 {
		return "HEAD", review.WorkTree, dir, nil
	}
	for _, dots := range []string{"...", ".."} {
		if before, after, isRange := strings.Cut(args[0], dots); isRange {
			*mergeBase = *mergeBase || dots == "..."
			args = append([]string{cmp.Or(before, "HEAD"), cmp.Or(after, "HEAD")}, args[1:]...)
			break
		}
	}
	switch len(args) {
	case 2:
		return args[0], args[1], dir, nil
	case 3:
		return args[0], args[1], args[2], nil
	}
	return "", "", "", errors.New("two revisions are required, for example main..HEAD")
}

func (c Comparison) exitError() error {
	switch {
	case len(c.Errors) > 0:
		return &cli.ExitError{Code: cli.ExitFailed}
	case len(c.Pods)+len(c.NotCompared)+len(c.Unblocked) > 0, !c.Unlisted.IsEmpty():
		return &cli.ExitError{Code: cli.ExitChanges}
	}
	return nil
}

func runDiff(cmd *cobra.Command, rev1, rev2, dir string, flags diffFlags) (diffResult, error) {
	before, after, err := review.OpenRevisions(dir, rev1, rev2, flags.mergeBase)
	if err != nil {
		return nil, err
	}
	clusters, warnings, err := findClusters(cmd.Context(), &before, after, flags.inventory)
	if err != nil {
		return nil, err
	}
	if len(clusters) == 0 {
		return compareCluster(cmd, review.Cluster{Before: &before, After: after}, flags)
	}
	c := RepositoryComparison{From: before, To: after, Warnings: warnings}
	err = c.addClusters(cmd, clusters, flags)
	return c, err
}

func compareCluster(cmd *cobra.Command, cluster review.Cluster, flags diffFlags) (Comparison, error) {
	options := flags.inventory.toOptions()
	options.RequireInventory = true
	options.OnlyNewAdvice = true
	report, err := runReview(cmd, options, cluster.Before, cluster.After)
	if err != nil {
		return Comparison{}, err
	}
	c := newComparison(*cluster.Before, cluster.After, report)
	c.Unaffected = c.exitError() == nil && review.IsUnaffected(cmd.Context(), c.From, c.To)
	return c, nil
}
