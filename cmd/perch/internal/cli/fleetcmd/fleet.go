// Package fleetcmd implements the commands that operate on all nodes of a cluster.
package fleetcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/status"
)

// maxMessageBytes limits the length of text that is read from the cluster and shown to the user.
const maxMessageBytes = 4 << 10

// maxOptionalReadDelay limits the wait for a busy server if a command can do without the response. A rollout continues until its
// pause is written, and a server that rejects lists of Nodes may still accept that write.
const maxOptionalReadDelay = 3 * time.Second

// ClusterFlags holds the flags that select the cluster and namespace of a fleet.
type ClusterFlags struct {
	Kubeconfig string
	Context    string
	Path       string
	Namespace  string
}

// Result is the output of the commands that modify a fleet.
type Result struct {
	Message string         `json:"message"`
	Cluster fleet.Identity `json:"cluster,omitzero"`
	// Mark records who made the modification, when and why.
	Mark *rule.OperatorAction `json:"mark,omitempty"`
	// Previous is the mark that was replaced or removed.
	Previous *rule.OperatorAction `json:"before,omitempty"`
	// Notes lists further information, such as conditions that still block the fleet.
	Notes []string `json:"still,omitempty"`
	// Unseen lists the hosts that a pause does not reach.
	Unseen []string `json:"unseen,omitempty"`
}

// NewFleetCommand returns the fleet command and its subcommands.
func NewFleetCommand(o *cli.Options) *cobra.Command {
	cluster := &ClusterFlags{}
	parent := cli.NewCommandGroup(&cobra.Command{
		Use:   "fleet",
		Short: "Manage fleet rollouts",
		Long: `Nodes that have kubernetes.identity or kubernetes.kubeconfig set roll out each commit
group by group, in the order defined in the fleet file. Within a group,
maxUnavailable limits how many nodes change at once. These commands enroll nodes, and
show and control the progress of a rollout. They run on any machine with a kubeconfig
and need no agent configuration.

The commands name the cluster that they have reached. They refuse one whose nodes
follow another directory of the repository than --path or, by default, than the cluster
that contains the working directory. If a busy or failing API server keeps them from
checking that, only "pause" proceeds.

See examples/cluster/operators.yaml for the required RBAC permissions. Enrollment
requires a cluster administrator.

Exit codes:
  0  success
  1  a request to the cluster failed; the error lists any changes already made
  2  invalid usage, or the nodes follow another path
  4  refused, because the command would not have the intended effect`,
		Example: `  perch fleet status --watch
  perch fleet pause --reason "API server maintenance at this site"`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return errors.Join(cmd.Help(), &cli.ExitError{Code: cli.ExitUsage})
		},
	})
	cluster.addFlags(parent.PersistentFlags())
	parent.AddCommand(
		newStatusCommand(o, cluster),
		newWaitCommand(o, cluster),
		newPauseCommand(o, cluster),
		newResumeCommand(o, cluster),
		newUnlockCommand(o, cluster),
		newServeCommand(o, cluster),
		newEnrollCommand(o, cluster),
	)
	return parent
}

func (f *ClusterFlags) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.Kubeconfig, "kubeconfig", "", "path to the kubeconfig `file` (default: $KUBECONFIG, the identity of this node's agent\n"+
		"for read-only commands, /etc/kubernetes/admin.conf, or ~/.kube/config)")
	flags.StringVar(&f.Context, "context", "", "`name` of the kubeconfig context (default: the current context)")
	flags.StringVar(&f.Path, "path", "", "`directory` in the repository that the nodes must follow, or . for its root\n(default: the cluster that contains the working directory)")
	flags.StringVar(&f.Namespace, "namespace", "", "`namespace` of the fleet's Leases (default: from the agent configuration, or perch-system)")
}

// ToReadConfig returns the client configuration for commands that only read the fleet.
func (f ClusterFlags) ToReadConfig(o *cli.Options) (fleet.Config, error) { return f.toConfig(o, true) }

// loadAgentConfig returns the agent configuration, or the zero value on a machine that has no valid one.
func loadAgentConfig(o *cli.Options) config.AgentConfiguration {
	agentConfig, err := config.Load(o.ConfigPath)
	if err != nil {
		return config.AgentConfiguration{}
	}
	return agentConfig
}

func (f ClusterFlags) resolveNamespace(agentConfig config.AgentConfiguration) string {
	return cmp.Or(f.Namespace, agentConfig.Kubernetes.Namespace, config.DefaultNamespace)
}

// resolvePath returns the value of fleet.Config.ExpectedPath.
func (f ClusterFlags) resolvePath() (string, error) {
	if f.Path != "" {
		dir, err := clusterdir.Clean(f.Path)
		if err != nil {
			return "", fmt.Errorf("--path: %w", err)
		}
		return cmp.Or(dir, "."), nil
	}
	root, dir := clusterdir.Locate(".")
	if _, err := os.Lstat(filepath.Join(root, ".git")); err != nil {
		return "", nil //nolint:nilerr // Outside a working tree, a directory has no path.
	}
	for dir = path.Clean(dir); ; dir = path.Dir(dir) {
		data, err := os.ReadFile(filepath.Join(root, dir, nodeselect.File)) //nolint:gosec // The user's repository.
		if err == nil && clusterdir.IsFleetFile(data) {
			return dir, nil
		}
		if dir == "." {
			return "", nil
		}
	}
}

// identifyFunc returns the identity of a cluster, or an error if a command must not modify that cluster.
type identifyFunc func(context.Context, fleet.Config) (fleet.Identity, error)

// identifyCluster returns an error if a cluster is the wrong one, or if a path is expected and the Nodes cannot be listed, because
// the next request may succeed. It accepts an operator who is not allowed to list Nodes, for whom a retry would not help.
func identifyCluster(ctx context.Context, c fleet.Config) (fleet.Identity, error) {
	identity, err := fleet.Identify(ctx, c)
	switch {
	case err == nil, c.ExpectedPath == "", apiclient.HasStatusCode(err, http.StatusForbidden):
		return identity, nil
	case apiclient.IsTemporary(err):
		err = fmt.Errorf("cannot tell whether its nodes follow the path %s: %w; nothing was changed; try again", c.ExpectedPath, err)
	}
	return identity, wrapClusterError(c, err)
}

// identifyClusterForPause returns an error only if a cluster is known to be the wrong one. An operator must be able to pause a
// rollout even if the Nodes cannot be listed, and a pause of the wrong cluster restarts nothing.
func identifyClusterForPause(ctx context.Context, c fleet.Config) (fleet.Identity, error) {
	c.MaxBusyDelay = maxOptionalReadDelay
	identity, err := fleet.Identify(ctx, c)
	if errors.As(err, new(*fleet.WrongClusterError)) {
		return identity, wrapClusterError(c, err)
	}
	return identity, nil
}

// toConfig returns the client configuration. It considers the agent's identity only if readOnly is true, because an
// agent's credentials must not be able to modify the whole fleet.
func (f ClusterFlags) toConfig(o *cli.Options, readOnly bool) (fleet.Config, error) {
	agentConfig := loadAgentConfig(o)
	c := fleet.Config{Access: apiclient.Access{IsOperator: true, Version: cli.Version, Namespace: f.resolveNamespace(agentConfig), Context: f.Context}}
	c.WaitsWhenBusy = true
	var err error
	if c.ExpectedPath, err = f.resolvePath(); err != nil {
		return c, cli.WithExitCode(cli.ExitUsage, err)
	}
	c.ListedNodes = readListedNodes(c.ExpectedPath)
	c.Kubeconfig = cmp.Or(f.Kubeconfig, os.Getenv("KUBECONFIG"))
	if c.Kubeconfig != "" {
		return c, nil
	}
	var candidates []string
	if readOnly && f.Context == "" && agentConfig.Kubernetes.IsEnabled() {
		agent := assembly.ClusterConfig(agentConfig, cli.Version)
		if isReadable(agent.Kubeconfig) { // Any other kubeconfig may belong to another cluster.
			c.LeaderKubeconfig = filepath.Join(filepath.Dir(agentConfig.Kubelet.KubeconfigPath), "admin.conf")
		}
		if agent.Kubelet != nil && isReadable(agent.Kubeconfig) {
			agent.Namespace = c.Namespace
			agent.WaitsWhenBusy = true
			agent.ExpectedPath = c.ExpectedPath
			agent.ListedNodes = c.ListedNodes
			agent.LeaderKubeconfig = c.LeaderKubeconfig
			return agent, nil
		}
		candidates = append(candidates, agent.Kubeconfig)
	}
	candidates = append(candidates, "/etc/kubernetes/admin.conf")
	if home, err := os.UserHomeDir(); err == nil {
		candidates = append(candidates, filepath.Join(home, ".kube", "config"))
	}
	for _, file := range candidates {
		if isReadable(file) {
			c.Kubeconfig = file
			return c, nil
		}
	}
	return c, cli.WithExitCode(cli.ExitUsage, fmt.Errorf("no readable kubeconfig found (tried %s); set --kubeconfig or $KUBECONFIG", strings.Join(candidates, ", ")))
}

func isReadable(name string) bool {
	file, err := os.Open(name)
	if err != nil {
		return false
	}
	file.Close() //nolint:errcheck // The file was opened only to check that it is readable.
	return true
}

// modifyFleet calls modify with the operator's credentials and prints the result.
func modifyFleet(cmd *cobra.Command, o *cli.Options, cluster *ClusterFlags, identify identifyFunc,
	modify func(context.Context, fleet.Config) (Result, error),
) error {
	c, err := cluster.toConfig(o, false)
	if err != nil {
		return err
	}
	identity, err := identify(cmd.Context(), c)
	if err != nil {
		return err
	}
	result, err := modify(cmd.Context(), c)
	if err != nil {
		return err
	}
	result.Cluster = identity
	return cli.WrapFailure(o.Print(cmd.OutOrStdout(), result, result.printText))
}

func (r Result) printText(out io.Writer) error {
	w := &terminal.Writer{Out: out}
	for _, line := range slices.Concat([]string{r.Message}, r.Notes, []string{"cluster: " + r.Cluster.Summarize()}) {
		w.Printf("%s\n", sanitize.Text(line, maxMessageBytes))
	}
	return w.Err
}

func wrapClusterError(c fleet.Config, err error) error {
	if errors.As(err, new(*fleet.WrongClusterError)) {
		return cli.WithExitCode(cli.ExitUsage, fmt.Errorf("%w; select the cluster with --context or --kubeconfig, or name its path with --path", err))
	}
	return cli.WrapFailure(fmt.Errorf("access cluster with kubeconfig %s: %w", c.Kubeconfig, err))
}

// identifyOperator returns the user and host to record for a modification. It prefers the Kubernetes user name to the
// local one.
func identifyOperator(ctx context.Context, c fleet.Config) string {
	c.MaxBusyDelay = maxOptionalReadDelay
	name := cmp.Or(fleet.LookupUser(ctx, c), control.CurrentUser(), "unknown user")
	if host, err := os.Hostname(); err == nil && host != "" {
		name += " on " + host
	}
	return name
}

// requireReason returns a usage error if reason is blank. Other operators need the reason to understand a modification.
func requireReason(command, reason string) error {
	if sanitize.OneLine(reason) == "" {
		return cli.WithExitCode(cli.ExitUsage, fmt.Errorf("%s: --reason is required", command))
	}
	return nil
}

// ListGroups returns the sorted names of the groups in a fleet.
func ListGroups(f fleet.Fleet) []string {
	groups := map[string]bool{}
	for _, m := range f.Members {
		groups[m.Group] = true
	}
	return slices.Sorted(maps.Keys(groups))
}

// ReadSnapshot reads a node's status and history with the operator's kubeconfig, because an agent has no access to them.
func (f ClusterFlags) ReadSnapshot(ctx context.Context, o *cli.Options, node string) (status.Snapshot, fleet.Identity, error) {
	c, err := f.toConfig(o, false)
	if err != nil {
		return status.Snapshot{}, fleet.Identity{}, err
	}
	snapshot, cluster, err := fleet.ReadSnapshot(ctx, c, node)
	if err != nil {
		err = wrapClusterError(c, err)
	}
	return snapshot, cluster, err
}
