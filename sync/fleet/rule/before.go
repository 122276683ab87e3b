package rule

import (
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
)

// When to ask again if only a person, or the progress of a whole group, can end the wait.
const (
	whilePaused     = 30 * time.Second
	whileBefore     = 20 * time.Second
	whileBackingOff = 5 * time.Minute
)

// Chance is how long others wait for a node that could go first, or for a group without Nodes.
const Chance = time.Minute

// paused says that a rollout is stopped, by an operator or in the fleet file.
func paused(w Want, f *Fleet, _ *Decision) error {
	group, c := w.Place.Group, f.Control
	if w.Repairs {
		return nil
	}
	if c.Paused != nil {
		return notNow(whilePaused, "commit %.12s waits: the rollout is paused %s; `perch fleet resume` lets it go on", w.Commit, c.Paused)
	}
	if mark, ok := c.Groups[group.Name]; ok {
		return notNow(whilePaused, "commit %.12s waits: group %q is paused %s; `perch fleet resume --group %s` lets it go on", w.Commit, group.Name, mark, group.Name)
	}
	if group.Pause {
		return notNow(whilePaused, "commit %.12s waits: its fleet file has `pause: true` for group %q; push one without", w.Commit, group.Name)
	}
	return nil
}

// behind waits for Ready nodes of earlier groups that do not run the commit. A few of them are enough to decide.
func behind(w Want, f *Fleet, d *Decision) error {
	for _, group := range w.Place.Before {
		for i := range f.Behind {
			if f.Behind[i].Group != group.Name {
				continue
			}
			if err := runs(w, group, &f.Behind[i]); err != nil {
				d.Group = group.Name
				return err
			}
		}
	}
	return nil
}

// runs waits for one node of an earlier group. A node that retries the commit does not wait for one that waits for a slot: that one is waiting for the
// retry.
func runs(w Want, group nodeselect.Group, node *Node) error {
	if !node.Ready || node.Commit == w.Commit || w.Again && node.Wanted == w.Commit && node.Waits == ForSlot {
		return nil
	}
	return notNow(whileBefore, "commit %.12s waits for group %q, which comes first: node %s does not run it yet%s", w.Commit, group.Name, node.Name, because(node, w.Commit))
}

// because returns a node's own reason for not running a commit.
func because(node *Node, commit string) string {
	switch {
	case node.Wanted != commit && node.Waits == ForFix:
		return ", and could not make anything of the newest one that it has seen; `perch status` there says why"
	case node.Wanted != commit:
		return " and has not looked at it; if perch does not run there any more, `kubectl label node " + node.Name + " perch/group-` takes it out of the group"
	case node.Waits == ForSlot: // which it says until it is done
		return " (it changes, or waits for a rollout slot)"
	case node.Waits != "":
		return " (it waits for: " + node.Waits + ")"
	case node.Outcome != "":
		return " (" + string(node.Outcome) + ")"
	}
	return ""
}

// notDone waits for the earlier groups that were read in full. A later group may be done before an earlier one, since nodes that a commit does not
// change run it at once.
func notDone(w Want, f *Fleet, d *Decision) error {
	for _, ask := range []func(Want, *Fleet, nodeselect.Group) error{allRun, soaked, released} {
		for _, group := range w.Place.Before {
			if _, read := f.Groups[group.Name]; !read {
				continue
			}
			if err := ask(w, f, group); err != nil {
				d.Group = group.Name
				return err
			}
		}
	}
	return nil
}

func allRun(w Want, f *Fleet, group nodeselect.Group) error {
	members := f.Groups[group.Name].Members
	for i := range members {
		if err := runs(w, group, &members[i]); err != nil {
			return err
		}
	}
	return nil
}

// soaked checks a group whose Ready nodes all run the commit. No more than maxUnavailable nodes may be unready, and the others must have run it for the
// soak time. An empty group is believed only after a minute: a re-registered Node names no group until its agent polls.
func soaked(w Want, f *Fleet, group nodeselect.Group) error {
	members := f.Groups[group.Name].Members
	if len(members) == 0 {
		if f.Now.Sub(w.Since) < Chance {
			return notNow(whileBefore, "commit %.12s waits for a minute for group %q, which comes first: no Node says that it belongs to it", w.Commit, group.Name)
		}
		return nil
	}
	var gone []string
	var newest *Node
	for i := range members {
		switch node := &members[i]; {
		case !node.Ready:
			gone = append(gone, node.Name)
		case newest == nil || node.RunningSince.After(newest.RunningSince):
			newest = node
		}
	}
	if newest == nil { // nobody has seen it run there, however many may be unavailable
		return notNow(whileBefore, "commit %.12s waits for group %q, which comes first: no node of it is ready and runs it; %s not ready", w.Commit, group.Name, listed(gone))
	}
	if most := group.Most(len(members)); len(gone) > most {
		return notNow(whileBefore, "commit %.12s waits for group %q, which comes first: %s not ready, and %d may be", w.Commit, group.Name, listed(gone), most)
	}
	if left := Soaks(group, members, f.Now); left > 0 {
		return &NotNow{Soaks: true, After: left, Reason: fmt.Sprintf("commit %.12s waits for group %q to soak: its newest node, %s, runs it since %s and soaks for %s",
			w.Commit, group.Name, newest.Name, newest.RunningSince.UTC().Format(time.RFC3339), group.Soak.Duration)}
	}
	return nil
}

// Soaks returns the remaining soak time of a group whose nodes all run a commit.
func Soaks(group nodeselect.Group, members []Node, now time.Time) time.Duration {
	soak := group.Soak.Duration
	left := time.Duration(0)
	for i := range members {
		if members[i].Ready {
			left = max(left, members[i].RunningSince.Add(soak).Sub(now))
		}
	}
	return min(left, soak)
}

// released waits for nodes of an earlier group that hold a slot, whatever their status: an unready one may have failed with this commit.
func released(w Want, f *Fleet, group nodeselect.Group) error {
	for _, slot := range f.Groups[group.Name].Slots {
		if slot.Holder != "" && !f.Gone[slot.Holder] {
			return notNow(whileBefore, "commit %.12s waits for group %q, which comes first: node %s holds a rollout slot since %s", w.Commit, group.Name, slot.Holder, slot.Since.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// oneAtATime lets one node of all groups change its member of etcd at a time: etcd would allow each of two changes by itself. Likewise only one node at
// a time retries a commit that was rolled back on several.
func oneAtATime(w Want, f *Fleet, _ *Decision) error {
	for _, slot := range f.Slots {
		since := slot.Since.UTC().Format(time.RFC3339)
		switch {
		case slot.Holder == "" || slot.Holder == w.Node || f.Gone[slot.Holder]:
		case w.Etcd && slot.Etcd:
			return notNow(whileBefore, "commit %.12s waits, since it changes etcd: so does node %s of group %q, which holds a rollout slot since %s", w.Commit, slot.Holder, slot.Group, since)
		case w.Again && slot.Again && slot.Commit == w.Commit:
			return notNow(whileBefore, "commit %.12s waits, since it was rolled back on this node: node %s of group %q, where it was, too, tries it again since %s", w.Commit, slot.Holder, slot.Group, since)
		}
	}
	return nil
}

// listed names a few.
func listed(names []string) string {
	const few = 3
	verb := " is"
	if len(names) > 1 {
		verb = " are"
	}
	if len(names) > few {
		return strings.Join(names[:few], ", ") + " and others" + verb
	}
	return strings.Join(names, ", ") + verb
}
