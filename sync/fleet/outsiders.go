package fleet

import (
	"context"
	"net/http"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
	"github.com/perch-gitops/perch/sync/fleet/rule"
	"github.com/perch-gitops/perch/sync/state"
)

// maxSingleReads is the number of Nodes up to which reading each one costs less than a list of all.
const maxSingleReads = 10

// Outsider is a machine that is expected to run the fleet's commits, but is in no rollout group.
type Outsider struct {
	Name string
	// HasNode is false for a host that the cluster does not know, such as a standalone etcd host.
	HasNode bool
	// Commit is the commit that its agent has last published, or empty.
	Commit string
	// Unenrolled is set if its agent lacks a grant.
	Unenrolled *UnenrolledNode
	// IsUnaffected may be set by a caller that knows that the commit to be judged renders the same manifests as Commit.
	IsUnaffected bool
	// Settings describes the agent settings of the commit that the node has confirmed.
	Settings *state.SettingsStatus
	// LacksSettings is set in a Verdict if the node has the commit's manifests, but is not known to have its agent settings.
	LacksSettings bool
}

// confirmedCommit differs from Commit if an unenrolled agent has only seen that Commit renders the same manifests.
func (o Outsider) confirmedCommit() string {
	if o.Unenrolled != nil && o.Unenrolled.status.Confirmed != "" {
		return o.Unenrolled.status.Confirmed
	}
	return o.Commit
}

// FindOutsiders returns the unenrolled and the listed nodes that are in no group, sorted by name. It omits a Node that is not
// ready, because an operator takes a dead node out of its group to let rollouts finish.
//
// file is nil if the fleet file is unknown. It may then list any control-plane node or etcd host.
func FindOutsiders(ctx context.Context, c Config, f Fleet, file *nodeselect.Fleet) ([]Outsider, error) {
	names := slices.Clone(f.Uncoordinated)
	if file != nil {
		names = lists.Map(file.Nodes, func(n nodeselect.Node) string { return n.Name })
	}
	unenrolled := map[string]*UnenrolledNode{}
	for _, node := range f.Unenrolled {
		unenrolled[node.Name] = &node
		names = append(names, node.Name)
	}
	isMember := map[string]bool{}
	for _, m := range f.Members {
		isMember[m.Name] = true
	}
	names = slices.DeleteFunc(names, func(name string) bool { return isMember[name] })
	slices.SortFunc(names, rule.CompareNames)
	names = slices.Compact(names)

	nodes, err := readNodes(ctx, c, names)
	if err != nil {
		return nil, err
	}
	var outsiders []Outsider
	for _, name := range names {
		node, hasNode := nodes[name]
		if hasNode && !node.Ready {
			continue
		}
		outsider := Outsider{Name: name, HasNode: hasNode, Commit: node.reportedCommit, Settings: node.Settings, Unenrolled: unenrolled[name]}
		if outsider.Unenrolled != nil { // Only the mark is still kept up to date.
			outsider.Commit = outsider.Unenrolled.status.Commit
			outsider.Settings = sanitizeSettings(outsider.Unenrolled.status.Settings)
		}
		outsiders = append(outsiders, outsider)
	}
	return outsiders, nil
}

// HasOutsider reports whether Outsiders has a name.
func (f Fleet) HasOutsider(name string) bool {
	return slices.ContainsFunc(f.Outsiders, func(o Outsider) bool { return o.Name == name })
}

// readNodes returns those of some Nodes that exist, and possibly others, by name.
func readNodes(ctx context.Context, c Config, names []string) (map[string]Member, error) {
	nodes := map[string]Member{}
	if len(names) == 0 {
		return nodes, nil
	}
	client, err := newAPIClient(c, defaultTimeouts.request)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	if len(names) > maxSingleReads {
		// The list includes the groups, because a node may just have joined one, and would seem to have no Node.
		all, err := client.listNodes(ctx, "")
		for _, node := range all {
			nodes[node.Name] = node
		}
		return nodes, err
	}
	for _, name := range names {
		var node corev1.Node
		switch err := client.Get(ctx, apiclient.NodePath(name), &node); {
		case err == nil:
			nodes[name] = parseMember(&node)
		case !apiclient.HasStatusCode(err, http.StatusNotFound):
			return nil, err
		}
	}
	return nodes, nil
}
