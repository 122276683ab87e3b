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
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/state"
)

// This file has the names that a shell completes. Errors and timeouts lead to no suggestions.

func complete(o *cli.Options, root *cobra.Command) {
	nodes := func(f fleet.Fleet) (names []string) {
		for _, m := range f.Members {
			names = append(names, m.Name)
		}
		return names
	}
	groups := fleetNames(fleetcmd.GroupsOf)
	for _, place := range []struct {
		command, flag string // without a flag it is the argument
		names         func(*cli.Options, *cobra.Command) []string
	}{
		{"rollback", "", keptRevisions}, {"retry", "", blockedRevisions}, {"hold", "pod", runningPods}, {"release", "pod", runningPods},
		{"fleet pause", "group", groups}, {"fleet resume", "group", groups}, {"fleet unlock", "", fleetNames(nodes)},
	} {
		command, _, _ := root.Find(strings.Fields(place.command)) //nolint:errcheck // a test asks for each of them
		offer := func(cmd *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			return place.names(o, cmd), cobra.ShellCompDirectiveNoFileComp
		}
		if place.flag == "" {
			command.ValidArgsFunction = offer
			continue
		}
		command.RegisterFlagCompletionFunc(place.flag, offer) //nolint:errcheck // likewise
	}
}

// keptRevisions returns the digests that the node can roll back to, with their subjects.
func keptRevisions(o *cli.Options, _ *cobra.Command) (digests []string) {
	c, _ := config.Load(o.Config) //nolint:errcheck // what can be told of it is enough
	kept, _ := state.Kept(c.State.Dir)
	for _, k := range kept {
		digests = append(digests, cobra.CompletionWithDesc(k.Short(), k.Subject))
	}
	return digests
}

// blockedRevisions returns the digests that the node does not retry by itself.
func blockedRevisions(o *cli.Options, _ *cobra.Command) (digests []string) {
	c, _ := config.Load(o.Config) //nolint:errcheck // likewise
	stored, _ := state.Read(c.State.Dir)
	for _, r := range slices.Concat(stored.Rejected, []state.Rejection(stored.Deferred)) {
		digests = append(digests, cobra.CompletionWithDesc(r.Short(), r.Subject))
	}
	return digests
}

func runningPods(o *cli.Options, _ *cobra.Command) (names []string) {
	c, _ := config.Load(o.Config) //nolint:errcheck // likewise
	store, err := state.View(c.State.Dir)
	if err != nil || store.State().Confirmed == nil {
		return nil
	}
	revision, _ := store.Load(store.State().Confirmed.Digest)
	for _, manifest := range revision.Manifests {
		names = append(names, manifest.String())
	}
	return names
}

// fleetNames completes the names of a fleet's nodes or groups.
func fleetNames(of func(fleet.Fleet) []string) func(*cli.Options, *cobra.Command) []string {
	return func(o *cli.Options, cmd *cobra.Command) []string {
		var at fleetcmd.Cluster
		at.Kubeconfig, _ = cmd.Flags().GetString("kubeconfig")
		at.Namespace, _ = cmd.Flags().GetString("namespace")
		c, err := at.Config(o)
		if err != nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Second)
		defer cancel()
		seen, err := fleet.Look(ctx, c)
		if err != nil {
			return nil
		}
		return slices.Sorted(slices.Values(of(seen)))
	}
}
