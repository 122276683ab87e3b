package fleet

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// readPart reads one part of the fleet's state into the view.
func (c *Cluster) readPart(ctx context.Context, client *apiClient, want rule.Request, part rule.Part) (err error) {
	v := &c.view
	v.Loaded &^= part
	switch part {
	case rule.PartControl:
		v.Control, err = client.getControl(ctx)
	case rule.PartBlocked:
		err = v.readBlocked(ctx, client, want)
	case rule.PartRollbacks:
		v.RolledBack, err = client.listRolledBackNodes(ctx)
	case rule.PartLagging:
		v.Lagging, err = client.listLaggingNodes(ctx, want)
	case rule.PartNearestGroups:
		nearest := v.nearestGroups(want)
		err = v.readEarlierGroups(ctx, client, want, nearest, nearest...)
	case rule.PartSlots:
		err = v.readSlots(ctx, client, want)
	case rule.PartMembers:
		err = c.readMembers(ctx, client, want)
	case rule.PartOtherGroups:
		err = v.readEarlierGroups(ctx, client, want, groupNames(want.Place.Before))
	case rule.PartRecheck:
		for _, refreshed := range []rule.Part{rule.PartControl, rule.PartBlocked, rule.PartRollbacks} {
			if err := c.readPart(ctx, client, want, refreshed); err != nil {
				return err
			}
		}
	}
	if err == nil {
		v.Loaded |= part
	}
	return err
}

// isRequested reports whether commit is the one that the node is requesting a slot for.
func (v *view) isRequested(commit string) bool { return commit == v.commit }

func (v *view) readBlocked(ctx context.Context, c *apiClient, want rule.Request) error {
	members, err := c.listNodes(ctx, LabelBlocked)
	v.Blocked = nodesAtStep(want, members)
	for i := range members {
		v.Blocked[i].Commit = members[i].Commit // A block ends only when its own commit has run on the node.
	}
	// The commit may have succeeded in the meantime on another node that had rolled it back.
	if slices.ContainsFunc(v.Blocked, func(n rule.Node) bool { return n.IsBackingOff(v.commit) }) {
		v.Loaded &^= rule.PartRollbacks
	}
	return err
}

const (
	// laggingSampleSize is the size of the first page. A few lagging nodes are enough to decide, unless none of them is
	// Ready.
	laggingSampleSize = 10
	// laggingPageSize is the size of the following pages.
	laggingPageSize = 500
)

// listLaggingNodes returns a sample of the nodes in earlier groups that do not run the commit.
func (c *apiClient) listLaggingNodes(ctx context.Context, want rule.Request) ([]rule.Node, error) {
	selector := setSelector(LabelGroup, groupNames(want.Place.Before)...) + "," + excludeCommits(append([]string{want.Commit}, want.LaterCommits...))
	if len(want.LaterCommits) > 0 {
		selector += "," + LabelStep
	}
	query := newPageQuery(selector, laggingSampleSize)
	var lagging []rule.Node
	for {
		members, continueToken, err := c.listNodesPage(ctx, query)
		page := slices.DeleteFunc(nodesAtStep(want, members), func(n rule.Node) bool { return n.Commit == want.Commit })
		lagging = append(lagging, page...)
		hasEnough := !want.IsRetry && slices.ContainsFunc(page, func(n rule.Node) bool { return n.Ready })
		if err != nil || continueToken == "" || hasEnough {
			return lagging, err
		}
		query.Set("limit", strconv.Itoa(laggingPageSize))
		query.Set("continue", continueToken)
	}
}

// nearestGroups returns the earlier groups to read in full before this node requests a slot: the immediately preceding
// group, groups with an unready node that does not run the commit, and the group that the node last waited for. Only
// the next node in the queue reads all groups. Otherwise, a thousand nodes would each read a thousand Nodes at once.
func (v *view) nearestGroups(want rule.Request) []string {
	names := groupNames(want.Place.Before)
	last := names[len(names)-1]
	return slices.DeleteFunc(names, func(name string) bool {
		hasLaggingNode := slices.ContainsFunc(v.Lagging, func(n rule.Node) bool { return n.Group == name })
		return name != last && name != v.lastDecision.Group && !hasLaggingNode
	})
}

// readEarlierGroups reads the nodes of the named groups and then the slots, because an unready node may hold a slot and
// may have failed on this commit. It reads the slots of slotGroups, or of all groups if none is given.
func (v *view) readEarlierGroups(ctx context.Context, c *apiClient, want rule.Request, names []string, slotGroups ...string) (err error) {
	var members []Member
	if len(names) > 0 {
		if members, err = c.listNodes(ctx, setSelector(LabelGroup, names...)); err != nil {
			return err
		}
	}
	if v.Slots, err = c.listSlots(ctx, slotGroups...); err != nil {
		return err
	}
	earlier := rule.IndexByGroup(nodesAtStep(want, members), v.Slots)
	maps.DeleteFunc(v.Groups, func(name string, _ rule.Group) bool { return name != v.group })
	for _, name := range names {
		v.Groups[name] = earlier[name]
	}
	if v.Departed, err = c.findDepartedNodes(ctx, v.Slots, v.isRequested); err != nil {
		return err
	}
	relevant := slices.DeleteFunc(slices.Clone(v.Slots), func(s rule.Slot) bool {
		isExclusive := (want.ChangesEtcd && s.ChangesEtcd) || (want.IsRetry && s.IsRetry)
		return !slices.Contains(names, s.Group) && !isExclusive
	})
	return v.readDeletedHolders(ctx, c, relevant, members)
}

// readSlots reads the slots of the node's own group. A deleted Node in any group may have blocked the commit, so a node
// that will not read all slots later reads them here, in the same request.
func (v *view) readSlots(ctx context.Context, c *apiClient, want rule.Request) error {
	var groups []string
	if len(want.Place.Before) > 0 && !want.IsFix {
		groups = []string{v.group}
	}
	slots, err := c.listSlots(ctx, groups...)
	own := v.Groups[v.group]
	own.Slots = rule.IndexByGroup(nil, slots)[v.group].Slots
	v.Groups[v.group] = own
	if err == nil {
		v.Departed, err = c.findDepartedNodes(ctx, slots, v.isRequested)
	}
	return err
}

// readMembers reads the nodes of the node's own group.
func (c *Cluster) readMembers(ctx context.Context, client *apiClient, want rule.Request) error {
	v := &c.view
	members, err := client.listNodes(ctx, setSelector(LabelGroup, v.group))
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(members, func(m Member) bool { return m.Name == client.Node }) {
		c.published = nil // The Node was recreated.
	}
	own := v.Groups[v.group]
	own.Members = nodesAtStep(want, members)
	v.Groups[v.group] = own
	v.membersReadAt = v.Now
	return v.readDeletedHolders(ctx, client, own.Slots, members)
}

// readDeletedHolders records which slot holders no longer have a Node.
func (v *view) readDeletedHolders(ctx context.Context, c *apiClient, slots []rule.Slot, members []Member) error {
	deleted, err := c.findDeletedHolders(ctx, slots, members)
	maps.Copy(v.DeletedHolders, deleted)
	return err
}

func groupNames(groups []nodeselect.Group) []string {
	return lists.Map(groups, func(group nodeselect.Group) string { return group.Name })
}
