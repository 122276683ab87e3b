package repocmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

type upgradeFlags struct {
	to, etcd        string
	via             []string
	images          map[string]string
	noEmulation     bool
	noFastRestarts  bool
	apiServersFirst bool
	record          bool
	dryRun          bool
	inventory       inventoryFlags
}

// NewUpgrade returns the upgrade command.
func NewUpgrade(o *cli.Options) *cobra.Command {
	var flags upgradeFlags
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "upgrade [DIR] --to VERSION",
		Short: "Plan an upgrade of Kubernetes and etcd, and edit a fleet repository for its next step",
		Long: `Print the remaining steps of an upgrade, edit the files in DIR for the first of them, and print the command that
commits it. Run the command again after each commit, and open one pull request for each step. DIR is the directory of a
fleet file in a clone without uncommitted changes, and defaults to the one that contains the current directory. A file that
another cluster reads is never edited. The command needs no node or network access, so it does not check that the images
exist.

etcd is upgraded first, and both etcd and Kubernetes move one minor version at a time. A minor upgrade of Kubernetes has
two steps. The first runs the new binaries with --emulated-version, and git revert undoes it. The second removes that
flag, and is final. In a kubeadm cluster, run the printed kubeadm commands before the next minor version, because kubeadm
cannot catch up over three.

The first of those steps replaces the Pods, so it also lists components/fast-restarts in base/kustomization.yaml, and
writes that component if it is missing. It adds shutdown flags to the API server and runs the startup probes every second.
Flags that the repository sets are kept. A step that changes only images stays an update in place.

After a plain kubeadm upgrade, --record sets the images to the versions that the nodes already run, in a single commit.
If their registry has changed too, "perch status" adds --image to the command that it prints.

Every edit is verified by rendering the repository before and after it. If a step cannot be made safely, the command
changes nothing, explains why, and exits with code 4.`,
		Example: `  perch upgrade --to v1.37.2 --etcd 3.7.3

  # Show the plan and the edits without changing a file
  perch upgrade --to v1.37.2 --dry-run

  # Choose the patch release of a minor version on the way
  perch upgrade --to v1.37.2 --via v1.36.3`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			options, err := flags.toOptions()
			if err != nil {
				return err // An error without an exit code is a usage error.
			}
			if cmd.Flags().Changed("api-servers-first") {
				options.APIServersFirst = &flags.apiServersFirst
			}
			dir, _ := findRepositoryDir()
			if len(args) > 0 {
				dir = args[0]
			}
			result, err := runUpgrade(cmd.Context(), dir, options, flags)
			if err != nil {
				return editExitError(err)
			}
			return cmp.Or(cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, result.printText)), result.exitError())
		},
	})
	cmd.Flags().StringVar(&flags.to, "to", "", "Kubernetes `version` to upgrade to, such as v1.37.2")
	cmd.Flags().StringVar(&flags.etcd, "etcd", "", "etcd `version` to upgrade to, such as 3.7.3 (default: etcd is not changed)")
	cmd.Flags().StringSliceVar(&flags.via, "via", nil, "Kubernetes or etcd `version` to use for a minor version on the way; may be repeated")
	cmd.Flags().BoolVar(&flags.noEmulation, "no-emulation", false, "make each minor upgrade of Kubernetes final at once")
	cmd.Flags().BoolVar(&flags.noFastRestarts, "no-fast-restarts", false, "do not enable components/fast-restarts in a step that replaces its Pods")
	cmd.Flags().BoolVar(&flags.apiServersFirst, "api-servers-first", false,
		"upgrade the API servers in steps of their own (default: if a controller manager or scheduler may use a load balancer)")
	cmd.Flags().BoolVar(&flags.record, "record", false, "record the versions that another tool has installed on all nodes, in one step")
	cmd.Flags().StringToStringVar(&flags.images, "image", nil, "with --record, the whole image of a component as `component=image`; may be repeated")
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "print the plan and the edits without changing any file")
	cmd.Flags().StringVar(&flags.inventory.path, "nodes", "", "inventory `file` that lists the nodes to upgrade (default: all nodes and overlays)")
	flags.inventory.samples.addFlag(cmd)
	return cmd
}

func (f upgradeFlags) toOptions() (o upgrade.Options, err error) {
	if f.to == "" && f.etcd == "" {
		return o, errors.New("--to or --etcd is required")
	}
	if f.record && (len(f.via) > 0 || f.apiServersFirst) {
		return o, errors.New("--record makes a single step, so it cannot be combined with --via or --api-servers-first")
	}
	o.NoEmulation = f.noEmulation
	o.NoFastRestarts = f.noFastRestarts
	o.Record = f.record
	if o.Kubernetes, err = parseReleaseFlag("to", f.to, upgrade.KubernetesMajor); err != nil {
		return o, err
	}
	if o.Etcd, err = parseReleaseFlag("etcd", f.etcd, upgrade.EtcdMajor); err != nil {
		return o, err
	}
	o.Images = f.images
	if err := checkImageFlags(o); err != nil {
		return o, err
	}
	for _, text := range f.via {
		via, err := upgrade.ParseRelease(text)
		if err != nil {
			return o, fmt.Errorf("invalid --via %q: %w", text, err)
		}
		isOnTheWayTo := func(target upgrade.Release) bool { return via.Major == target.Major && via.Minor < target.Minor }
		if !isOnTheWayTo(o.Kubernetes) && !isOnTheWayTo(o.Etcd) {
			return o, fmt.Errorf("invalid --via %q: must belong to an earlier minor version than --to or --etcd", text)
		}
		if slices.ContainsFunc(o.Via, func(r upgrade.Release) bool { return r.Major == via.Major && r.Minor == via.Minor }) {
			return o, fmt.Errorf("invalid --via %q: its minor version is given twice", text)
		}
		o.Via = append(o.Via, via)
	}
	return o, nil
}

func checkImageFlags(o upgrade.Options) error {
	targets := map[string]upgrade.Release{
		controlplane.Etcd: o.Etcd, controlplane.APIServer: o.Kubernetes, controlplane.ControllerManager: o.Kubernetes, controlplane.Scheduler: o.Kubernetes,
	}
	for _, name := range slices.Sorted(maps.Keys(o.Images)) {
		target, isComponent := targets[name]
		switch _, err := reference.Parse(o.Images[name]); {
		case !o.Record:
			return errors.New("--image requires --record")
		case !isComponent:
			return fmt.Errorf("invalid --image: the component %q must be one of %s", name, strings.Join(slices.Sorted(maps.Keys(targets)), ", "))
		case target.IsZero():
			return fmt.Errorf("--image for %s requires its version in --to or --etcd", name)
		case err != nil:
			return fmt.Errorf("invalid --image %q: %w", o.Images[name], err)
		}
	}
	return nil
}

// parseReleaseFlag parses the value of a flag. It returns the zero value if the flag is empty.
func parseReleaseFlag(name, text string, major uint) (upgrade.Release, error) {
	if text == "" {
		return upgrade.Release{}, nil
	}
	release, err := upgrade.ParseRelease(text)
	if err == nil && release.Major != major {
		err = fmt.Errorf("must be a %d.x release", major)
	}
	if err != nil {
		return release, fmt.Errorf("invalid --%s %q: %w", name, text, err)
	}
	return release, nil
}

func runUpgrade(ctx context.Context, dir string, options upgrade.Options, flags upgradeFlags) (UpgradeResult, error) {
	if err := refuseLegacyLayout(dir); err != nil {
		return UpgradeResult{}, err
	}
	workTree, err := openCluster(ctx, dir)
	if err != nil {
		return UpgradeResult{}, err
	}
	if options.Shared, err = upgrade.FindSharedFiles(ctx, workTree.Repository(), workTree.Dir()); err != nil {
		return UpgradeResult{}, err
	}
	rootDir, _ := clusterdir.Locate(dir)
	tree := workTree.Files
	renderFleet, err := upgrade.NewRenderer(flags.inventory.toOptions())
	if err != nil {
		return UpgradeResult{}, err
	}

	advice := fmt.Sprintf("commit them, with the trailer %q if they are a step of an upgrade, or discard them", barrierTrailer)
	warnings, canCommit, err := checkCommitted(ctx, dir, tree, renderFleet, advice, flags.dryRun)
	if err != nil {
		return UpgradeResult{}, err
	}

	plan, err := upgrade.Prepare(ctx, tree, renderFleet, options)
	if err != nil {
		return UpgradeResult{}, err
	}
	if !flags.dryRun {
		if err := plan.Edits.InDir(workTree.Dir()).Write(rootDir); err != nil {
			return UpgradeResult{}, err
		}
	}
	plan.Warnings = append(warnings, plan.Warnings...)
	result := newUpgradeResult(plan, options, flags.dryRun)
	if canCommit && len(plan.Edits) > 0 && !flags.dryRun {
		var files []string
		for _, edit := range plan.Edits {
			files = append(files, edit.File)
		}
		for _, file := range plan.NewInputs {
			files = lists.AppendUnique(files, file)
		}
		result.Commit = formatCommitCommand(dir, plan.Steps[0].Subject, !plan.Steps[0].IsRecord, files)
		if len(plan.NewInputs) > 0 {
			result.Commit = formatGitCommand(dir, []string{"add"}, plan.NewInputs...) + " && " + result.Commit
		}
	}
	return result, nil
}
