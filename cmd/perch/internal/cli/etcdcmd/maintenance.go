package etcdcmd

import (
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/node/maintenance"
	"github.com/perch-gitops/perch/cmd/perch/internal/pitfalls"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/sync/volumes"
)

func newRemoveMemberCommand(o *cli.Options) *cobra.Command {
	var deletesNode bool
	cmd := withCluster(o, &cobra.Command{
		Use:   "remove-member NAME",
		Short: "Remove a member from the etcd cluster",
		Long: `Remove the member with this name or ID, and print the remaining steps to replace or
retire its node. Run it on a node that stays. The command is refused if the other
members would have no quorum.

Under the alarm CORRUPT, it refuses to remove a member of the majority while another
one has different data. Removing that one ends the alarm, if the others agree.

With --delete-node, it also deletes the Node and its agent's permissions, with
kubeadm's admin.conf. That is refused while the member responds or the Node is ready.
Repeat the command to finish an interrupted removal, or to see the steps again.`,
		Example: `  perch etcd remove-member cp-3 --delete-node`,
		Args:    cobra.ExactArgs(1),
	}, func(cmd *cobra.Command, c config.AgentConfiguration, cluster maintenance.Cluster, args []string) error {
		if !deletesNode {
			return cluster.RemoveMember(cmd.Context(), args[0])
		}
		// $KUBECONFIG is not used, because it may select another cluster.
		admin := fleet.Config{Access: apiclient.Access{IsOperator: true, Kubeconfig: filepath.Join(filepath.Dir(c.Kubelet.KubeconfigPath), "admin.conf"), Version: cli.Version}}
		return cluster.RemoveDeadNode(cmd.Context(), args[0], admin)
	})
	cmd.Flags().BoolVar(&deletesNode, "delete-node", false, "also delete the Node of a machine that is down")
	return cmd
}

func newDefragCommand(o *cli.Options) *cobra.Command {
	var all bool
	cmd := withCluster(o, &cobra.Command{
		Use:   "defrag",
		Short: "Defragment etcd, and recover a full database",
		Long: `Give the unused space of each member's database back, one member at a time and the
leader last. A member serves nothing meanwhile, so requests to it stall. The
command waits while a snapshot of the member is being taken.

If the database is full, the command compacts it first, and disarms the alarms
afterward. For a defragmentation without a stall, see etcd.defragment in the agent
configuration.`,
		Example: `  perch etcd defrag --dry-run
  perch etcd defrag`,
		Args: cobra.NoArgs,
	}, func(cmd *cobra.Command, _ config.AgentConfiguration, cluster maintenance.Cluster, _ []string) error {
		cluster.DefragmentsAll = all
		return cluster.Defragment(cmd.Context())
	})
	cmd.Flags().BoolVar(&all, "all", false, "include members with little unused space, to erase old values")
	return cmd
}

// withCluster completes a command that maintains the cluster of this node's member.
func withCluster(o *cli.Options, cmd *cobra.Command, run func(*cobra.Command, config.AgentConfiguration, maintenance.Cluster, []string) error) *cobra.Command {
	var flags planFlags
	flags.addTo(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, manager, err := openManager(o, cmd)
		if err != nil {
			return err
		}
		installed, member, err := manager.FindMember()
		if err != nil {
			return toExitError(err)
		}
		node, _ := status.Read(c.State.Dir, c.HoldFile) // It only fills in the next steps.
		node.SetName(c.Node.Name)
		_, _, hasServer := controlplane.FindAmong(installed.ListPods(), controlplane.APIServer)
		cluster := maintenance.Cluster{Node: node, Etcd: manager.Etcd, Member: member, IsEtcdHost: !hasServer, Operator: flags.newOperator(flags.newConsole(cmd))}
		cluster.NeedsDiscoveryFile = pitfalls.NeedsDiscoveryFile(installed, volumes.New(c.State.Volumes).ReadMountedFile)
		return toExitError(run(cmd, c, cluster, args))
	}
	return cmd
}
