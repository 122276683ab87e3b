package nodecmd

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// NewHoldCommand returns the hold command.
func NewHoldCommand(o *cli.Options) *cobra.Command {
	var request api.Request
	var takesSlot bool
	var timeout time.Duration
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use: "hold",
		// Flux and other tools call this operation "suspend".
		Aliases: []string{"suspend"},
		Short:   "Suspend changes on this node or to one Pod",
		Long: `Prevent perch from starting any change on this node until you run "perch release". While
the node is held, perch applies no new revisions, repairs no drift, and does not
try to recover a degraded node. A change that is already in progress completes
or rolls back, so that the node is not left half updated. A pending
"perch rollback" is canceled. The agent keeps polling Git, and "perch status"
shows which revision is waiting.

With --pod, only revisions that change that Pod are held back, in their entirety.

With --slot, the command takes the node out for a reboot or other maintenance. It
waits until no change is in progress, the node has a rollout slot, and the other
etcd members and API servers are healthy. It then hands over etcd's leadership. You
can run it on all nodes at once, and repeat it with the same --reason to check the
cluster again. It exits with code 4 if it is refused or stops waiting, and then
leaves no hold behind.

Add --keep-pods before you upgrade the kubelet, but not before a reboot. It writes
the UID of each healthy Pod into its manifest, so that the new kubelet does not
restart the Pod, and it warns about the other Pods. An etcd that is kept also keeps
its leadership.

Before you edit a manifest manually, check its first line. If perch has updated
the running Pod in place, delete metadata.uid first; otherwise the kubelet
may ignore all changes except to images.

Except with --slot, this command needs no running agent, and the hold persists
across reboots. As a last resort, create a file named "hold" next to the agent
configuration; its content does not matter. Both methods require root.`,
		Example: `  perch hold --reason "disk of cp-1 is being replaced"

  # Reboot, and run "perch release --wait" afterward
  perch hold --slot --reason "kernel update" && systemctl reboot

  # Hold only etcd
  perch hold --pod kube-system/etcd --reason "backup in progress"

  # Hold the node without running perch
  touch /etc/perch/hold`,
		Args: rejectEmptyArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case timeout < 0:
				return errors.New("--timeout must not be negative")
			case takesSlot:
				return runMaintenanceHold(o, cmd, request, timeout)
			case request.KeepPods:
				return errors.New("--keep-pods requires --slot")
			case request.Alone || cmd.Flags().Changed("timeout"):
				return errors.New("--alone and --timeout require --slot")
			}
			return runAndPrintOperation(o, cmd, operation{
				route:      "hold",
				request:    request,
				lockFree:   true,
				runLocally: func(n control.Node) (control.CommandResult, error) { return n.Hold(request.Pod, request.Reason) },
			})
		},
	})
	cmd.Flags().StringVar(&request.Pod, "pod", "", "hold only this `pod`, given as namespace/name or as a name in kube-system")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "`reason` for the hold, shown in the node's status")
	cmd.Flags().BoolVar(&takesSlot, "slot", false, "wait until the cluster can spare this node, and keep a rollout slot until it is back")
	cmd.Flags().BoolVar(&request.Alone, "alone", false, "with --slot, do without a slot and the other API servers, and accept that an etcd with two members stops")
	cmd.Flags().BoolVar(&request.KeepPods, "keep-pods", false, "with --slot, let the running Pods outlive an upgrade of the kubelet")
	cmd.Flags().DurationVar(&timeout, "timeout", 0, "with --slot, give up after this `duration` (default no limit)")
	cmd.MarkFlagsMutuallyExclusive("slot", "pod")
	return cmd
}

// NewReleaseCommand returns the release command.
func NewReleaseCommand(o *cli.Options) *cobra.Command {
	var request api.Request
	var wait bool
	var timeout time.Duration
	cmd := cli.WithOutputFlag(o, &cobra.Command{
		Use:     "release",
		Aliases: []string{"resume"},
		Short:   "Resume changes after a hold or rollback",
		Long: `Remove a hold, so that the node follows Git again. A running agent syncs
immediately. After a rollback, the node returns to the latest commit, so revert
or fix that commit first.

After "perch hold --slot", the node keeps its slot until its etcd member has
rejoined, and the Pods that were healthy before are healthy again. --wait then waits
for that instead of a sync, and exits with code 5 if it stops waiting.

This command does not remove a hold file, because its creator may rely on it.

Exit codes:
  0  released
  4  not held, or still held by a hold file

With --wait, the exit codes of "perch sync --wait" also apply.`,
		Example: `  perch release

  # Release a Pod that was held with --pod
  perch release --pod kube-system/etcd`,
		Args: rejectEmptyArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			op := operation{
				route:      "release",
				request:    request,
				wait:       wait,
				runLocally: func(n control.Node) (control.CommandResult, error) { return n.Release(request.Pod) },
			}
			switch {
			case timeout < 0 || (timeout > 0 && !wait):
				return errors.New("--timeout requires --wait, and must not be negative")
			case request.Reason != "":
				op.route = "release-maintenance"
				op.runLocally = func(n control.Node) (control.CommandResult, error) { return n.ReleaseMaintenance(request.Reason) }
			case cmd.Flags().Changed("reason"):
				return errors.New("--reason must not be empty (is a shell variable unset?); nothing was changed")
			}
			return runRelease(o, cmd, op, timeout)
		},
	})
	cmd.Flags().StringVar(&request.Pod, "pod", "", "release only this `pod`")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the outcome of the next sync, or for the end of a maintenance")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "release only a maintenance with this `reason`")
	cmd.Flags().DurationVar(&timeout, "timeout", 0, "with --wait, stop waiting after this `duration` (default no limit)")
	cmd.MarkFlagsMutuallyExclusive("reason", "pod")
	return cmd
}

// formatUIDWarning returns a warning about manifests that contain the UID of a running Pod, or an empty string if there
// are none. It ignores errors from reading the manifest directory, because those are reported elsewhere.
func formatUIDWarning(manifestDir string) string {
	scan, err := manifestdir.New(manifestDir).Scan()
	if err != nil {
		return ""
	}
	var files []string
	for _, manifest := range scan.Pods() {
		if manifest.Stamp.UID != "" {
			files = append(files, manifest.File)
		}
	}
	if len(files) == 0 {
		return ""
	}
	return "; before you edit " + strings.Join(files, " or ") + " manually, delete its metadata.uid, or the kubelet may ignore all changes except to images"
}
