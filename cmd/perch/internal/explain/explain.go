// Package explain describes how a manifest change affects its Pod.
package explain

import (
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Change describes the effect of a manifest change on its Pod.
type Change struct {
	Pod    string             `json:"pod"`
	File   string             `json:"file"`
	Action manifestdir.Action `json:"action"`
	Wave   int                `json:"wave,omitempty"`
	// Restart is true if a running Pod is terminated and a new one is started.
	Restart bool   `json:"restarts"`
	Reason  string `json:"why"`
	Diff    string `json:"diff"`
	// InPlaceBlocker is the reason why this node replaces the Pod although only its images change.
	InPlaceBlocker string `json:"inPlaceBlocker,omitempty"`

	// standby is true if the Pod is a stand-in that does not run after the change.
	standby bool
}

// DescribeChange returns the effect of a manifest change on its Pod, with the reason and a diff.
func DescribeChange(change manifestdir.Change) Change {
	c := Change{
		Pod:     change.Pod(),
		File:    change.File,
		Action:  change.Action,
		Restart: isRestart(change),
		standby: isStandby(change),
	}
	before, after := redactManifests(change.Old, change.New)
	if change.New != nil {
		c.Wave = change.New.Wave()
	}
	changedFiles, filesDiff := diffMountedFiles(change.Old, change.New)
	c.Diff = udiff.Unified("a/"+change.File, "b/"+change.File, before, after) + filesDiff
	switch {
	case c.standby && !isStandIn(change.Old):
		c.Reason = StandInReason
	case change.Early:
		c.Reason = "new on this node; if it has to wait for the Pod that it replaces, its manifest is rewritten afterward"
	case change.Action == manifestdir.Add && change.Old != nil:
		c.Reason = "restored after its temporary removal"
	case change.Action == manifestdir.Add:
		c.Reason = "new on this node"
	case change.Action == manifestdir.Remove && change.New != nil:
		c.Reason = "temporarily removed so that another Pod can take over its port or directory"
	case change.Action == manifestdir.Remove:
		c.Reason = "no longer in the repository for this node"
	default:
		c.Reason = explainReplacement(change.Old, change.New, changedFiles)
	}
	return c
}

// isRestart reports whether a change terminates a running Pod and starts a new one.
func isRestart(change manifestdir.Change) bool {
	hasBothVersions := change.Old != nil && change.New != nil
	return hasBothVersions && change.Action != manifestdir.Add && !isStandby(change)
}

// Effect returns a verb that describes what happens to the Pod.
func (c Change) Effect() string {
	switch {
	case c.standby:
		return "stands by"
	case c.Action == manifestdir.Add:
		return "starts"
	case c.Action == manifestdir.Remove:
		return "stops"
	default:
		return "restarts"
	}
}

// explainReplacement returns the reason why a manifest is replaced.
func explainReplacement(current, desired *render.Manifest, changedFiles []string) string {
	switch {
	case current == nil:
		return "the existing file is not a manifest that the kubelet can read"
	case current.Digest == desired.Digest && current.Stamp.Attempt == 0:
		return "rewritten now that the Pod it replaces has terminated"
	case current.Digest == desired.Digest:
		return "the file's perch/digest annotation does not match its content"
	default:
		fields := findChangedFields(current.Content(), desired.Content())
		return "changed: " + strings.Join(replaceVolumeFields(fields, changedFiles), ", ")
	}
}
