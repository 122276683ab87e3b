package fleetcmd

import (
	"context"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/clusterdir"
	"github.com/perch-gitops/perch/sync/fleet"
)

// This file covers the machines that must run the commit although they are in no rollout group.

// inspectFleet reads the fleet together with its outsiders.
func (w *waiter) inspectFleet(ctx context.Context) (fleet.Fleet, error) {
	f, err := fleet.Inspect(ctx, w.config)
	if err != nil || len(f.Members) == 0 {
		return f, err
	}
	f.Skipped = w.skipped
	f.Outsiders, err = fleet.FindOutsiders(ctx, w.config, f, w.readFleetFile(findFollowedDir(f)))
	return f, err
}

func findFollowedDir(f fleet.Fleet) string {
	dir := clusterdir.Root
	for _, m := range f.Members {
		dir = max(dir, m.Path)
	}
	return dir
}

// readFleetFile returns the fleet file of the commit, or else that of the working tree. It returns nil if there is neither.
func (w *waiter) readFleetFile(dir string) *nodeselect.Fleet {
	if tree := w.clone.openTree(w.commit, dir); tree != nil {
		if file := review.ReadFleetFile(tree); file.Kind != "" {
			return &file
		}
	}
	if len(w.config.ListedNodes) > 0 {
		return &nodeselect.Fleet{Nodes: w.config.ListedNodes}
	}
	return nil
}

// excuseOutsiders marks the outsiders for which a commit renders the same manifests as the commit that they run.
func (w *waiter) excuseOutsiders(ctx context.Context, f fleet.Fleet, commit string) {
	dir := findFollowedDir(f)
	for i, o := range f.Outsiders {
		// An agent that misses a commit knows better than the fleet file, which may lack some of its labels.
		isMissing := o.Unenrolled != nil && o.Unenrolled.Missed == commit
		if o.Commit == "" || o.Commit == commit || isMissing || slices.Contains(w.skipped, o.Name) {
			continue
		}
		running := w.clone.renderDigest(ctx, o.Commit, dir, o.Name)
		f.Outsiders[i].IsUnaffected = running != "" && running == w.clone.renderDigest(ctx, commit, dir, o.Name)
	}
}

// openTree returns a cluster's directory in a commit of the clone, or nil.
func (c *clone) openTree(hash, dir string) fs.FS {
	commit := c.openCommit(hash)
	if commit == nil {
		return nil
	}
	return clusterdir.Open(commit.FS(), dir)
}

// renderDigest returns the digest of a listed node's manifests in a commit. It returns "" if the repository does not suffice to
// render them, as for a node whose labels or variables only its agent knows.
func (c *clone) renderDigest(ctx context.Context, hash, dir, name string) string {
	key := [2]string{hash, name}
	if digest, isKnown := c.digests[key]; isKnown || !fullHashPattern.MatchString(hash) {
		return digest
	}
	tree := c.openTree(hash, dir)
	if tree == nil {
		return ""
	}
	c.digests[key] = ""
	if node, isListed := review.ReadFleetFile(tree).FindNode(name); isListed {
		if manifests, err := agent.RenderManifests(ctx, tree, node); err == nil {
			c.digests[key] = manifests.Digest()
		}
	}
	return c.digests[key]
}

// explainOutsider returns the reason why an outsider does not count as running the commit.
func explainOutsider(o fleet.Outsider) string {
	switch {
	case !o.HasNode:
		return "has no Node, so this command cannot see it; check it with `perch status` there"
	case o.LacksSettings && o.Unenrolled != nil:
		return "is not enrolled, and is not known to have the commit's agent settings; run `" + o.Unenrolled.Command + "`" + adviseOnStaleMark(o.Name)
	case o.LacksSettings:
		return "is in no rollout group, and has last published commit " + sanitize.ShortHash(o.Commit) + ", which has other agent settings; run `perch check` there"
	case o.Unenrolled != nil && o.Commit == "" && o.Unenrolled.Missed == "": // An agent of 0.11.0 publishes only a commit that it misses.
		return "is not enrolled, and has published no commit; upgrade perch there, or run `" + o.Unenrolled.Command + "`" + adviseOnStaleMark(o.Name)
	case o.Unenrolled != nil:
		return "is not enrolled, so it takes no commit that changes it; run `" + o.Unenrolled.Command + "`" + adviseOnStaleMark(o.Name)
	case o.Commit == "":
		return "is in no rollout group, and has published no commit; run `perch setup` there"
	}
	return "is in no rollout group, and has last published commit " + sanitize.ShortHash(o.Commit) + "; run `perch check` there"
}

// adviseOnStaleMark returns a suffix for a node whose mark may have outlasted its agent.
func adviseOnStaleMark(name string) string {
	return "; if perch was removed there, run `kubectl label node " + name + " " + fleet.LabelUnenrolled + "-`"
}

// warnAboutUnseenHosts says at the start that the wait cannot succeed. It goes on, so that a failure of the commit is reported.
func (w *waiter) warnAboutUnseenHosts(verdict fleet.Verdict) {
	var names []string
	for _, o := range verdict.Outsiders {
		if !o.HasNode {
			names = append(names, o.Name)
		}
	}
	if len(names) > 0 {
		w.printWarning(fmt.Errorf("this command cannot succeed without `%s`: the fleet file lists %s, but the cluster has no such Node; "+
			"check with `perch status` on each host instead", formatSkipFlag(names), listNodes(names)))
	}
}

func formatSkipFlag(names []string) string { return "--skip " + shell.Quote(strings.Join(names, ",")) }
