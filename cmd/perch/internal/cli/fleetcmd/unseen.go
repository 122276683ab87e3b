package fleetcmd

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/fleet"
)

// unpausedHostsTimeout limits how long the search for hosts delays the report of a pause that is already in effect.
const unpausedHostsTimeout = 10 * time.Second

// readListedNodes returns the nodes in the fleet file of a directory of the working tree. They only add to a notice, so a file
// that is missing or being edited lists none.
func readListedNodes(dir string) []nodeselect.Node {
	if dir == "" {
		return nil
	}
	root, _ := clusterdir.Locate(".")
	data, err := os.ReadFile(filepath.Join(root, dir, nodeselect.File))
	if err != nil {
		return nil
	}
	file, err := nodeselect.Parse(data)
	if err != nil {
		return nil
	}
	return file.Nodes
}

// describeUnseenHosts names hosts that are in no group, and the command that serves there. etcd may be a service that perch
// does not manage.
func describeUnseenHosts(hosts []string, command string) string {
	return listNodes(hosts) + " (in no rollout group); if perch runs there, use `" + command + "` on each host"
}

// addUnpausedHosts names the hosts on which a pause has no effect.
func (r *Result) addUnpausedHosts(ctx context.Context, c fleet.Config) {
	ctx, cancel := context.WithTimeout(ctx, unpausedHostsTimeout)
	defer cancel()
	f, err := fleet.Inspect(ctx, c)
	if err != nil {
		r.Notes = append(r.Notes, "failed to check for hosts that the pause does not reach: "+err.Error())
		return
	}
	if r.Unseen = slices.Concat(f.Uncoordinated, f.Unseen); len(r.Unseen) > 0 {
		r.Notes = append(r.Notes, "not paused: "+describeUnseenHosts(r.Unseen, "perch hold"))
	}
}
