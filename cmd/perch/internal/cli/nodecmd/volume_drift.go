package nodecmd

import (
	"github.com/perch-gitops/perch/cmd/perch/internal/cli/explain"
	"github.com/perch-gitops/perch/sync/rollout"
)

// VolumeDrift explains drift in the files that Pods mount, and what the next sync does about it.
type VolumeDrift struct {
	Path        string   `json:"path"`
	Pods        []string `json:"pods"`
	Differences []string `json:"differences"`
	KeptBecause string   `json:"keptBecause,omitempty"` // empty if the next sync restores the files
	Diff        string   `json:"diff,omitempty"`        // from the files on the node to the desired ones; never of a Secret

	summary string
}

func newVolumeDrift(drift rollout.VolumeDrift) VolumeDrift {
	e := VolumeDrift{Path: drift.Path, Pods: drift.Pods, Differences: drift.Differences, KeptBecause: drift.KeptBecause}
	if drift.KeptBecause == "" {
		e.summary = drift.String() + ". The next sync tries to restore the files."
	} else {
		e.summary = drift.String() + ". The edit stays, because " + drift.KeptBecause + "."
	}
	for _, edit := range drift.Edits {
		e.Diff += explain.DiffFile(edit.Path, edit.Actual, edit.Desired)
	}
	return e
}
