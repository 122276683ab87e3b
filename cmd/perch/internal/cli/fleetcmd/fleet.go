// Package fleetcmd has the commands about all nodes of a cluster.
package fleetcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/fleet"
)

// Cluster says how to reach a fleet's cluster.
type Cluster struct{ Kubeconfig, Namespace string }

func NewFleet(o *cli.Options) *cobra.Command {
	at := &Cluster{}
	parent := cli.Group(&cobra.Command{
		Use:   "fleet",
		Short: "Look after the nodes of a cluster that change one after the other",
		Long: `Where kubernetes.kubeconfig is set on the nodes, they change one after the other: in the groups of the fleet file's rollout, and in a group so
many at once as its maxUnavailable says. These commands show how far a commit has come, and steer that. They work on any machine with a
kubeconfig, be it a node or not, and need no configuration of perch.

Who may do that is in examples/cluster (operators.yaml). Exit codes: 0 done; 1 the cluster did not answer, or not as hoped: the message
says what was changed before, else nothing was; 2 bad usage; 4 refused, since it would not have the desired effect.`,
		Example: `  perch fleet status --watch
  perch fleet pause --reason "the API servers of this site are being repaired"`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return errors.Join(cmd.Help(), &cli.ExitError{Code: cli.ExitUsage})
		},
	})
	at.flags(parent.PersistentFlags())
	parent.AddCommand(newFleetStatus(o, at), newFleetPause(o, at), newFleetResume(o, at), newFleetUnlock(o, at), newFleetServe(o, at))
	return parent
}

func (at *Cluster) flags(flags *pflag.FlagSet) {
	flags.StringVar(&at.Kubeconfig, "kubeconfig", "", "`file` by which to reach the cluster; default: $KUBECONFIG, or else kubernetes.kubeconfig of the\n"+
		"configuration (for reading only: an agent may not change the fleet), /etc/kubernetes/admin.conf, ~/.kube/config")
	flags.StringVar(&at.Namespace, "namespace", "", "`name` of the namespace of the fleet's Leases; default: that of the configuration, or perch-system")
}

// Config returns a connection for reading.
func (at Cluster) Config(o *cli.Options) (fleet.Config, error) { return at.connect(o, true) }

// connect uses the agent's credentials only if it may: they must not allow to change the whole fleet.
func (at Cluster) connect(o *cli.Options, agents bool) (fleet.Config, error) {
	own, err := config.Load(o.Config) // only nodes have one
	if err != nil {
		own = config.AgentConfiguration{}
	}
	c := fleet.Config{Operator: true, Version: cli.Version}
	c.Namespace = cmp.Or(at.Namespace, own.Kubernetes.Namespace, config.DefaultNamespace)
	c.Kubeconfig = cmp.Or(at.Kubeconfig, os.Getenv("KUBECONFIG"))
	if c.Kubeconfig != "" {
		return c, nil
	}
	var places []string
	if agents && own.Kubernetes.Kubeconfig != "" {
		places = append(places, own.Kubernetes.Kubeconfig)
	}
	places = append(places, "/etc/kubernetes/admin.conf")
	if home, err := os.UserHomeDir(); err == nil {
		places = append(places, filepath.Join(home, ".kube", "config"))
	}
	for _, place := range places {
		if file, err := os.Open(place); err == nil {
			file.Close() //nolint:errcheck // only whether it can be read
			c.Kubeconfig = place
			return c, nil
		}
	}
	return c, cli.Exit(cli.ExitUsage, fmt.Errorf("there is no kubeconfig that can be read: name one with --kubeconfig or $KUBECONFIG (looked for %s)", strings.Join(places, ", ")))
}

func wrapClusterError(c fleet.Config, err error) error {
	return cli.Failed(fmt.Errorf("the cluster of %s: %w", c.Kubeconfig, err))
}

// operator returns who runs the command, for the records: the user's name in the cluster, or else on this machine, and the
// host.
func operator(ctx context.Context, c fleet.Config) string {
	name := cmp.Or(fleet.Who(ctx, c), control.Operator(), "somebody")
	if host, err := os.Hostname(); err == nil && host != "" {
		name += " on " + host
	}
	return name
}

// requireReason refuses a command without a reason. Others need it to understand the change later.
func requireReason(command, reason string) error {
	if sanitize.OneLine(reason) == "" {
		return cli.Exit(cli.ExitUsage, fmt.Errorf("%s: --reason is missing: say why, for whoever finds it", command))
	}
	return nil
}

// GroupsOf returns the groups of a fleet's nodes, sorted.
func GroupsOf(f fleet.Fleet) []string {
	groups := map[string]bool{}
	for _, m := range f.Members {
		groups[m.Group] = true
	}
	return slices.Sorted(maps.Keys(groups))
}
