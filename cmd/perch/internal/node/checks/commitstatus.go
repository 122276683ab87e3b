package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/commitstatus"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/notify"
	"github.com/perch-gitops/perch/gitsrc/signature"
)

// checkCommitStatus warns about tokens that can do more than set a status, and reads a status with each token. It writes
// none, so it cannot tell whether a token may.
func checkCommitStatus(ctx context.Context, n *Node) Result {
	c := n.Config
	if !slices.ContainsFunc(c.Notifications, notify.Config.IsCommitStatus) {
		return skip("this node posts no commit statuses (notifications)")
	}
	var problems []Result
	var statuses []string
	for i, target := range c.Notifications {
		if !target.IsCommitStatus() {
			continue
		}
		// Only GitHub has a permission for statuses alone in all editions.
		if target.Format != notify.GitHub && c.Source.Verify.Mode != signature.ModeRequired {
			problems = append(problems, warn(
				fmt.Sprintf("notifications[%d]: a %s token that may set a status may also push, and an unsigned commit runs as root on every node", i, target.Format),
				"require signed commits with source.verify, or remove the token from this node and post the status from CI with `perch fleet wait --status-host`"))
		}
		name := commitstatus.StatusName(target, c.Node.Name, c.Kubernetes.Coordination == config.CoordinationRequired)
		statuses = append(statuses, name+" in "+target.URL)
		if n.commit == nil {
			continue
		}
		client := commitstatus.Client{Target: target, Name: name, Version: n.options.Version}
		if _, err := client.Get(ctx, n.commit.Hash); err != nil {
			problems = append(problems, warn(fmt.Sprintf("notifications[%d]: %v", i, err), "check the url, bearerTokenFile and caFile of this notification; rollouts are not affected"))
		}
	}
	if n.commit == nil {
		return combine(problems, skip(requiresCommit))
	}
	return combine(problems, pass("this node can read the status %s", strings.Join(statuses, " and ")))
}
