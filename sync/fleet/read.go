package fleet

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/fleet/rule"
)

// read reads one part of the fleet.
func (t *Cluster) read(ctx context.Context, c *client, want rule.Want, part rule.Part) (err error) {
	v := &t.view
	v.Read &^= part
	switch part {
	case rule.Operators:
		v.Control, err = c.control(ctx)
	case rule.Blocked:
		err = v.readBlocked(ctx, c)
	case rule.Past:
		v.RolledBack, err = c.rolledBack(ctx)
	case rule.Behind:
		v.Behind, err = c.behind(ctx, want)
	case rule.Nearest:
		near := v.nearest(want)
		err = v.readFirst(ctx, c, want, near, near...)
	case rule.Slots:
		err = v.readSlots(ctx, c, want)
	case rule.Members:
		err = t.readMembers(ctx, c)
	case rule.Others:
		err = v.readFirst(ctx, c, want, namesOf(want.Place.Before))
	case rule.Last:
		for _, again := range []rule.Part{rule.Operators, rule.Blocked, rule.Past} {
			if err := t.read(ctx, c, want, again); err != nil {
				return err
			}
		}
	}
	if err == nil {
		v.Read |= part
	}
	return err
}

// matters reports whether a commit is the one that the node wants.
func (v *view) matters(commit string) bool { return commit == v.commit }

func (v *view) readBlocked(ctx context.Context, c *client) error {
	members, err := c.nodes(ctx, LabelBlocked)
	v.Blocked = ruleNodes(members)
	if slices.ContainsFunc(v.Blocked, func(n rule.Node) bool { return n.BacksOff(v.commit) }) { // it may run by now where it was rolled back, too
		v.Read &^= rule.Past
	}
	return err
}

const (
	fewBehind    = 10 // nodes that do not run a commit are enough to wait, unless all of them are away
	behindByPage = 500
)

// behind reads a few nodes of the groups that come first that do not run the commit.
func (c *client) behind(ctx context.Context, want rule.Want) ([]rule.Node, error) {
	query := url.Values{"labelSelector": {oneOf(LabelGroup, namesOf(want.Place.Before)...) + "," + LabelCommit + " notin (" + want.Commit + ")"}, "limit": {strconv.Itoa(fewBehind)}}
	var behind []rule.Node
	for {
		members, more, err := c.page(ctx, query)
		behind = append(behind, ruleNodes(members)...)
		enough := !want.Again && slices.ContainsFunc(members, func(m Member) bool { return m.Ready })
		if err != nil || more == "" || enough {
			return behind, err
		}
		query.Set("limit", strconv.Itoa(behindByPage))
		query.Set("continue", more)
	}
}

// nearest returns the earlier groups to read in full before this node asks for a slot: the one just before its own, those with an unready node that does
// not run the commit, and the one that it last waited for. Only the node that is next reads all groups, else a thousand nodes would read a thousand
// Nodes at once.
func (v *view) nearest(want rule.Want) []string {
	names := namesOf(want.Place.Before)
	last := names[len(names)-1]
	return slices.DeleteFunc(names, func(name string) bool {
		return name != last && name != v.found.Group && !slices.ContainsFunc(v.Behind, func(n rule.Node) bool { return n.Group == name })
	})
}

// readFirst reads the nodes of earlier groups, and then slots: an unready node may hold one, and may have failed with this very commit. It reads the
// slots of the named groups, or of all.
func (v *view) readFirst(ctx context.Context, c *client, want rule.Want, names []string, slotsOf ...string) (err error) {
	var members []Member
	if len(names) > 0 {
		if members, err = c.nodes(ctx, oneOf(LabelGroup, names...)); err != nil {
			return err
		}
	}
	if v.Slots, err = c.slots(ctx, slotsOf...); err != nil {
		return err
	}
	first := rule.Groups(ruleNodes(members), v.Slots)
	maps.DeleteFunc(v.Groups, func(name string, _ rule.Group) bool { return name != v.group })
	for _, name := range names {
		v.Groups[name] = first[name]
	}
	if v.Broken, err = c.departed(ctx, v.Slots, v.matters); err != nil {
		return err
	}
	matters := slices.DeleteFunc(slices.Clone(v.Slots), func(s rule.Slot) bool {
		return !slices.Contains(names, s.Group) && !(want.Etcd && s.Etcd) && !(want.Again && s.Again)
	})
	return v.ask(ctx, c, matters, members)
}

// readSlots reads the slots of the own group. A deleted Node of any group may have blocked the commit, so a node that will not read all slots later
// does so here, in the same request.
func (v *view) readSlots(ctx context.Context, c *client, want rule.Want) error {
	var groups []string
	if len(want.Place.Before) > 0 && !want.Repairs {
		groups = []string{v.group}
	}
	slots, err := c.slots(ctx, groups...)
	own := v.Groups[v.group]
	own.Slots = rule.Groups(nil, slots)[v.group].Slots
	v.Groups[v.group] = own
	if err == nil {
		v.Broken, err = c.departed(ctx, slots, v.matters)
	}
	return err
}

// readMembers reads the nodes of the own group.
func (t *Cluster) readMembers(ctx context.Context, c *client) error {
	v := &t.view
	members, err := c.nodes(ctx, oneOf(LabelGroup, v.group))
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(members, func(m Member) bool { return m.Name == c.Node }) {
		t.published = nil // its Node was made anew
	}
	own := v.Groups[v.group]
	own.Members = ruleNodes(members)
	v.Groups[v.group], v.members = own, v.Now
	return v.ask(ctx, c, own.Slots, members)
}

// ask checks which holders of slots still have a Node.
func (v *view) ask(ctx context.Context, c *client, slots []rule.Slot, members []Member) error {
	gone, err := c.gone(ctx, slots, members)
	maps.Copy(v.Gone, gone)
	return err
}

func namesOf(groups []nodeselect.Group) []string {
	names := make([]string, len(groups))
	for i, group := range groups {
		names[i] = group.Name
	}
	return names
}
