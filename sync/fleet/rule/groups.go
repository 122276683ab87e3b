package rule

import (
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// These are the retry intervals for waits that only an operator or the progress of an entire group can end.
const (
	pausedRetryInterval  = 30 * time.Second
	groupRetryInterval   = 20 * time.Second
	backoffRetryInterval = 5 * time.Minute
)

// PriorityTimeout is how long other nodes wait for a node that is ahead in the queue, or for a group without Nodes.
const PriorityTimeout = time.Minute

// checkPaused returns an error if the rollout is paused by an operator or in the fleet file.
func checkPaused(w Request, f *Fleet, _ *Decision) error {
	group := w.Place.Group
	c := f.Control
	if w.IsFix {
		return nil
	}
	if c.Paused != nil {
		return newRetryAfterError(pausedRetryInterval, "commit %.12s is waiting: the rollout was paused %s; run `perch fleet resume` to continue", w.Commit, c.Paused)
	}
	if mark, ok := c.Groups[group.Name]; ok {
		return newRetryAfterError(pausedRetryInterval, "commit %.12s is waiting: group %q was paused %s; run `perch fleet resume --group %s` to continue", w.Commit, group.Name, mark, group.Name)
	}
	if group.Pause {
		return newRetryAfterError(pausedRetryInterval, "commit %.12s is waiting: its fleet file sets `pause: true` for group %q; push a commit that removes it", w.Commit, group.Name)
	}
	return nil
}

// checkLaggingNodes waits for Ready nodes in earlier groups that do not run the commit yet. A small sample of them is
// enough to decide.
func checkLaggingNodes(w Request, f *Fleet, d *Decision) error {
	for _, group := range w.Place.Before {
		for i := range f.Lagging {
			if f.Lagging[i].Group != group.Name {
				continue
			}
			if err := checkNodeUpdated(w, group, &f.Lagging[i]); err != nil {
				d.Group = group.Name
				return err
			}
		}
	}
	return nil
}

// checkNodeUpdated waits for one node in an earlier group. A node that is retrying the commit does not wait for a node
// that is waiting for a slot, because that node is itself waiting for the retry. Likewise, a node that waits for etcd
// cannot go before the revert of a lost member. Any other commit is untested, so only an operator lets it skip a group.
func checkNodeUpdated(w Request, group nodeselect.Group, node *Node) error {
	isWaitingForRetry := w.IsRetry && node.DesiredCommit == w.Commit && node.WaitingFor == lifecycle.CheckSlot
	isWaitingForMember := w.RevertsLostMember && node.DesiredCommit == w.Commit && node.WaitingFor == lifecycle.CheckEtcd
	if !node.Ready || node.Commit == w.Commit || isWaitingForRetry || isWaitingForMember {
		return nil
	}
	return newRetryAfterError(groupRetryInterval, "commit %.12s is waiting for earlier group %q: node %s is not running it yet%s", w.Commit, group.Name, node.Name, describeDelay(node, w.Commit))
}

// describeDelay returns a message suffix that explains why a node is not running a commit.
func describeDelay(node *Node, commit string) string {
	switch {
	case node.DesiredCommit != commit && node.WaitingFor == lifecycle.WaitingForFix:
		return ", and failed to apply the newest commit that it fetched; run `perch status " + node.Name + "` for details"
	case node.DesiredCommit != commit:
		return " and has not evaluated it; if that lasts, check its agent with `systemctl status perch` there; " +
			"if perch was removed from that node, run `kubectl label node " + node.Name + " perch/group-` to remove it from the group"
	// A node reports this reason until its change has finished.
	case node.WaitingFor == lifecycle.CheckSlot:
		return " (it is changing or waiting for a rollout slot)"
	case node.WaitingFor == lifecycle.CheckEtcd:
		return " (waiting for: etcd); " + lifecycle.EtcdFixAdvice
	case node.WaitingFor != "":
		return " (waiting for: " + node.WaitingFor + ")"
	case node.Outcome != "":
		return " (" + string(node.Outcome) + ")"
	}
	return ""
}

// checkEarlierGroups waits for the earlier groups that have been read in full. A later group may finish before an
// earlier one, because nodes that a commit does not affect confirm it immediately.
func checkEarlierGroups(w Request, f *Fleet, d *Decision) error {
	for _, check := range []func(Request, *Fleet, nodeselect.Group) error{checkGroupUpdated, checkGroupSoaked, checkSlotsReleased} {
		for _, group := range w.Place.Before {
			if _, isLoaded := f.Groups[group.Name]; !isLoaded {
				continue
			}
			if err := check(w, f, group); err != nil {
				d.Group = group.Name
				return err
			}
		}
	}
	return nil
}

func checkGroupUpdated(w Request, f *Fleet, group nodeselect.Group) error {
	members := f.Groups[group.Name].Members
	for i := range members {
		if err := checkNodeUpdated(w, group, &members[i]); err != nil {
			return err
		}
	}
	return nil
}

// checkGroupSoaked checks a group whose Ready nodes all run the commit. At most maxUnavailable nodes may be unready,
// and the others must have run the commit for the soak time. A node with a regression counts as unready, and makes later
// groups wait as soon as that limit is reached. An empty group is accepted only after PriorityTimeout, because a
// re-registered Node has no group label until its agent polls.
func checkGroupSoaked(w Request, f *Fleet, group nodeselect.Group) error {
	members := f.Groups[group.Name].Members
	if len(members) == 0 {
		if f.Now.Sub(w.Since) < PriorityTimeout {
			return newRetryAfterError(groupRetryInterval, "commit %.12s is waiting up to a minute for earlier group %q: no Node belongs to it", w.Commit, group.Name)
		}
		return nil
	}
	var unready []string
	var newest, failing *Node
	for i := range members {
		switch node := &members[i]; {
		case !node.Ready:
			unready = append(unready, node.Name)
		case w.isHeldBackBy(*node, f):
			unready = append(unready, node.Name)
			failing = node
		case newest == nil || node.RunningSince.After(newest.RunningSince):
			newest = node
		}
	}
	if failing != nil && len(unready) >= min(group.Most(len(members)), len(members)) {
		return w.newRegressionError(*failing)
	}
	// The commit must have run on at least one node of the group, regardless of maxUnavailable.
	if newest == nil {
		return newRetryAfterError(groupRetryInterval, "commit %.12s is waiting for earlier group %q: none of its nodes is ready and running the commit; %s not ready", w.Commit, group.Name, formatNamesWithVerb(unready))
	}
	if maxUnavailable := group.Most(len(members)); len(unready) > maxUnavailable {
		return newRetryAfterError(groupRetryInterval, "commit %.12s is waiting for earlier group %q: %s not ready, but maxUnavailable is %d", w.Commit, group.Name, formatNamesWithVerb(unready), maxUnavailable)
	}
	return checkSoakTime(w, f, group, newest)
}

// checkSoakTime waits until the most recently updated node of a group has run the commit for the soak time.
//
// A return needs no such trial, because the requesting node has run that revision itself. It still waits while the group shows
// any trouble with the commit, even trouble that maxUnavailable or the node's own regression would excuse after a soak.
func checkSoakTime(w Request, f *Fleet, group nodeselect.Group, newest *Node) error {
	members := f.Groups[group.Name].Members
	remaining := RemainingSoak(group, members, f.Now)
	if remaining <= 0 {
		return nil
	}
	const advice = "to end the soak, push `soak: 0s` for that group, and restore the value when all nodes have finished"
	if !w.IsReturn {
		reason := fmt.Sprintf("commit %.12s is waiting for group %q to soak: its most recently updated node, %s, "+
			"has been running it since %s, and the soak time is %s; %s",
			w.Commit, group.Name, newest.Name, newest.RunningSince.UTC().Format(time.RFC3339), group.Soak.Duration, advice)
		return &RetryAfterError{IsSoaking: true, After: remaining, Reason: reason}
	}
	for _, node := range members {
		if trouble := describeTrouble(node, w.Commit, f.Control); trouble != "" {
			// IsSoaking stays false, so that the group is read again.
			return newRetryAfterError(min(remaining, groupRetryInterval), "commit %.12s is waiting for group %q to soak: "+
				"a return to the previous revision skips the soak time, but not while node %s %s; %s",
				w.Commit, group.Name, node.Name, trouble, advice)
		}
	}
	return nil
}

// describeTrouble returns what speaks against a commit on a node, or an empty string. A node that is down without having run
// the commit says nothing about it.
func describeTrouble(node Node, commit string, control Control) string {
	switch {
	case control.holdsBack(node, commit):
		return "has a failing Pod"
	case !node.Ready && node.Commit == commit:
		return "is not ready"
	}
	return ""
}

// RemainingSoak returns the remaining soak time of a group whose nodes all run a commit.
func RemainingSoak(group nodeselect.Group, members []Node, now time.Time) time.Duration {
	soak := group.Soak.Duration
	remaining := time.Duration(0)
	for i := range members {
		if members[i].Ready {
			remaining = max(remaining, members[i].RunningSince.Add(soak).Sub(now))
		}
	}
	return min(remaining, soak)
}

// checkSlotsReleased waits for nodes in an earlier group that hold a slot, regardless of their status, because an
// unready node may have failed on this commit.
func checkSlotsReleased(w Request, f *Fleet, group nodeselect.Group) error {
	for _, slot := range f.Groups[group.Name].Slots {
		if slot.Holder != "" && !f.DeletedHolders[slot.Holder] {
			return newRetryAfterError(groupRetryInterval, "commit %.12s is waiting for earlier group %q: node %s has held a rollout slot since %s", w.Commit, group.Name, slot.Holder, slot.Since.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// checkExclusiveChanges allows only one node across all groups to change its etcd member at a time, because two
// concurrent changes would each pass the quorum check. Likewise, only one node at a time may retry a commit that
// several nodes have rolled back.
func checkExclusiveChanges(w Request, f *Fleet, _ *Decision) error {
	for _, slot := range f.Slots {
		since := slot.Since.UTC().Format(time.RFC3339)
		switch {
		case slot.Holder == "" || slot.Holder == w.Node || f.DeletedHolders[slot.Holder]:
		case w.ChangesEtcd && slot.ChangesEtcd:
			return newRetryAfterError(groupRetryInterval, "commit %.12s is waiting because it changes etcd: node %s in group %q is also changing etcd and has held a rollout slot since %s", w.Commit, slot.Holder, slot.Group, since)
		case w.IsRetry && slot.IsRetry && slot.Commit == w.Commit:
			return newRetryAfterError(groupRetryInterval, "commit %.12s is waiting because it was rolled back on this node: node %s in group %q also rolled it back "+
				"and has been retrying it since %s", w.Commit, slot.Holder, slot.Group, since)
		}
	}
	return nil
}

// formatNamesWithVerb lists the first few names, followed by "is" or "are".
func formatNamesWithVerb(names []string) string {
	verb := " is"
	if len(names) > 1 {
		verb = " are"
	}
	if len(names) > maxListedNodes {
		return strings.Join(names[:maxListedNodes], ", ") + " and others" + verb
	}
	return strings.Join(names, ", ") + verb
}
