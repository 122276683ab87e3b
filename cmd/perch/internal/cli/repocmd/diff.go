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
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/inventory"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

type diffFlags struct {
	nodes     string
	mergeBase bool
}

func NewDiff(o *cli.Options) *cobra.Command {
	var flags diffFlags
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "diff REV1 REV2 [DIR]",
		Short: "Show which Pods would restart on which nodes between two revisions of a fleet repository",
		Long: `diff renders what every node of an inventory would run at two revisions of the git repository in DIR, and says which
Pods would restart, start or stop on which nodes, and why. It needs no configuration and no node, asks no server, and
leaves the work tree alone.

A revision is a branch, a tag, a remote branch, HEAD or a hash, with ~N and ^N after it as git has them; "." or WORKTREE
stands for the files as they are on the disk. REV1..REV2 and REV1...REV2 mean what they do for git diff. Without DIR it is the
current folder. The inventory is that of perch validate.

It exits with 0 if no Pod changes and with 6 if one does, or if a node cannot be compared since REV1 is broken for it.
What is wrong with REV2 is reported as by validate, and it exits with 1. It says as well which changes the nodes would refuse,
like an etcd that goes back to an older version, and how they can be had all the same; and for how long an API server or an etcd
is down.`,
		Example: `  perch diff main..HEAD --nodes nodes.yaml

  # What does this branch change, whatever has happened on main since?
  perch diff origin/main HEAD . --nodes nodes.yaml --merge-base

  # A table to show with a pull request
  perch diff origin/main HEAD . --nodes nodes.yaml -o markdown

  # What is not committed yet
  perch diff HEAD . . --nodes nodes.yaml`,
		Args: cobra.RangeArgs(1, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			rev1, rev2, dir, err := revisions(args, &flags.mergeBase)
			if err != nil {
				return err
			}
			c, err := diff(cmd, rev1, rev2, dir, flags)
			if err != nil {
				return cli.Failed(err)
			}
			show := c.text
			if o.Output == "markdown" {
				show = c.markdown
			}
			return cmp.Or(cli.Failed(o.Print(cmd.OutOrStdout(), c, show)), c.exitStatus())
		},
	}, "markdown")
	cmd.Flags().StringVar(&flags.nodes, "nodes", "", "the inventory `file` that names the nodes (required)")
	cmd.Flags().BoolVar(&flags.mergeBase, "merge-base", false, "compare with the commit at which REV2 has left REV1, in place of REV1")
	cmd.MarkFlagRequired("nodes") //nolint:errcheck // the flag is defined two lines above
	return cmd
}

// revisions parses the arguments. A revision has no ".." in its name (git-check-ref-format(1)).
func revisions(args []string, mergeBase *bool) (rev1, rev2, dir string, err error) {
	for _, dots := range []string{"...", ".."} {
		if before, after, is := strings.Cut(args[0], dots); is {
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
	return "", "", "", errors.New("name two revisions, like main..HEAD")
}

func (c Comparison) exitStatus() error {
	switch {
	case len(c.Errors) > 0:
		return &cli.ExitError{Code: cli.ExitFailed}
	case len(c.Changes)+len(c.NotCompared) > 0:
		return &cli.ExitError{Code: cli.ExitChanges}
	}
	return nil
}

func diff(cmd *cobra.Command, rev1, rev2, dir string, flags diffFlags) (c Comparison, err error) {
	nodes, err := inventory.Load(flags.nodes)
	if err != nil {
		return c, err
	}
	before, after, err := openSides(rev1, rev2, dir, flags.mergeBase)
	if err != nil {
		return c, err
	}
	m := terminal.NewMeter(cmd.ErrOrStderr(), "compared %d of %d nodes", 2*len(nodes))
	defer m.Clear()
	batch := render.NewBatch(before.tree)
	old, err := surveyFleet(cmd.Context(), before.tree, batch, nodes, m.Step)
	if err != nil {
		return c, fmt.Errorf("at %s: %w", before.Revision, err)
	}
	next, err := surveyFleet(cmd.Context(), after.tree, batch.Beside(after.tree), nodes, m.Step)
	if err != nil {
		return c, fmt.Errorf("at %s: %w", after.Revision, err)
	}
	c = compareSurveys(nodes, old, next)
	c.Refusals = refusals(nodes, old, next, "")
	c.From, c.To = before.comparedRevision, after.comparedRevision
	c.Errors, c.Warnings = at(after.Revision, next.errors.list()), at(before.Revision, old.errors.list())
	c.Warnings = append(c.Warnings, at(after.Revision, guardWarningsByNode(nodes, next))...)
	return c, nil
}

// side is one of the two revisions.
type side struct {
	comparedRevision
	tree   fs.FS
	commit *gitsrc.Commit // nil for the files on the disk
}

// ciLimits allow a whole fleet to be read; all else has the limits of a node.
var ciLimits = gitsrc.Limits{Files: 1 << 24, TotalBytes: 16 << 30}

func openSides(rev1, rev2, dir string, mergeBase bool) (before, after side, err error) {
	if mergeBase && (onDisk(rev1) || onDisk(rev2)) {
		return before, after, errors.New("--merge-base: the files on the disk have none; name two commits")
	}
	var repository *gitsrc.Repository
	if !onDisk(rev1) || !onDisk(rev2) {
		if repository, err = gitsrc.OpenRepository(dir, ciLimits); err != nil {
			return before, after, err
		}
	}
	if before, err = openSide(repository, rev1, dir); err != nil {
		return before, after, err
	}
	if after, err = openSide(repository, rev2, dir); err != nil || !mergeBase {
		return before, after, err
	}
	base, err := repository.MergeBase(before.commit, after.commit)
	if err != nil {
		return before, after, err
	}
	return commitSide(rev1+" (merge base)", base), after, nil
}

// onDisk reports whether a revision means the files in the folder. A branch of the name WORKTREE is heads/WORKTREE.
func onDisk(revision string) bool { return revision == "." || revision == "WORKTREE" }

func openSide(repository *gitsrc.Repository, revision, dir string) (side, error) {
	if onDisk(revision) {
		root, err := os.OpenRoot(dir) // and never closed: it is read until the end
		if err != nil {
			return side{}, err
		}
		return side{comparedRevision: comparedRevision{Revision: "WORKTREE", Subject: "the files on the disk"}, tree: onDiskAt(root)}, nil
	}
	commit, err := repository.Commit(revision)
	if err != nil {
		return side{}, err
	}
	return commitSide(revision, commit), nil
}

func commitSide(revision string, commit *gitsrc.Commit) side {
	return side{comparedRevision: comparedRevision{revision, commit.Hash, commit.Subject}, tree: commit.FS(), commit: commit}
}

// compareSurveys compares the Pods of each node.
func compareSurveys(nodes []nodeselect.Node, old, next *survey) Comparison {
	c := Comparison{Nodes: len(nodes), NotCompared: []string{}, Changes: []comparedChange{}}
	known := map[string]int{}
	for _, node := range nodes {
		after, ok := next.sets[node.Name]
		if !ok {
			continue // there is an error for it
		}
		before := old.sets[node.Name]
		if old.broken(node.Name) {
			c.NotCompared = append(c.NotCompared, node.Name)
			continue
		}
		changes := changesOf(before, after)
		for _, change := range changes {
			c.add(node.Name, change, known)
		}
		c.Downtimes = addDowntimes(c.Downtimes, node.Name, explain.Downtimes(changes))
		if len(changes) > 0 {
			c.ChangedNodes++
		}
	}
	c.sort()
	return c
}
