package checks

import (
	"context"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/state"
)

// checkSettings reports where the settings come from that the fleet file can set, and whether those from Git work.
func checkSettings(_ context.Context, n *Node) Result {
	origins := strings.Join(lists.Map(n.Config.ListOrigins(), config.SettingOrigin.String), "; ")
	stored, _ := state.Read(n.Config.State.Dir) // The check of the next sync reports an unreadable state.
	status := state.ReadSettings(n.Config.State.Dir).Status(stored.Confirmed)
	switch {
	case status == nil && origins == "":
		return skip("neither the node's file nor the fleet file sets off-node backups, metrics or notifications")
	case status == nil, status.State == state.SettingsApplied:
		return pass("%s", origins)
	}
	subject := "the agent settings of commit " + sanitize.ShortHash(status.Commit)
	if origins != "" {
		origins = "\n" + origins
	}
	if status.State == state.SettingsPending {
		return warn(subject+" are waiting: "+status.Reason+origins, "wait for the agent, which applies them once that has ended")
	}
	return warn(subject+" do not work: "+status.Reason+origins, "push a fix, or remove the cause; the agent tries again every minute")
}
