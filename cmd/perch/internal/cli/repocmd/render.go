package repocmd

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/agent"
)

// Rendered is what render prints.
type Rendered struct {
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

func NewRender(o *cli.Options) *cobra.Command {
	var node nodeselect.Node
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:   "render DIR",
		Short: "Print the manifests that a fleet repository means for a node",
		Long: `render reads the fleet repository in a folder, selects the overlays for a node, renders and checks them, and prints
the result. It needs no configuration and no node: run it before you push.

With -o kubeadm it prints what the control plane has beyond kubeadm's own defaults, as the fields of kubeadm's ClusterConfiguration. kubeadm upgrade and join
write manifests by that, and know nothing of the repository: what is missing there is gone after the next upgrade. A comment names the flags
and volumes that a ClusterConfiguration cannot hold, such as those of ConfigMaps and Secrets.`,
		Example: `  perch render examples/fleet --node cp-1 --label node-role.kubernetes.io/control-plane=

  # Which files would a node get?
  perch render . --node edge-7 -o json | jq -r '.manifests[].file'

  # Before kubeadm upgrade: merge this into data.ClusterConfiguration
  perch render . --node cp-1 -o kubeadm
  kubectl -n kube-system edit configmap kubeadm-config`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := node.Validate(); err != nil {
				return cli.Exit(cli.ExitUsage, err)
			}
			tree, err := os.OpenRoot(args[0])
			if err != nil {
				return cli.Failed(err)
			}
			defer tree.Close() //nolint:errcheck // opened for reading: nothing is lost
			manifests, err := agent.RenderManifests(cmd.Context(), onDiskAt(tree), node)
			if err != nil {
				return cli.Failed(err)
			}
			if o.Output == "kubeadm" {
				return cli.Failed(writeForKubeadm(cmd.OutOrStdout(), node.Name, manifests))
			}
			r, err := newRendered(node.Name, manifests)
			if err != nil {
				return cli.Failed(err)
			}
			return cli.Failed(o.Print(cmd.OutOrStdout(), r, func(out io.Writer) error { return writeManifests(out, manifests) }))
		},
	}, "kubeadm")
	cmd.Flags().StringVar(&node.Name, "node", "", "the node's `name` (required)")
	cmd.Flags().StringToStringVarP(&node.Labels, "label", "l", nil, "one of the node's labels, as `key=value`; may be repeated")
	cmd.MarkFlagRequired("node") //nolint:errcheck // the flag is defined one line above
	return cmd
}

func newRendered(node string, manifests render.Manifests) (Rendered, error) {
	r := Rendered{Node: node, Digest: manifests.Digest(), Manifests: []renderedManifest{}}
	for _, m := range manifests {
		var content map[string]any
		if err := yaml.Unmarshal(m.Content(), &content); err != nil {
			return r, fmt.Errorf("decode manifest %s: %w", m.File, err)
		}
		r.Manifests = append(r.Manifests, renderedManifest{m.File, m.String(), m.Overlay, m.Digest, m.Wave(), content})
	}
	return r, nil
}

func writeForKubeadm(out io.Writer, node string, manifests render.Manifests) error {
	fields, err := scaffold.GenerateKubeadmConfig(node, manifests)
	if err != nil {
		return err
	}
	w := &terminal.Writer{Out: out}
	omitted := scaffold.ListKubeadmOmissions(node, manifests)
	if len(omitted) > 0 {
		w.Printf("# Warning: these cannot be in a ClusterConfiguration, so kubeadm upgrade and kubeadm join start the control plane without them:\n")
		for _, item := range omitted {
			w.Printf("#   %s\n", item)
		}
	}
	switch {
	case len(fields) > 0:
		w.Printf("# Fields of kubeadm's ClusterConfiguration (kubeadm.k8s.io/v1beta4), by the manifests of node %s. What else they have, such as resources or further\n"+
			"# containers, kubeadm takes as patches: kubeadm upgrade apply --patches.\n%s", node, fields)
	case len(omitted) == 0:
		w.Printf("# The control plane of node %s has no flag, variable or folder of the host that kubeadm would not give it by itself.\n", node)
	}
	return w.Err
}

// writeManifests prints a stream of YAML documents, each with its file name.
func writeManifests(out io.Writer, manifests render.Manifests) error {
	w := &terminal.Writer{Out: out}
	for _, m := range manifests {
		w.Printf("---\n# %s\n%s", m.File, m.Data)
	}
	return w.Err
}
