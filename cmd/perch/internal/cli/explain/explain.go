// Package explain says what a changed manifest does to its Pod, and why.
package explain

import (
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

type Change struct {
	Pod     string             `json:"pod"`
	File    string             `json:"file"`
	Action  manifestdir.Action `json:"action"`
	Wave    int                `json:"wave,omitempty"`
	Restart bool               `json:"restarts"` // a running Pod ends and a new one starts
	Why     string             `json:"why"`
	Diff    string             `json:"diff"`

	rests bool
}

// Of explains the effect of one change on its Pod.
func Of(change manifestdir.Change) Change {
	e := Change{Pod: change.Pod(), File: change.File, Action: change.Action, Restart: restarts(change), rests: rests(change)}
	var before, after string
	if change.Old != nil {
		before = string(change.Old.Content())
	}
	if change.New != nil {
		after, e.Wave = string(change.New.Content()), change.New.Wave()
	}
	files, diff := fileChanges(change.Old, change.New)
	e.Diff = udiff.Unified("a/"+change.File, "b/"+change.File, before, after) + diff
	switch {
	case e.rests && !isStandIn(change.Old):
		e.Why = StandIn
	case change.Early:
		e.Why = "new on this node; it may have to wait for the Pod whose place it takes, and is then written once more"
	case change.Action == manifestdir.Add && change.Old != nil:
		e.Why = "comes back after it has made way"
	case change.Action == manifestdir.Add:
		e.Why = "new on this node"
	case change.Action == manifestdir.Remove && change.New != nil:
		e.Why = "makes way for a Pod that takes over its port or its folder, and comes back"
	case change.Action == manifestdir.Remove:
		e.Why = "no longer in the repository for this node"
	default:
		e.Why = whyReplaced(change.Old, change.New, files)
	}
	return e
}

func restarts(change manifestdir.Change) bool {
	return change.Old != nil && change.New != nil && change.Action != manifestdir.Add && !rests(change)
}

// Effect is what happens to the Pod, as a verb.
func (c Change) Effect() string {
	switch {
	case c.rests:
		return "rests"
	case c.Action == manifestdir.Add:
		return "starts"
	case c.Action == manifestdir.Remove:
		return "stops"
	default:
		return "restarts"
	}
}

func whyReplaced(old, next *render.Manifest, files []string) string {
	switch {
	case old == nil:
		return "the file in place is not a manifest that the kubelet can read"
	case old.Digest == next.Digest && old.Stamp.Attempt == 0:
		return "written once more, now that the Pod whose place it takes is gone"
	case old.Digest == next.Digest:
		return "the file's perch/digest annotation does not match its content"
	default:
		return "changed: " + strings.Join(named(differences(old.Content(), next.Content()), files), ", ")
	}
}
