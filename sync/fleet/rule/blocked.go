package rule

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// refused refuses a blocked commit early, without reading past rollbacks. That saves requests: every node of a fleet asks until somebody pushes a fix.
func refused(w Want, f *Fleet, d *Decision) error {
	if f.Read&Past != 0 {
		return nil
	}
	err := blocked(w, f, d)
	if !errors.As(err, new(*Refused)) { // it may have come to run since
		return nil
	}
	return err
}

// blocked refuses a commit that a node has blocked. A node that has blocked another commit has to render this one first: it may give the same bad
// manifests, and no other node should have to find that out. That does not apply to a node that runs a newer commit by now, nor to one without a group:
// perch may not run there any more.
//
// If a commit was rolled back without blame, only the nodes that did so retry it, until one of them runs it. So it takes no further nodes down.
//
// A node that repairs itself does not wait for others to render the commit. It compares its own digest with their blocks instead.
func blocked(w Want, f *Fleet, _ *Decision) error {
	blocking := f.Blocked
	if len(f.RolledBack)+len(f.Broken) > 0 {
		blocking = slices.Concat(f.Blocked, f.RolledBack, f.Broken)
	}
	var wait error
	for _, node := range blocking {
		if node.Name == w.Node {
			continue
		}
		for _, block := range node.AllBlocked() {
			backsOff, same := !block.Until.IsZero(), block.Commit == w.Commit || w.Repairs && block.Digest == w.Digest
			switch {
			case f.Control.lifts(node.Name, block, w.Commit):
			case same && backsOff && (w.Again || ranAfter(blocking, block)):
			case same && (!backsOff || block.Replaced):
				return &Refused{Reason: what(w, block) + " was rolled back on node " + node.Name + " at " + block.Time.UTC().Format(time.RFC3339) +
					", and goes no further: push a fix, or, if it is not to blame, " + retry(w.Commit) + ". What was wrong there: " + block.Reason}
			case wait != nil:
			case same:
				wait = notNow(whileBackingOff, "commit %.12s waits: it was rolled back on node %s at %s, and is not known to be to blame; that node tries it again by itself after %s, and other nodes wait until it runs there; to go on without it, %s. What was wrong there: %s",
					w.Commit, node.Name, block.Time.UTC().Format(time.RFC3339), block.Until.UTC().Format(time.RFC3339), retry(w.Commit), block.Reason)
			case !w.Repairs && node.Ready && node.Group != "" && node.Wanted != w.Commit && !block.Replaced:
				wait = notNow(whileBefore, "commit %.12s waits until node %s has looked at it, where commit %.12s did not run; `perch status` there says why it has not; to go on without it, %s",
					w.Commit, node.Name, block.Commit, retry(w.Commit))
			}
		}
	}
	return wait
}

// what names the wanted commit, and the blocked one if that is another.
func what(w Want, block Block) string {
	if block.Commit == w.Commit {
		return fmt.Sprintf("commit %.12s", w.Commit)
	}
	return fmt.Sprintf("commit %.12s makes the same of this node as commit %.12s, which", w.Commit, block.Commit)
}

// retry is the command that lets a commit pass.
func retry(commit string) string {
	return fmt.Sprintf("`perch retry --fleet --commit %.12s --reason …`", commit)
}

// AllBlocked returns the commits that have failed on a node and have not run there since. After a downgrade to the first release the Node's list may be
// outdated.
func (n Node) AllBlocked() []Block {
	var all []Block
	if n.Blocked != nil {
		all = append(all, *n.Blocked)
	}
	for _, before := range n.RolledBack {
		if before.Ran.IsZero() && before.Commit != n.Commit {
			before.Replaced = true
			all = append(all, before.Block)
		}
	}
	return all
}

// BacksOff reports whether a node is to try a commit again that was rolled back there.
func (n Node) BacksOff(commit string) bool {
	return n.Blocked != nil && n.Blocked.Commit == commit && !n.Blocked.Until.IsZero()
}

// ranAfter reports whether a commit has run, after its first block, on a node that had rolled it back too. A block after that counts anew: else the
// commit could go from node to node, and be rolled back on each.
func ranAfter(nodes []Node, block Block) bool {
	first := cmp.Or(block.Since, block.Time)
	for _, node := range nodes {
		for _, before := range node.RolledBack {
			if before.Commit == block.Commit && before.Ran.After(first) {
				return true
			}
		}
	}
	return false
}
