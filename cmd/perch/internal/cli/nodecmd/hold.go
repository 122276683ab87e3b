package nodecmd

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/api"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

func NewHold(o *cli.Options) *cobra.Command {
	var order api.Request
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:     "hold",
		Aliases: []string{"suspend"}, // the name in Flux and others
		Short:   "Begin no change on this node, or none that touches a Pod, until release",
		Long: `hold keeps perch from beginning anything on this node: no new revision, no change by hand that is put right, and a node that is
degraded is left to you. A change that is under way comes to its end, forward or back, since half a change helps nobody; a rollback
that the node has not come to is called off. With --pod only those revisions wait, as a whole, that touch this Pod. Git is
still polled; status shows what waits.

Before you edit a manifest by hand, read its first line: where perch has updated the running Pod in place, delete metadata.uid first.
With it the kubelet ignores all changes but those of images.

It works with the agent running, stopped or dead, and outlives a reboot. If nothing else works, a file does the same, whatever is
in it: touch /etc/perch/hold (it lies beside the configuration). Only root may do either.`,
		Example: `  perch hold --reason "disk of cp-1 is being replaced"

  # Only etcd
  perch hold --pod kube-system/etcd --reason "backup runs"

  # If nothing else works
  touch /etc/perch/hold`,
		Args: notEmpty(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return steerAndPrint(o, cmd, operation{name: "hold", order: order, lockFree: true,
				local: func(n control.Node) (control.Done, error) { return n.Hold(order.Pod, order.Reason) }})
		},
	})
	cmd.Flags().StringVar(&order.Pod, "pod", "", "hold only this `pod`: namespace/name, or a name in kube-system")
	cmd.Flags().StringVar(&order.Reason, "reason", "", "`why`, for whoever looks at the node's status")
	return cmd
}

func NewRelease(o *cli.Options) *cobra.Command {
	var order api.Request
	var wait bool
	cmd := cli.WithOutput(o, &cobra.Command{
		Use:     "release",
		Aliases: []string{"resume"},
		Short:   "Let this node, or a Pod, go on after hold or rollback",
		Long: `release ends a hold: the node follows Git again from the next sync on, which the running agent begins at once. After a
rollback that means that it goes to the newest commit: revert or fix that first.

A hold file is not removed: whoever has put it there may rely on it.

Exit codes: 0 released; 4 not held, or still held by a file; with --wait as of sync --wait.`,
		Example: `  perch release

  # Only a Pod that is held by itself
  perch release --pod kube-system/etcd`,
		Args: notEmpty(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return steerAndPrint(o, cmd, operation{name: "release", order: order, wait: wait,
				local: func(n control.Node) (control.Done, error) { return n.Release(order.Pod) }})
		},
	})
	cmd.Flags().StringVar(&order.Pod, "pod", "", "release only this `pod`")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the outcome of the sync after it")
	return cmd
}

// beforeAnEdit says what to do before somebody edits manifests that name the UID of a running Pod; nothing if there are none. A folder that cannot be read
// others report.
func beforeAnEdit(folder string) string {
	scan, err := manifestdir.New(folder).Scan()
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
	return "; before you edit " + strings.Join(files, " or ") + " by hand, delete metadata.uid there: with it the kubelet ignores all changes but those of images"
}
