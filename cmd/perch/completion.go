package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/fleetcmd"
	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/state"
)

// completionTimeout limits how long shell completion waits for the cluster.
const completionTimeout = 2 * time.Second

// completionFunc returns the candidates for an argument or a flag value. It returns none on an error or a timeout.
type completionFunc func(*cli.Options, *cobra.Command) []string

// registerCompletions sets up shell completion of revisions, Pods, nodes and groups.
func registerCompletions(o *cli.Options, root *cobra.Command) {
	completeGroups := newFleetCompletion(fleetcmd.ListGroups)
	completeNodes := newFleetCompletion(listNodeNames)
	for _, target := range []struct {
		command string
		// flag is empty if the positional argument is completed.
		flag     string
		complete completionFunc
	}{
		{"rollback", "", completeRetainedRevisions},
		{"retry", "", completeBlockedRevisions},
		{"hold", "pod", completeRunningPods},
		{"release", "pod", completeRunningPods},
		{"fleet pause", "group", completeGroups},
		{"fleet resume", "group", completeGroups},
		{"fleet unlock", "", completeNodes},
	} {
		command, _, _ := root.Find(strings.Fields(target.command)) //nolint:errcheck // Tests cover every command in the table.
		complete := func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return target.complete(o, cmd), cobra.ShellCompDirectiveNoFileComp
		}
		if target.flag == "" {
			command.ValidArgsFunction = complete
			continue
		}
		command.RegisterFlagCompletionFunc(target.flag, complete) //nolint:errcheck // Tests cover every flag in the table.
	}
}

// completeRetainedRevisions returns the digests that the node can roll back to, each with its commit subject.
func completeRetainedRevisions(o *cli.Options, _ *cobra.Command) (digests []string) {
	c, _ := config.Load(o.ConfigPath) //nolint:errcheck // A partially loaded configuration is sufficient.
	revisions, _ := state.ListRevisions(c.State.Dir)
	for _, revision := range revisions {
		digests = append(digests, cobra.CompletionWithDesc(revision.Short(), revision.Subject))
	}
	return digests
}

// completeBlockedRevisions returns the digests of the revisions that are blocked or backing off.
func completeBlockedRevisions(o *cli.Options, _ *cobra.Command) (digests []string) {
	c, _ := config.Load(o.ConfigPath) //nolint:errcheck // A partially loaded configuration is sufficient.
	stored, _ := state.Read(c.State.Dir)
	for _, r := range slices.Concat(stored.Rejected, []state.Rejection(stored.Deferred)) {
		digests = append(digests, cobra.CompletionWithDesc(r.Short(), r.Subject))
	}
	return digests
}

// completeRunningPods returns the names of the Pods in the confirmed revision.
func completeRunningPods(o *cli.Options, _ *cobra.Command) []string {
	c, _ := config.Load(o.ConfigPath) //nolint:errcheck // A partially loaded configuration is sufficient.
	store, err := state.OpenReadOnly(c.State.Dir)
	if err != nil || store.State().Confirmed == nil {
		return nil
	}
	revision, _ := store.Load(store.State().Confirmed.Digest)
	return lists.Map(revision.Manifests, render.Manifest.String)
}

// newFleetCompletion returns a completionFunc that reads the fleet from the cluster and passes it to listNames.
func newFleetCompletion(listNames func(fleet.Fleet) []string) completionFunc {
	return func(o *cli.Options, cmd *cobra.Command) []string {
		var cluster fleetcmd.ClusterFlags
		cluster.Kubeconfig, _ = cmd.Flags().GetString("kubeconfig")
		cluster.Context, _ = cmd.Flags().GetString("context")
		cluster.Path, _ = cmd.Flags().GetString("path")
		cluster.Namespace, _ = cmd.Flags().GetString("namespace")
		c, err := cluster.ToReadConfig(o)
		if err != nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		f, err := fleet.Inspect(ctx, c)
		if err != nil {
			return nil
		}
		return slices.Sorted(slices.Values(listNames(f)))
	}
}

func listNodeNames(f fleet.Fleet) []string {
	return lists.Map(f.Members, func(m fleet.Member) string { return m.Name })
}
