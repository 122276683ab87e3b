package repocmd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

type diffFlags struct {
	inventory inventoryFlags
	mergeBase bool
}

// NewDiff returns the diff command.
func NewDiff(o *cli.Options) *cobra.Command {
	var flags diffFlags
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "diff REV1 REV2 [DIR]",
		Short: "Show which Pods would restart on which nodes between two revisions of a fleet repository",
		Long: `Render every node of an inventory at two revisions of the Git repository in DIR, and show which Pods would restart,
start or stop on which nodes, and why. The command needs no agent configuration, node or network access, and does not
modify the working tree.

A revision is a branch, tag, remote branch, HEAD or commit hash, optionally followed by ~N or ^N. Use "." or WORKTREE
for the working tree. REV1..REV2 and REV1...REV2 have the same meaning as in git diff. DIR defaults to the current
directory. The inventory defaults to the nodes in the fleet file of REV2; see perch validate for --nodes and --var.

The output also lists the changes that nodes would refuse, such as an etcd downgrade, with the overrides that force
them, and the expected downtime of API servers and etcd.

The command exits with code 0 if no Pod changes, and with code 6 if a Pod changes or if a node cannot be compared because REV1 is
invalid for it. If REV2 is invalid, it reports the errors as perch validate does and exits with code 1.`,
		Example: `  perch diff main..HEAD

  # Show only the changes of this branch, ignoring later commits on main
  perch diff origin/main HEAD . --merge-base

  # Print a table for a pull request comment
  perch diff origin/main HEAD . -o markdown

  # Show uncommitted changes
  perch diff HEAD . .

  # Use an inventory file instead of the nodes in the fleet file
  perch diff main..HEAD --nodes nodes.yaml`,
		Args: cobra.RangeArgs(1, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			rev1, rev2, dir, err := parseRevisionArgs(args, &flags.mergeBase)
			if err != nil {
				return err
			}
			c, err := runDiff(cmd, rev1, rev2, dir, flags)
			if errors.Is(err, errNoInventory) {
				return err // An error without an exit code is a usage error.
			}
			if err != nil {
				return cli.WrapFailure(err)
			}
			show := c.printText
			if o.Output == "markdown" {
				show = c.printMarkdown
			}
			return cmp.Or(cli.WrapFailure(o.Print(cmd.OutOrStdout(), c, show)), c.exitError())
		},
	}, "markdown")
	cmd.Flags().StringVar(&flags.inventory.path, "nodes", "", "inventory `file` that lists the nodes (default: the nodes in the fleet file)")
	flags.inventory.samples.addFlag(cmd)
	cmd.Flags().BoolVar(&flags.mergeBase, "merge-base", false, "compare REV2 with the merge base of REV1 and REV2 instead of with REV1")
	return cmd
}

// parseRevisionArgs parses the arguments of diff, and sets *mergeBase for a three-dot range. Ranges are unambiguous
// because a ref name cannot contain ".." (git-check-ref-format(1)).
func parseRevisionArgs(args []string, mergeBase *bool) (rev1, rev2, dir string, err error) {
	for _, dots := range []string{"...", ".."} {
		if before, after, isRange := strings.Cut(args[0], dots); isRange {
			*mergeBase = *mergeBase || dots == "..."
			args = append([]string{cmp.Or(before, "HEAD"), cmp.Or(after, "HEAD")}, args[1:]...)
			break
		}
	}
	switch len(args) {
	case 2:
		return args[0], args[1], ".", nil
	case 3:
		return args[0], args[1], args[2], nil
	}
	return "", "", "", errors.New("two revisions are required, for example main..HEAD")
}

func (c Comparison) exitError() error {
	switch {
	case len(c.Errors) > 0:
		return &cli.ExitError{Code: cli.ExitFailed}
	case len(c.Changes)+len(c.NotCompared) > 0:
		return &cli.ExitError{Code: cli.ExitChanges}
	}
	return nil
}

func runDiff(cmd *cobra.Command, rev1, rev2, dir string, flags diffFlags) (c Comparison, err error) {
	before, after, err := openRevisions(rev1, rev2, dir, flags.mergeBase)
	if err != nil {
		return c, err
	}
	old, err := openFleet(before.tree, render.NewBatch(before.tree))
	if err != nil {
		return c, fmt.Errorf("at %s: %w", before.Revision, err)
	}
	next, err := openFleet(after.tree, old.batch.Beside(after.tree))
	if err != nil {
		return c, fmt.Errorf("at %s: %w", after.Revision, err)
	}
	selected, err := flags.inventory.selectNodes(cmd.Context(), old, next)
	// Without a valid fleet file, the errors in that file are more useful than a request for an inventory.
	if errors.Is(err, errNoInventory) && !next.hasFleetFile && !next.isFleetFileMissing {
		err = nil
	}
	if err != nil {
		return c, err
	}
	nodes := selected.nodes
	meter := terminal.NewMeter(cmd.ErrOrStderr(), "compared %d of %d nodes", 2*len(nodes))
	defer meter.Clear()
	if err := old.renderNodes(cmd.Context(), nodes, findAddedNodes(old, next), flags.inventory.samples, meter.Step); err != nil {
		return c, fmt.Errorf("at %s: %w", before.Revision, err)
	}
	if err := next.renderNodes(cmd.Context(), nodes, nil, flags.inventory.samples, meter.Step); err != nil {
		return c, fmt.Errorf("at %s: %w", after.Revision, err)
	}
	c = compareFleets(nodes, old, next)
	c.Refusals = findRefusals(nodes, old, next, "")
	c.From = before.comparedRevision
	c.To = after.comparedRevision
	c.Errors = setRevision(after.Revision, next.errors.list())
	c.Warnings = setRevision(before.Revision, old.errors.list())
	c.Warnings = append(c.Warnings, setRevision(after.Revision, collectGuardWarningsByNode(nodes, next))...)
	c.Warnings = append(c.Warnings, setRevision(after.Revision, selected.warnings)...)
	c.Skipped = selected.skipped
	return c, nil
}

// revisionTree is a revision with its files.
type revisionTree struct {
	comparedRevision
	tree   fs.FS
	commit *gitsrc.Commit // The commit is nil for the working tree.
}

// fleetLimits raises the limits on file count and total size so that a whole fleet can be read. The other limits keep
// their defaults, as on a node.
var fleetLimits = gitsrc.Limits{Files: 1 << 24, TotalBytes: 16 << 30}

func openRevisions(rev1, rev2, dir string, mergeBase bool) (before, after revisionTree, err error) {
	if mergeBase && (isWorkTree(rev1) || isWorkTree(rev2)) {
		return before, after, errors.New("--merge-base requires two commits and cannot be used with the working tree")
	}
	var repository *gitsrc.Repository
	if !isWorkTree(rev1) || !isWorkTree(rev2) {
		if repository, err = gitsrc.OpenRepository(dir, fleetLimits); err != nil {
			return before, after, err
		}
	}
	if before, err = openRevision(repository, rev1, dir); err != nil {
		return before, after, err
	}
	if after, err = openRevision(repository, rev2, dir); err != nil || !mergeBase {
		return before, after, err
	}
	base, err := repository.MergeBase(before.commit, after.commit)
	if err != nil {
		return before, after, err
	}
	return newCommitTree(rev1+" (merge base)", base), after, nil
}

// isWorkTree reports whether revision refers to the working tree. A branch named WORKTREE is written as heads/WORKTREE.
func isWorkTree(revision string) bool { return revision == "." || revision == "WORKTREE" }

func openRevision(repository *gitsrc.Repository, revision, dir string) (revisionTree, error) {
	if isWorkTree(revision) {
		root, err := os.OpenRoot(dir) // The root is never closed, because it is read until the command exits.
		if err != nil {
			return revisionTree{}, err
		}
		return revisionTree{comparedRevision: comparedRevision{Revision: "WORKTREE", Subject: "working tree"}, tree: newCheckout(root)}, nil
	}
	commit, err := repository.Commit(revision)
	if err != nil {
		return revisionTree{}, err
	}
	return newCommitTree(revision, commit), nil
}

func newCommitTree(revision string, commit *gitsrc.Commit) revisionTree {
	return revisionTree{comparedRevision: comparedRevision{revision, commit.Hash, commit.Subject}, tree: commit.FS(), commit: commit}
}

// compareFleets compares the Pods of each node between two revisions.
func compareFleets(nodes []nodeselect.Node, old, next *renderedFleet) Comparison {
	c := Comparison{Nodes: len(nodes), NotCompared: []string{}, Changes: []comparedChange{}}
	indexByKey := map[string]int{}
	for _, node := range nodes {
		after, ok := next.sets[node.Name]
		if !ok {
			continue // The node is already listed in next.errors.
		}
		before := old.sets[node.Name]
		if old.isInvalidFor(node.Name) {
			c.NotCompared = append(c.NotCompared, node.Name)
			continue
		}
		changes := diffManifests(before, after)
		for _, change := range changes {
			c.addChange(node.Name, change, indexByKey)
		}
		c.Downtimes = addDowntimes(c.Downtimes, node.Name, explain.EstimateDowntimes(changes))
		if len(changes) > 0 {
			c.ChangedNodes++
		}
	}
	c.sortChanges()
	return c
}
