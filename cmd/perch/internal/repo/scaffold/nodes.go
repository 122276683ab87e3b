package scaffold

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/pitfalls"
	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// These are the variables that Import gives to every kubeadm node.
const (
	addressKey     = "ip"
	membersKey     = "etcdInitialCluster"
	memberStateKey = "etcdInitialClusterState"
)

// NodeChange adds a control-plane node or an etcd host that has yet to join, removes a node, or does both.
type NodeChange struct {
	// Added has no name if no node is added. Its variables replace those that it would inherit.
	Added   nodeselect.Node
	Address string
	Removed string
	// IsEtcdHost selects the role of an added node. A replacement has the role of the removed node.
	IsEtcdHost bool
	// HasJoined requests the second edit for an added etcd host, which lists it in --etcd-servers. That must wait until
	// the member is promoted, because a learner rejects the requests of API servers.
	HasJoined bool
}

// NodeEdit is the result of a NodeChange.
type NodeEdit struct {
	// Files holds the new content of the edited files.
	Files map[string][]byte
	// Survivor is a node of the same role that stays.
	Survivor   string
	IsEtcdHost bool
	// SurvivorAddresses holds the address of each node of that role that stays.
	SurvivorAddresses []string
	// NeedsDiscoveryFile is true if an API server may deny the anonymous request of kubeadm's token discovery.
	NeedsDiscoveryFile bool
	// These are the etcd members of the three nodes. The component has no name if the node has no member.
	SurvivingMember, AddedMember, RemovedMember controlplane.Component
	// NewEndpoints and OldEndpoints hold the client URLs that the etcd cluster gains and loses.
	NewEndpoints, OldEndpoints []string
	// Notes describes the effect on other nodes, and what remains to be edited by hand.
	Notes []string
}

// nodeEditor carries out a NodeChange.
type nodeEditor struct {
	Repository
	NodeChange
	before renderedFleet
	// survivors lists the nodes of the same role that stay, and models those from which the new node inherits.
	survivors, models []nodeselect.Node
	notes             []string
	result            NodeEdit
}

// EditNodes returns the edits for a change, and writes nothing. Each error is a reason to refuse the change.
func EditNodes(ctx context.Context, tree fs.FS, change NodeChange) (NodeEdit, error) {
	e := &nodeEditor{Repository: newRepository(tree, nodeselect.Node{}), NodeChange: change}
	steps := []func(context.Context) error{e.selectNodes}
	if !change.HasJoined {
		steps = append(steps, e.editNodeEntries, e.editMemberLists)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return NodeEdit{}, e.explainRefusal(err)
		}
	}
	if err := e.updateComponents(ctx, tree); err != nil {
		return NodeEdit{}, err
	}
	if err := e.editEtcdServers(ctx); err != nil {
		return NodeEdit{}, err
	}
	if err := e.checkOtherNodes(ctx); err != nil {
		return NodeEdit{}, err
	}
	maps.DeleteFunc(e.tree.Files, func(name string, data []byte) bool {
		original, _ := fs.ReadFile(tree, name) // A missing file differs.
		return bytes.Equal(original, data)
	})
	e.result.Files = e.tree.Files
	e.result.Notes = e.notes
	e.result.IsEtcdHost = e.IsEtcdHost
	e.result.Survivor = e.survivors[0].Name
	for _, node := range e.survivors {
		e.result.SurvivorAddresses = append(e.result.SurvivorAddresses, newNodeIdentity("", e.before[node.Name]).address)
	}
	e.result.SurvivingMember, _ = findMember(e.before[e.result.Survivor])
	e.result.NeedsDiscoveryFile = pitfalls.NeedsDiscoveryFile(slices.Concat(slices.Collect(maps.Values(e.before))...), guard.ReadRenderedFile)
	e.result.RemovedMember, _ = findMember(e.before[change.Removed])
	return e.result, nil
}

func (e *nodeEditor) selectNodes(ctx context.Context) error {
	fleet, err := readFleet(e.tree)
	if err != nil {
		return err
	}
	if len(fleet.Nodes) == 0 {
		return fmt.Errorf("%s has no list of nodes; add the field nodes, as docs/fleet-file.md describes", nodeselect.File)
	}
	if e.before, err = e.renderFleet(ctx); err != nil {
		return err
	}
	if err := e.selectRole(fleet); err != nil {
		return err
	}
	for _, node := range fleet.Nodes {
		set, isRendered := e.before[node.Name]
		switch {
		case !isRendered:
			return fmt.Errorf("node %s does not render with the variables in %s; `perch validate` shows why", node.Name, nodeselect.File)
		case node.Name == e.Removed:
			e.models = []nodeselect.Node{node}
		case node.Name == e.Added.Name && e.HasJoined:
		case node.Name == e.Added.Name:
			return fmt.Errorf("%s already lists node %s; to give it another address, add --replaces %[2]s", nodeselect.File, node.Name)
		case e.Address != "" && (node.Vars[addressKey] == e.Address || slices.Contains(newNodeIdentity(node.Name, set).addresses, e.Address)):
			return fmt.Errorf("node %s already has the address %s", node.Name, e.Address)
		case e.hasRole(set):
			e.survivors = append(e.survivors, node)
		}
	}
	switch {
	case e.Removed != "" && e.models == nil:
		return fmt.Errorf("%s does not list node %s", nodeselect.File, e.Removed)
	case len(e.survivors) == 0 && e.IsEtcdHost:
		return fmt.Errorf("%s must list an etcd host that stays; to replace the last one, restore a backup as docs/external-etcd.md describes", nodeselect.File)
	case len(e.survivors) == 0:
		return fmt.Errorf("%s must list a control-plane node that stays; to replace the last one, restore a backup as docs/disaster.md describes", nodeselect.File)
	case e.Removed == "":
		e.models = e.survivors
	}
	return nil
}

// explainRefusal adds advice if an etcd host has its own copy of the manifest instead of a shared base.
func (e *nodeEditor) explainRefusal(err error) error {
	hasCopy := slices.ContainsFunc(e.models, func(model nodeselect.Node) bool { return e.hasFile(ownOverlay(model.Name) + "/etcd.yaml") })
	if e.IsEtcdHost && e.Added.Name != "" && hasCopy {
		return fmt.Errorf("%w; edit the host's own overlay by hand, or give the etcd hosts one base, as docs/fleet-file.md describes", err)
	}
	return err
}

// selectRole determines whether the change concerns an etcd host.
func (e *nodeEditor) selectRole(fleet nodeselect.Fleet) error {
	isStacked := slices.ContainsFunc(fleet.Nodes, func(node nodeselect.Node) bool {
		return hasComponent(e.before[node.Name], controlplane.Etcd) && !IsEtcdHost(e.before[node.Name])
	})
	added := e.before[e.Added.Name]
	isListedHost := IsEtcdHost(added) && newNodeIdentity("", added).address == e.Address
	removesHost := IsEtcdHost(e.before[e.Removed])
	e.IsEtcdHost = e.IsEtcdHost || e.HasJoined || (removesHost && !isStacked)
	switch {
	case e.HasJoined && !isListedHost:
		return fmt.Errorf("%s lists no etcd host %s with the address %s; add it without --joined first", nodeselect.File, e.Added.Name, e.Address)
	case e.IsEtcdHost && isStacked:
		return fmt.Errorf("control-plane nodes run etcd, so perch cannot tell which members an etcd host joins; edit %s by hand", nodeselect.File)
	}
	return nil
}

func (e *nodeEditor) hasRole(set render.Manifests) bool {
	if e.IsEtcdHost {
		return IsEtcdHost(set)
	}
	return hasComponent(set, controlplane.APIServer)
}

// describeRole returns the plural noun for the nodes that the change concerns.
func (e *nodeEditor) describeRole() string {
	if e.IsEtcdHost {
		return "etcd hosts"
	}
	return "control-plane nodes"
}

// inherit completes the new node with the labels and variables that all its models share.
func (e *nodeEditor) inherit() error {
	labels := maps.Clone(e.models[0].Labels)
	vars := nodeselect.Vars{}
	var missing []string
	for _, model := range e.models {
		maps.DeleteFunc(labels, func(key, value string) bool {
			other, exists := model.Labels[key]
			return !exists || other != value || value == model.Name
		})
		identity := newNodeIdentity(model.Name, e.before[model.Name])
		for key, value := range model.Vars {
			_, isGiven := e.Added.Vars[key]
			isComputed := key == addressKey || key == membersKey || key == memberStateKey
			differs := slices.ContainsFunc(e.models, func(other nodeselect.Node) bool { return other.Vars[key] != value })
			// An import of members that run the graceful component has a variable for each copy of the state, and one suffices.
			if !isComputed && differs && strings.HasPrefix(key, memberStateKey) {
				value = ""
			} else if !isGiven && !isComputed && (differs || identity.isOwnValue("", value)) {
				missing = lists.AppendUnique(missing, "--var "+key+"=VALUE")
			}
			vars[key] = value
		}
	}
	if slices.Sort(missing); len(missing) > 0 {
		return fmt.Errorf("some variables depend on the node; add %s", strings.Join(missing, " "))
	}
	maps.Copy(vars, e.Added.Vars)
	vars[addressKey] = e.Address
	e.Added.Vars = vars
	e.Added.Labels = labels
	return nil
}

// renderAdded renders the new node with the edits so far, and checks that it does not get the address of another one.
func (e *nodeEditor) renderAdded(ctx context.Context) (render.Manifests, error) {
	fleet, err := readFleet(e.tree)
	if err != nil {
		return nil, err
	}
	set, err := renderOverlays(ctx, e.tree, selectOverlays(fleet, e.Added), e.Added)
	if err != nil {
		return nil, err
	}
	if !e.hasRole(set) {
		return nil, fmt.Errorf("node %s would not get the Pods of the %s, because it inherits no overlay with them; "+
			"in %s, let the overlay that it should run select it, for example in nodeNames, and repeat this command", e.Added.Name, e.describeRole(), nodeselect.File)
	}
	if address := newNodeIdentity(e.Added.Name, set).address; address != "" && address != e.Address {
		return nil, fmt.Errorf("node %s would get the address %s; the manifests must take it from ${node.%s}", e.Added.Name, address, addressKey)
	}
	return set, nil
}

// checkOtherNodes returns an error if the Pods of another node change in more than --etcd-servers.
func (e *nodeEditor) checkOtherNodes(ctx context.Context) error {
	after, err := e.renderFleet(ctx)
	if err != nil {
		return err
	}
	isAlike := func(a, b render.Manifest) bool {
		return bytes.Equal(withoutEtcdServers(a.Data), withoutEtcdServers(b.Data))
	}
	fleet, err := readFleet(e.tree)
	for _, node := range fleet.Nodes {
		switch before := e.before[node.Name]; {
		case node.Name == e.Added.Name:
		case !slices.EqualFunc(before, after[node.Name], isAlike):
			return fmt.Errorf("the edit would also change the Pods of node %s; edit %s by hand", node.Name, nodeselect.File)
		case before.Digest() != after[node.Name].Digest():
			e.notes = lists.AppendUnique(e.notes, "--etcd-servers changes, so the commit restarts the running API servers, one at a time and within their maintenance windows")
		}
	}
	if e.IsEtcdHost {
		e.noteUneditedServers(after)
	}
	if len(fleet.Overrides) > 0 {
		e.notes = append(e.notes, "the commit expires the overrides that name the repository's content")
	}
	return err
}
