package etcdcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/terminal"
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/etcd/monitor"
	"github.com/perch-gitops/perch/sync/state"
)

func newStatusCommand(o *cli.Options) *cobra.Command {
	return cli.WithOutputFlag(o, &cobra.Command{
		Use:   "status",
		Short: "Show the members of the etcd cluster",
		Long: `Query every member of this node's etcd cluster, and show its role, version,
revision, size, size in use and quota, and the cluster's alarms. An asterisk
marks the member on this node, which must be running. A node without one queries
the etcd of its API server.

The alarm CORRUPT may name a healthy member, so the command then compares the
hashes of the members' data, and names the member that differs from the majority.`,
		Example: `  perch etcd status

  # Print the name of the leader
  perch etcd status -o json | jq -r '.members[] | select(.leader).name'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, manager, err := openManager(o, cmd)
			if err != nil {
				return err
			}
			_, status, err := manager.QueryEtcd(cmd.Context())
			if err != nil {
				return toExitError(err)
			}
			status.CompareHashes(cmd.Context())
			return cli.WrapFailure(o.Print(cmd.OutOrStdout(), status, terminal.WithWidth(func(width int, out io.Writer) error {
				return printStatus(out, status, width)
			})))
		},
	})
}

func printStatus(out io.Writer, status etcd.ClusterStatus, width int) error {
	w := terminal.NewFieldWriter(out, width, "perch etcd status -o json")
	colors := terminal.NewColorizer(out)
	w.PrintField("Cluster", status.ID)
	if !status.HasQuorum {
		w.PrintColoredField("Quorum", "lost, or this member cannot reach it", colors.Red)
	}
	var alarms []string
	for _, alarm := range status.MemberAlarms {
		alarms = append(alarms, sanitize.Text(alarm.String(), maxCellBytes))
	}
	w.PrintField("Alarms", cmp.Or(strings.Join(alarms, ", "), "none"))
	w.PrintField("Hashes", sanitize.Text(status.DescribeHashes(), maxLineBytes))
	rows := [][]string{{" ", "MEMBER", "ID", "ROLE", "VERSION", "REVISION", "SIZE", "IN USE", "QUOTA"}}
	fullest := state.EtcdUsage{}
	for _, m := range status.Members {
		rows = append(rows, formatMember(m))
		if m.Error != "" {
			w.PrintColoredField("Problem", sanitize.Text(m.Name+": "+m.Error, 2*maxCellBytes), colors.Red)
		} else if m.IsLearner {
			problem := sanitize.Text(m.Name, maxCellBytes) + " is still a learner"
			w.PrintColoredField("Warning", problem+"; "+etcd.AdviseOnLearner(m.ID), colors.Yellow)
		}
		if m.QuotaBytes > 0 && m.QuotaBytes-m.SizeBytes <= cmp.Or(fullest.QuotaBytes-fullest.SizeBytes, m.QuotaBytes) {
			fullest = m.EtcdUsage
		}
	}
	fullest.Alarms = slices.DeleteFunc(slices.Clone(status.Alarms), func(name string) bool { return name == etcd.AlarmCorrupt })
	isExternal := !slices.ContainsFunc(status.Members, func(m etcd.MemberStatus) bool { return m.IsLocal })
	if slices.Contains(status.Alarms, etcd.AlarmCorrupt) {
		fix := sanitize.Text(status.AdviseOnCorruption(), maxLineBytes)
		if isExternal {
			fix = monitor.ReferToEtcdHost(fix)
		}
		w.PrintColoredField("Warning", "etcd rejects all writes; "+fix, colors.Yellow)
	}
	for _, advice := range monitor.Advise(&state.EtcdObservation{EtcdUsage: fullest, IsExternal: isExternal}) {
		w.PrintColoredField("Warning", advice.String(), colors.Yellow)
	}
	w.Printf("\n")
	const idColumn, revisionColumn = 2, 5
	w.PrintTable(rows, width, []int{idColumn, revisionColumn}, func([]string) {})
	return w.Err
}

func formatMember(m etcd.MemberStatus) []string {
	row := []string{" ", sanitize.Text(m.Name, maxCellBytes), m.ID}
	if m.IsLocal {
		row[0] = "*"
	}
	role := "follower"
	switch {
	case m.Error != "":
		return append(row, "unknown", "-", "-", "-", "-", "-")
	case m.IsLeader:
		role = "leader"
	case m.IsLearner:
		role = "learner"
	}
	quota := "-"
	if m.QuotaBytes > 0 {
		quota = fmt.Sprintf("%s (%d%%)", explain.FormatSize(m.QuotaBytes), m.SizeBytes*100/m.QuotaBytes)
	}
	return append(row, role, sanitize.Text(m.Version, maxCellBytes), strconv.FormatInt(m.Revision, 10),
		explain.FormatSize(m.SizeBytes), explain.FormatSize(m.InUseBytes), quota)
}
