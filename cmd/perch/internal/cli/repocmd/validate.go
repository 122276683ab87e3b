// Package repocmd has the commands about a fleet repository. They need neither a node nor a cluster.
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

// Validation is what validate prints.
type Validation struct {
	Valid    bool              `json:"valid"`
	Error    string            `json:"error,omitempty"` // of perch.yaml itself, or of base
	Overlays []overlayValidity `json:"overlays"`
	Refusals []finding         `json:"refusals"` // changes since another revision that the nodes would refuse
	Warnings []finding         `json:"warnings"`

	Downtimes []nodesDowntime `json:"downtimes,omitempty"` // for the changes since another revision; without one, those that a setting would shorten
}

type overlayValidity struct {
	Path  string   `json:"path"`
	Pods  []string `json:"pods"`
	Error string   `json:"error,omitempty"`
}

func NewValidate(o *cli.Options) *cobra.Command {
	var node, nodes, from string
	var kubelet kubeletVersion
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "validate DIR",
		Short: "Check every overlay of a fleet repository as each node would",
		Long: `validate reads perch.yaml and renders and checks every overlay that it names, whichever node it is for. It needs no
configuration and no node, so it can run before a merge. It exits with 1 if anything is wrong.

Whether two overlays that go to one node fit together depends on the node. With --nodes, which names an inventory, what
every node would run is rendered and checked as a whole, and what is wrong on many nodes is reported once. The inventory is a
file such as

  apiVersion: perch/v1alpha1
  kind: Inventory
  nodes:
  - name: cp-1
    labels: {node-role.kubernetes.io/control-plane: ""}

or what kubectl get nodes -o yaml prints. Its labels have to be those of node.labels in the agents' configuration: an agent
knows no others, also if its node has more of them in Kubernetes.

An older kubelet refuses some fields of Pods that a newer one takes, and ends a Pod whose file it refuses. A node's agent checks
by the version of its own kubelet; --kubelet names the oldest of the fleet, so that this shows before a merge.

With --since it also says which changes since that revision the nodes would refuse, like an etcd that goes back to an older
version: each revision may be valid, and the way between them not. And it says for how long an API server or an etcd is down
for these changes. Without --since it names the settings that would shorten this.`,
		Example: `  perch validate examples/fleet

  # What every node would run, before a merge
  perch validate . --nodes nodes.yaml

  # Would a node refuse what this branch changes?
  perch validate . --nodes nodes.yaml --since origin/main

  # The same for a fleet whose oldest kubelet is 1.34
  perch validate . --nodes nodes.yaml --kubelet v1.34

  # Which nodes does each error concern?
  perch validate . --nodes nodes.yaml -o json | jq -r '.errors[] | .message, .nodes[]'`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			tree, err := os.OpenRoot(args[0])
			if err != nil {
				return cli.Failed(err)
			}
			defer tree.Close() //nolint:errcheck // opened for reading: nothing is lost
			before, err := since(from, args[0])
			if err != nil {
				return cli.Failed(err)
			}
			files := onDiskAt(tree)
			if nodes != "" {
				v, err := validateFleet(cmd.Context(), files, before, nodes, kubelet, cmd.ErrOrStderr())
				if err != nil {
					return cli.Failed(err)
				}
				v.Warnings = append(v.Warnings, files.tooLarge()...)
				return printValidation(o, cmd, v, v.text, v.Valid)
			}
			v, err := validateTree(cmd.Context(), files, before, node, kubelet)
			if err != nil {
				return cli.Failed(err)
			}
			v.Warnings = append(v.Warnings, files.tooLarge()...)
			return printValidation(o, cmd, v, v.text, v.Valid)
		},
	})
	cmd.Flags().StringVar(&node, "node", anyNode, "check as the node with this `name` would")
	cmd.Flags().StringVar(&nodes, "nodes", "", "check what each node of this inventory `file` would run, as a whole")
	cmd.Flags().StringVar(&from, "since", "", "say also what the nodes would refuse of the changes since this `revision`")
	cmd.Flags().Var(&kubelet, "kubelet", "check as a kubelet of this `version` would (default: the newest that perch knows)")
	cmd.MarkFlagsMutuallyExclusive("node", "nodes")
	return cmd
}

// printValidation prints the findings, and exits with 1 unless the repository is valid.
func printValidation(o *cli.Options, cmd *cobra.Command, data any, text func(io.Writer) error, valid bool) error {
	err := o.Print(cmd.OutOrStdout(), data, text)
	if err == nil && !valid {
		return &cli.ExitError{Code: cli.ExitFailed}
	}
	return cli.Failed(err)
}

func validateTree(ctx context.Context, tree fs.FS, before side, node string, kubelet kubeletVersion) (v Validation, err error) {
	v = Validation{Valid: true, Overlays: []overlayValidity{}, Refusals: []finding{}, Warnings: []finding{}}
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		v.Error, v.Valid = fmt.Sprintf("read the fleet file at the root of the repository: %v", err), false
		return v, nil
	}
	fleet, err := nodeselect.Parse(data)
	if err != nil {
		v.Error, v.Valid = err.Error(), false
		return v, nil
	}
	if err := scaffold.CheckBase(tree); err != nil {
		v.Error, v.Valid = err.Error(), false
	}
	sets := map[string]render.Manifests{}
	for _, overlay := range fleet.Overlays {
		result := overlayValidity{Path: overlay.Path, Pods: []string{}}
		name := node
		if name == anyNode {
			name = defaultNodeName(overlay)
		}
		manifests, err := render.Overlays(ctx, tree, []string{overlay.Path}, name)
		if err == nil {
			err = cmp.Or(kubelet.refuses(manifests), scaffold.CheckPods(tree, manifests))
		}
		if err != nil {
			result.Error, v.Valid = err.Error(), false
		} else {
			sets[overlay.Path] = manifests
		}
		for _, manifest := range manifests {
			result.Pods = append(result.Pods, manifest.String())
		}
		v.Overlays = append(v.Overlays, result)
	}
	var warnings findings
	(&unmatched{tree: tree}).warn(fleet, sets, &warnings)
	v.Warnings = append(warnings.list(), guardWarningsByOverlay(fleet, sets)...)
	var old map[string]render.Manifests
	if before.tree != nil {
		var broken []finding
		if old, broken, err = byOverlay(ctx, before, fleet); err != nil {
			return v, err
		}
		v.Warnings = append(v.Warnings, broken...)
		v.Refusals = refusedByOverlay(old, sets, fleet, kubelet)
		v.Valid = v.Valid && len(v.Refusals) == 0
	}
	for _, overlay := range fleet.Overlays {
		v.Downtimes = addDowntimes(v.Downtimes, "", downtimesSince(old, overlay.Path, sets[overlay.Path]))
	}
	return v, nil
}

func (v Validation) text(out io.Writer) error {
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
