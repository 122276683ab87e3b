package repocmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
)

// RenderResult is the output of perch render.
type RenderResult struct {
	Node      string             `json:"node"`
	Digest    string             `json:"digest"`
	Manifests []renderedManifest `json:"manifests"`
}

type renderedManifest struct {
	File    string         `json:"file"`
	Pod     string         `json:"pod"`
	Overlay string         `json:"overlay"`
	Digest  string         `json:"digest"`
	Wave    int            `json:"wave"`
	Content map[string]any `json:"content"`
}

// NewRender returns the render command.
func NewRender(o *cli.Options) *cobra.Command {
	var node nodeselect.Node
	var samples sampleVars
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:   "render DIR",
		Short: "Print a node's manifests from a fleet repository",
		Long: `Select a node's overlays from the fleet repository in DIR, then render, validate and print them. The command needs no
agent configuration or node, so you can run it before you push. If the fleet file lists the node, its labels are
the default for --label, and its variables take precedence over --var.

With -o kubeadm, the command prints the control-plane settings that differ from kubeadm's defaults, as fields of a
ClusterConfiguration. kubeadm upgrade and kubeadm join generate manifests from the ClusterConfiguration, not from the
repository, so any setting that is missing there is lost in the next upgrade. A comment lists the flags and volumes that
a ClusterConfiguration cannot express, such as those that use ConfigMaps or Secrets.`,
		Example: `  perch render examples/fleet --node cp-1 --label node-role.kubernetes.io/control-plane=

  # List the files that a node would get
  perch render . --node edge-7 -o json | jq -r '.manifests[].file'

  # Before kubeadm upgrade, merge the output into data.ClusterConfiguration
  perch render . --node cp-1 -o kubeadm
  kubectl -n kube-system edit configmap kubeadm-config`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := node.Validate(); err != nil {
				return cli.WithExitCode(cli.ExitUsage, err)
			}
			tree, err := openCluster(cmd.Context(), args[0])
			if err != nil {
				return cli.WrapFailure(err)
			}
			files := tree.Files
			if entry, isListed := review.ReadFleetFile(files).FindNode(node.Name); isListed && !cmd.Flags().Changed("label") {
				node.Labels = entry.Labels
			}
			manifests, err := agent.RenderManifests(cmd.Context(), files, review.ApplySamples(node, nodeselect.Vars(samples)))
			if err != nil {
				return cli.WrapFailure(err)
			}
			if o.Output == "kubeadm" {
				return cli.WrapFailure(writeKubeadmConfig(cmd.OutOrStdout(), node.Name, manifests))
			}
			r, err := newRenderResult(node.Name, manifests)
			if err != nil {
				return cli.WrapFailure(err)
			}
			return cli.WrapFailure(o.Print(cmd.OutOrStdout(), r, func(out io.Writer) error { return writeManifests(out, manifests) }))
		},
	}, "kubeadm")
	cmd.Flags().StringVar(&node.Name, "node", "", "node `name` (required)")
	cmd.Flags().StringToStringVarP(&node.Labels, "label", "l", nil, "node label as `key=value`; may be repeated")
	samples.addFlag(cmd)
	cmd.MarkFlagRequired("node") //nolint:errcheck // The flag is defined above.
	return cmd
}

func newRenderResult(node string, manifests render.Manifests) (RenderResult, error) {
	r := RenderResult{Node: node, Digest: manifests.Digest(), Manifests: []renderedManifest{}}
	for _, m := range manifests {
		var content map[string]any
		if err := yaml.Unmarshal(m.Content(), &content); err != nil {
			return r, fmt.Errorf("decode manifest %s: %w", m.File, err)
		}
		r.Manifests = append(r.Manifests, renderedManifest{m.File, m.String(), m.Overlay, m.Digest, m.Wave(), content})
	}
	return r, nil
}

func writeKubeadmConfig(out io.Writer, node string, manifests render.Manifests) error {
	fields, err := scaffold.GenerateKubeadmConfig(node, manifests)
	if err != nil {
		return err
	}
	w := &terminal.Writer{Out: out}
	if scaffold.IsEtcdHost(manifests) && len(fields) > 0 {
		w.Printf("# Node %s is an etcd host. Add these fields to its own kubeadm configuration file, not to the ConfigMap kubeadm-config.\n", node)
	}
	omitted := scaffold.ListKubeadmOmissions(node, manifests)
	if len(omitted) > 0 {
		w.Printf("# Warning: a ClusterConfiguration cannot express these settings, so kubeadm upgrade and kubeadm join start the control plane without them:\n")
		for _, item := range omitted {
			w.Printf("#   %s\n", item)
		}
	}
	if scaffold.HasClusterStateArg(manifests) {
		w.Printf("# Warning: do not give initial-cluster-state: existing to kubeadm init, because etcd cannot create a cluster with it.\n" +
			"# For a new cluster, leave out that argument and etcd-servers, and add both to the ConfigMap kubeadm-config afterward.\n")
	}
	switch {
	case len(fields) > 0:
		w.Printf("# Fields of kubeadm's ClusterConfiguration (kubeadm.k8s.io/v1beta4), derived from the manifests of node %s.\n"+
			"# Pass other settings, such as resources or additional containers, as patches: kubeadm upgrade apply --patches.\n%s", node, fields)
	case len(omitted) == 0:
		w.Printf("# The control plane of node %s has no flags, environment variables or host paths beyond kubeadm's defaults.\n", node)
	}
	return w.Err
}

// writeManifests writes the manifests as a YAML stream, with a comment that gives the file name of each.
func writeManifests(out io.Writer, manifests render.Manifests) error {
	w := &terminal.Writer{Out: out}
	for _, m := range manifests {
		w.Printf("---\n# %s\n%s", m.File, m.Data)
	}
	return w.Err
}
