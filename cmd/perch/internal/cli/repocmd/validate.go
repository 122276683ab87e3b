// Package repocmd implements the commands that operate on a fleet repository. They need neither a node nor a cluster.
package repocmd

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
)

// Validation is the output of perch validate without an inventory.
type Validation struct {
	Valid bool `json:"valid"`
	// Error describes a problem in the fleet file or the base.
	Error    string          `json:"error,omitempty"`
	Overlays []overlayResult `json:"overlays"`
	// Refusals lists the changes since the --since revision that the nodes would refuse.
	Refusals []review.Finding `json:"refusals"`
	Warnings []review.Finding `json:"warnings"`

	// Downtimes lists the downtimes caused by the changes since the --since revision. Without --since, it lists the
	// downtimes that a setting could reduce.
	Downtimes []review.Downtime `json:"downtimes,omitempty"`
	Caveats
	// Clusters has the results of the clusters below one at the root of the repository. Valid covers them too.
	Clusters []clusterValidation `json:"clusters,omitempty"`

	// since is the value of --since.
	since string
}

type overlayResult struct {
	Path  string   `json:"path"`
	Pods  []string `json:"pods"`
	Error string   `json:"error,omitempty"`
}

type validateFlags struct {
	node, since string
	inventory   inventoryFlags
	kubelet     kubeletVersion
	checkFlags  engineFlag
}

// NewValidate returns the validate command.
func NewValidate(o *cli.Options) *cobra.Command {
	var flags validateFlags
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "validate [DIR]",
		Short: "Validate the overlays of a fleet repository",
		Long: `Render and validate every overlay listed in the fleet file (perch.yaml) in DIR, regardless of the nodes that it
selects. The command needs no agent configuration or node, so it can run before a merge. It exits with code 1 if it finds
errors. DIR defaults to the cluster or repository that contains the current directory. If DIR has no fleet file, or is
the root of the repository, the command checks all fleet files below it, and groups the results by cluster.

The command also fails if a new or changed file of a ConfigMap has an encryption key, a private key or the credential of a
kubeconfig, unless the fleet file sets allowPlainSecrets. Without --since, it compares such a file with the upstream branch,
or with HEAD if there is none.

It checks the agent settings of the fleet file too, and that their credentials are encrypted. It needs no key for that.

Whether overlays conflict depends on which of them a node combines. If there is an inventory, the complete set of
manifests is rendered and validated for each of its nodes, and an error that affects many nodes is reported once. The
inventory is the nodes field of the fleet file or, with --nodes, a file such as this:

  apiVersion: perch/v1alpha1
  kind: Inventory
  nodes:
  - name: cp-1
    labels: {node-role.kubernetes.io/control-plane: ""}

The output of kubectl get nodes -o yaml is also accepted; workers that the repository does not provide for are skipped.
The labels must match node.labels in each agent configuration, because the agent does not use the labels of its Node
object. For variables that nodes set in their agent configuration, pass sample values with --var, or as vars in the
inventory.

An older kubelet rejects some Pod fields that a newer one accepts, and terminates a Pod whose manifest it rejects. Each
agent validates against the version of its own kubelet. Set --kubelet to the oldest version in the fleet to catch such
errors before a merge.

With --check-flags, etcd and the Kubernetes components parse their arguments in their own images, as in a rehearsal on a
node. This finds misspelled and removed flags and feature gates. The containers have no network and no mounts. With
--since, only the components that have changed are run. An image that cannot be pulled is an error.

With --since, the command also reports the changes since that revision that nodes would refuse, such as an etcd
downgrade; two revisions can each be valid while the change between them is not. It also estimates the API server and
etcd downtime that the changes cause, and lists those that cannot be undone or that an override allows. Without --since,
it lists the settings that would reduce such downtime. The text only counts the warnings that the --since revision already
has, unless they bear on the safety of a change.

If barriers divide the changes into steps, --since lists the steps and checks each of them. It fails if nodes could not
keep their order, for example because they were squashed or the branch is behind that revision.`,
		Example: `  perch validate
  perch validate examples/fleet

  # Validate the nodes of an inventory file instead of those in the fleet file
  perch validate . --nodes nodes.yaml

  # Validate nodes with generated names, which set node.vars themselves
  perch validate . --var ip=192.0.2.1

  # Check whether any node would refuse the changes on this branch
  perch validate . --since origin/main

  # Also let the changed components check their flags
  perch validate . --since origin/main --check-flags docker

  # Validate for a fleet whose oldest kubelet is 1.34
  perch validate . --kubelet v1.34

  # List the nodes affected by each error
  perch validate . --nodes nodes.yaml -o json | jq -r '.errors[] | .message, .nodes[]'`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, isFound := findRepositoryDir()
			if len(args) > 0 {
				dir = args[0]
			} else if !isFound {
				return errNotInRepository // An error without an exit code is a usage error.
			}
			result, err := runValidate(cmd, dir, flags)
			if errors.Is(err, errInventoryOfSeveralClusters) {
				return err
			}
			if err != nil {
				return cli.WrapFailure(err)
			}
			err = o.Print(cmd.OutOrStdout(), result, result.printText)
			if err == nil && !result.isValid() {
				return &cli.ExitError{Code: cli.ExitFailed}
			}
			return cli.WrapFailure(err)
		},
	})
	cmd.Flags().StringVar(&flags.node, "node", review.PlaceholderNodeName, "node `name` to render each overlay with, instead of using an inventory")
	flags.inventory.addFlags(cmd)
	cmd.Flags().StringVar(&flags.since, "since", "", "also report the changes since this `revision` that nodes would refuse")
	cmd.Flags().Var(&flags.kubelet, "kubelet", "kubelet `version` to validate against (default: the newest supported version)")
	cmd.Flags().Var(&flags.checkFlags, "check-flags", "let the components check their flags in their images, with this `engine`: docker or podman")
	cmd.MarkFlagsMutuallyExclusive("node", "nodes")
	return cmd
}

var errNotInRepository = errors.New("the current directory is not in a fleet repository; change to one, or pass its directory as DIR")

func runValidate(cmd *cobra.Command, dir string, flags validateFlags) (validationResult, error) {
	after, err := review.OpenRevision(dir, review.WorkTree)
	if err != nil {
		return nil, err
	}
	var before *review.Revision
	if flags.since != "" {
		since, err := review.OpenRevision(dir, flags.since)
		if err != nil {
			return nil, fmt.Errorf("--since: %w", err)
		}
		before = &since
	}
	clusters, warnings, err := findClusters(cmd.Context(), before, after, flags.inventory)
	if err != nil {
		return nil, err
	}
	nested, nestedWarnings, err := findNestedClusters(cmd.Context(), before, after, flags)
	if err != nil {
		return nil, err
	}
	warnings = append(warnings, nestedWarnings...)
	warnings = append(warnings, review.CheckTrackedFiles(after)...)
	if before != nil {
		idle, err := review.CheckCancellations(cmd.Context(), *before, after)
		if err != nil {
			return nil, fmt.Errorf("--since: %w", err)
		}
		warnings = append(warnings, idle...)
	}
	if len(clusters) > 0 {
		return validateClusters(cmd, clusters, flags, warnings)
	}
	result, err := validateCluster(cmd, review.Cluster{Before: before, After: after}, flags, warnings)
	if err != nil || len(nested) == 0 {
		return result, err
	}
	below, err := validateClusters(cmd, nested, flags, nil)
	return rootValidation{root: result, below: below}, err
}

// validateCluster checks one cluster, and adds the given warnings to the result.
func validateCluster(cmd *cobra.Command, cluster review.Cluster, flags validateFlags, warnings []review.Finding) (clusterResult, error) {
	options := flags.inventory.toOptions()
	options.KubeletVersion = string(flags.kubelet)
	options.MarkKnownAdvice = true
	options.RejectNewCredentials = true
	options.Containers = flags.checkFlags.engine
	// The form of the output depends on the inventory, so it must not change with the nodes of the earlier revision.
	usesListedNodes := !cmd.Flags().Changed("node") && len(review.ReadFleetFile(cluster.After.Files).Nodes) > 0
	options.OverlaysOnly = options.InventoryFile == "" && !usesListedNodes
	if flags.node != review.PlaceholderNodeName {
		options.NodeName = flags.node
	}
	report, err := runReview(cmd, options, cluster.Before, cluster.After)
	report.Warnings = append(report.Warnings, setRevision(flags.since, report.DescribeNotCompared())...)
	report.Warnings = append(report.Warnings, warnings...)
	if report.Nodes == 0 {
		return newValidation(report, flags.since), err
	}
	return newFleetValidation(report, flags.since), err
}

// runReview checks a revision, and shows the progress on a terminal.
func runReview(cmd *cobra.Command, options review.Options, before *review.Revision, after review.Revision) (review.Report, error) {
	meter := terminal.NewMeter(cmd.ErrOrStderr(), "rendered %d of %d sets of manifests", 0)
	defer meter.Clear()
	options.OnProgress = meter.Set
	engine, err := review.NewEngine(options)
	if err != nil {
		return review.Report{}, err
	}
	return engine.Review(cmd.Context(), before, after)
}

func newValidation(report review.Report, since string) Validation {
	v := Validation{
		Valid:     report.IsValid(),
		Overlays:  []overlayResult{},
		Refusals:  report.Refusals,
		Warnings:  report.Warnings,
		Downtimes: report.Downtimes,
		Caveats:   newCaveats(report),
		since:     since,
	}
	if report.RepositoryErr != nil {
		v.Error = report.RepositoryErr.Error()
	}
	for _, result := range report.Results {
		overlay := overlayResult{Path: result.Overlay, Pods: []string{}}
		if result.Err != nil {
			overlay.Error = result.Err.Error()
		}
		for _, manifest := range result.Manifests {
			overlay.Pods = append(overlay.Pods, manifest.String())
		}
		v.Overlays = append(v.Overlays, overlay)
	}
	return v
}

func (v Validation) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	if v.Error != "" {
		w.Printf("%s\n", v.Error)
	}
	for _, overlay := range v.Overlays {
		if overlay.Error != "" {
			w.Printf("%s: invalid\n%s\n", overlay.Path, overlay.Error)
			continue
		}
		w.Printf("%s: valid, %d Pods\n", overlay.Path, len(overlay.Pods))
	}
	printFindings(w, "", v.Refusals, 0)
	v.printFindings(w, 0)
	printWarnings(w, v.Warnings, v.since, 0)
	printFindings(w, "", downtimeFindings(v.Downtimes), 0)
	return w.Err
}
