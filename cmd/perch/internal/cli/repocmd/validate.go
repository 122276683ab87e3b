// Package repocmd implements the commands that operate on a fleet repository. They need neither a node nor a cluster.
package repocmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// Validation is the output of perch validate without an inventory.
type Validation struct {
	Valid bool `json:"valid"`
	// Error describes a problem in the fleet file or the base.
	Error    string          `json:"error,omitempty"`
	Overlays []overlayResult `json:"overlays"`
	// Refusals lists the changes since the --since revision that the nodes would refuse.
	Refusals []finding `json:"refusals"`
	Warnings []finding `json:"warnings"`

	// Downtimes lists the downtimes caused by the changes since the --since revision. Without --since, it lists the
	// downtimes that a setting could reduce.
	Downtimes []sharedDowntime `json:"downtimes,omitempty"`
}

type overlayResult struct {
	Path  string   `json:"path"`
	Pods  []string `json:"pods"`
	Error string   `json:"error,omitempty"`
}

// NewValidate returns the validate command.
func NewValidate(o *cli.Options) *cobra.Command {
	var node, sinceRevision string
	var inventory inventoryFlags
	var kubelet kubeletVersion
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "validate DIR",
		Short: "Validate the overlays of a fleet repository",
		Long: `Render and validate every overlay listed in the fleet file (perch.yaml) in DIR, regardless of the nodes that it
selects. The command needs no agent configuration or node, so it can run before a merge. It exits with code 1 if it finds
errors.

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

With --since, the command also reports the changes since that revision that nodes would refuse, such as an etcd
downgrade; two revisions can each be valid while the change between them is not. It also estimates the API server and
etcd downtime that the changes cause. Without --since, it lists the settings that would reduce such downtime.`,
		Example: `  perch validate examples/fleet

  # Validate the nodes of an inventory file instead of those in the fleet file
  perch validate . --nodes nodes.yaml

  # Validate nodes with generated names, which set node.vars themselves
  perch validate . --var ip=192.0.2.1

  # Check whether any node would refuse the changes on this branch
  perch validate . --since origin/main

  # Validate for a fleet whose oldest kubelet is 1.34
  perch validate . --kubelet v1.34

  # List the nodes affected by each error
  perch validate . --nodes nodes.yaml -o json | jq -r '.errors[] | .message, .nodes[]'`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			tree, err := os.OpenRoot(args[0])
			if err != nil {
				return cli.WrapFailure(err)
			}
			defer tree.Close() //nolint:errcheck // The root is only read.
			before, err := openSinceRevision(sinceRevision, args[0])
			if err != nil {
				return cli.WrapFailure(err)
			}
			files := newCheckout(tree)
			usesListedNodes := !cmd.Flags().Changed("node") && len(readFleetFile(files).Nodes) > 0
			if inventory.path != "" || usesListedNodes {
				v, err := validateFleet(cmd.Context(), files, before, inventory, kubelet, cmd.ErrOrStderr())
				if err != nil {
					return cli.WrapFailure(err)
				}
				v.Warnings = append(v.Warnings, files.largeFileWarnings()...)
				return printValidation(o, cmd, v, v.printText, v.Valid)
			}
			v, err := validateTree(cmd.Context(), files, before, node, inventory.samples, kubelet)
			if err != nil {
				return cli.WrapFailure(err)
			}
			v.Warnings = append(v.Warnings, files.largeFileWarnings()...)
			return printValidation(o, cmd, v, v.printText, v.Valid)
		},
	})
	cmd.Flags().StringVar(&node, "node", placeholderNodeName, "node `name` to render each overlay with, instead of using an inventory")
	cmd.Flags().StringVar(&inventory.path, "nodes", "", "inventory `file` that lists the nodes (default: the nodes in the fleet file)")
	inventory.samples.addFlag(cmd)
	cmd.Flags().StringVar(&sinceRevision, "since", "", "also report the changes since this `revision` that nodes would refuse")
	cmd.Flags().Var(&kubelet, "kubelet", "kubelet `version` to validate against (default: the newest supported version)")
	cmd.MarkFlagsMutuallyExclusive("node", "nodes")
	return cmd
}

// printValidation prints the result, and returns an error with exit code 1 if the repository is invalid.
func printValidation(o *cli.Options, cmd *cobra.Command, data any, printText func(io.Writer) error, valid bool) error {
	err := o.Print(cmd.OutOrStdout(), data, printText)
	if err == nil && !valid {
		return &cli.ExitError{Code: cli.ExitFailed}
	}
	return cli.WrapFailure(err)
}

func validateTree(ctx context.Context, tree fs.FS, before revisionTree, node string, samples sampleVars, kubelet kubeletVersion) (v Validation, err error) {
	v = Validation{Valid: true, Overlays: []overlayResult{}, Refusals: []finding{}, Warnings: []finding{}}
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		v.Error = fmt.Sprintf("read the fleet file at the root of the repository: %v", err)
		v.Valid = false
		return v, nil
	}
	fleet, err := nodeselect.Parse(data)
	if err != nil {
		v.Error = err.Error()
		v.Valid = false
		return v, nil //nolint:nilerr // The result carries the error.
	}
	if err := scaffold.CheckBase(tree); err != nil {
		v.Error = err.Error()
		v.Valid = false
	}
	sets := map[string]render.Manifests{}
	for _, overlay := range fleet.Overlays {
		result := overlayResult{Path: overlay.Path, Pods: []string{}}
		name := chooseNodeName(node, overlay)
		manifests, err := render.OverlaysWithVariables(ctx, tree, []string{overlay.Path}, name, samples.variablesFor(fleet, name))
		if err == nil {
			err = cmp.Or(kubelet.checkPods(manifests), scaffold.CheckPods(tree, manifests))
		}
		if err != nil {
			result.Error = suggestSampleVars(err).Error()
			v.Valid = false
		} else {
			sets[overlay.Path] = manifests
		}
		for _, manifest := range manifests {
			result.Pods = append(result.Pods, manifest.String())
		}
		v.Overlays = append(v.Overlays, result)
	}
	var warnings findingSet
	(&unmatchedChecker{tree: tree}).collectWarnings(fleet, sets, &warnings)
	v.Warnings = append(warnings.list(), collectGuardWarningsByOverlay(fleet, sets)...)
	v.Warnings = append(v.Warnings, collectGracefulWarningsByOverlay(fleet, sets)...)
	var old map[string]render.Manifests
	if before.tree != nil {
		var uncheckedOverlays []finding
		if old, uncheckedOverlays, err = renderByOverlay(ctx, before, fleet, node, samples); err != nil {
			return v, err
		}
		v.Warnings = append(v.Warnings, uncheckedOverlays...)
		v.Refusals = findRefusalsByOverlay(old, sets, fleet, kubelet)
		v.Valid = v.Valid && len(v.Refusals) == 0
	}
	for _, overlay := range fleet.Overlays {
		v.Downtimes = addDowntimes(v.Downtimes, "", estimateDowntimes(old, overlay.Path, sets[overlay.Path]))
	}
	return v, nil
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
	printFindings(w, "warning: ", v.Warnings, 0)
	printFindings(w, "", downtimeFindings(v.Downtimes), 0)
	return w.Err
}
