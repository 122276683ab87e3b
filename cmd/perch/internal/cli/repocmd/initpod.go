package repocmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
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

// FindPod returns a Pod of this node as its kubelet has got it.
type FindPod func(ctx context.Context, c config.AgentConfiguration, namespace, name string) (*corev1.Pod, error)

// standInFor adds a stand-in for a Pod of this node to the repository in a folder.
func standInFor(cmd *cobra.Command, o *cli.Options, find FindPod, pod, folder string, allowed []string) error {
	namespace, name, is := strings.Cut(pod, "/")
	if into, _ := cmd.Flags().GetBool("into"); !is || !into {
		return cli.Exit(cli.ExitUsage, errors.New("write perch init --pod NAMESPACE/NAME --into DIR, where DIR is a clone of the repository"))
	}
	c, err := o.Load()
	if err != nil {
		return cli.Exit(cli.ExitUsage, err)
	}
	running, err := find(cmd.Context(), c, namespace, name)
	if err != nil {
		return cli.Failed(err)
	}
	existing, err := os.OpenRoot(folder)
	if err != nil {
		return cli.Failed(err)
	}
	defer existing.Close() //nolint:errcheck // it was only read
	if _, err := existing.Stat(nodeselect.File); err != nil {
		return cli.Exit(cli.ExitUsage, fmt.Errorf("%s is no clone of a fleet repository: %w", folder, err))
	}
	made, err := scaffold.NewStandIn(cmd.Context(), existing.FS(), running, filepath.Join(c.Kubelet.RootDir, "pods", string(running.UID), "volumes"))
	if err != nil {
		return cli.Failed(fmt.Errorf("%w\nnothing was written", err))
	}
	if err := made.CheckSecrets(allowed); err != nil {
		return cli.Failed(err)
	}
	if err := made.Write(folder); err != nil {
		return cli.Failed(fmt.Errorf("write the stand-in: %w", err))
	}
	return cli.Failed(o.Print(cmd.OutOrStdout(), made, func(out io.Writer) error { return standInText(out, made, folder, c.Node.Name) }))
}

func standInText(out io.Writer, s scaffold.StandIn, folder, node string) error {
	w := &terminal.Writer{Out: out}
	w.Printf("Made the stand-in %s in %s. It runs while no Pod with %s can.\n", s.Pod, filepath.Join(folder, s.Overlay), s.Selector)
	if len(s.ConfigMaps) > 0 {
		w.Printf("ConfigMaps, as this node has them: %s\n", strings.Join(s.ConfigMaps, ", "))
	}
	if len(s.Missing) > 0 {
		w.Printf("Missing, and to be added to its kustomization.yaml: %s. What is secret was not copied: encrypt it by sops.\n", strings.Join(s.Missing, ", "))
	}
	w.Printf("\nNext, have perch.yaml name it for the nodes that run the normal Pod:\n\n  overlays:\n  %s\n\nThen look at it and push it:\n\n  perch validate %s\n", s.FleetEntry(node), folder)
	return w.Err
}
