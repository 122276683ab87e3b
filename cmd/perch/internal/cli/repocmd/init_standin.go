package repocmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/nodeselect"
)

// PodFinder returns a Pod of this node as reported by the kubelet.
type PodFinder func(ctx context.Context, c config.AgentConfiguration, namespace, name string) (*corev1.Pod, error)

// runInitStandIn adds a stand-in for a Pod of this node to the repository in dir.
func runInitStandIn(cmd *cobra.Command, o *cli.Options, findPod PodFinder, pod, dir string, allowedSecrets []string) error {
	namespace, name, hasNamespace := strings.Cut(pod, "/")
	if into, _ := cmd.Flags().GetBool("into"); !hasNamespace || !into {
		return cli.WithExitCode(cli.ExitUsage, errors.New("usage: perch init --pod NAMESPACE/NAME --into DIR, where DIR is a clone of the repository"))
	}
	c, err := o.LoadConfig()
	if err != nil {
		return cli.WithExitCode(cli.ExitUsage, err)
	}
	running, err := findPod(cmd.Context(), c, namespace, name)
	if err != nil {
		return cli.WrapFailure(err)
	}
	existing, err := openForEditing(dir)
	if err != nil {
		return cli.WrapFailure(err)
	}
	if _, err := fs.Stat(existing, nodeselect.File); err != nil {
		return cli.WithExitCode(cli.ExitUsage, fmt.Errorf("%s is not a fleet repository: %w", dir, err))
	}
	volumesDir := filepath.Join(c.Kubelet.RootDir, "pods", string(running.UID), "volumes")
	standIn, err := scaffold.NewStandIn(cmd.Context(), existing, running, volumesDir)
	if err != nil {
		return cli.WrapFailure(fmt.Errorf("%w\nnothing was written", err))
	}
	if err := standIn.CheckSecrets(allowedSecrets); err != nil {
		return cli.WrapFailure(err)
	}
	if err := standIn.Write(dir); err != nil {
		return cli.WrapFailure(fmt.Errorf("write stand-in: %w", err))
	}
	return cli.WrapFailure(o.Print(cmd.OutOrStdout(), standIn, func(out io.Writer) error {
		return printStandIn(out, standIn, dir, c.Node.Name)
	}))
}

func printStandIn(out io.Writer, s scaffold.StandIn, dir, node string) error {
	w := &terminal.Writer{Out: out}
	w.Printf("Created stand-in %s in %s. It runs only while no Pod matching %s can run.\n", s.Pod, filepath.Join(dir, s.Overlay), s.Selector)
	if len(s.ConfigMaps) > 0 {
		w.Printf("ConfigMaps copied from this node: %s\n", strings.Join(s.ConfigMaps, ", "))
	}
	if len(s.Missing) > 0 {
		w.Printf("Add these missing objects to its kustomization.yaml: %s. Secrets were not copied; encrypt them with SOPS.\n", strings.Join(s.Missing, ", "))
	}
	w.Printf("\nNext, add it to the fleet file for the nodes that run the regular Pod:\n\n  overlays:\n  %s\n", s.FleetEntry(node))
	w.Printf("\nThen validate and push the repository:\n\n  perch validate %s\n", dir)
	return w.Err
}
