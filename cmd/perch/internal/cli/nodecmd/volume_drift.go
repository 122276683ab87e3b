package nodecmd

import (
	"github.com/perch-gitops/perch/cmd/perch/internal/explain"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
)

// VolumeDrift describes drift in the files that Pods mount, and how the next sync handles it.
type VolumeDrift struct {
	Path        string   `json:"path"`
	Pods        []string `json:"pods"`
	Differences []string `json:"differences"`
	// KeepReason is the reason why the drift is not repaired. It is empty if the next sync restores the files.
	KeepReason string `json:"keptBecause,omitempty"`
	// Diff compares the files on the node with the desired files. It never includes the content of a Secret.
	Diff string `json:"diff,omitempty"`

	summary string
}

func newVolumeDrift(drift mounts.Drift) VolumeDrift {
	d := VolumeDrift{Path: drift.Path, Pods: drift.Pods, Differences: drift.Differences, KeepReason: drift.KeepReason}
	if drift.KeepReason == "" {
		d.summary = drift.String() + ". The next sync will try to restore the files."
	} else {
		d.summary = drift.String() + ". The edit is kept because " + drift.KeepReason + "."
	}
	for _, edit := range drift.Edits {
		d.Diff += explain.DiffFile(edit.Path, edit.Actual, edit.Desired)
	}
	return d
}
