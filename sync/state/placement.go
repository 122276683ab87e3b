package state

import (
	"path/filepath"
	"reflect"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/nodeselect/window"
)

const placementFile = "placement.json"

// Placement holds the rollout group and the maintenance windows of the last usable commit, so that restarts need no Git.
type Placement struct {
	Group   nodeselect.Group `json:"group"`
	Index   int              `json:"index"`
	Windows []window.Window  `json:"windows,omitempty"`
}

// ReadPlacement returns nil if no placement is stored, or if it cannot be decoded.
func ReadPlacement(dir string) *Placement {
	return durable.ReadJSONOrZero[*Placement](filepath.Join(dir, placementFile))
}

// SavePlacement stores the placement of a revision, unless it is stored already.
func SavePlacement(dir string, revision Revision) error {
	placement := &Placement{Group: revision.Place.Group, Index: revision.Place.Index, Windows: revision.Windows.List()}
	placement.Group.Nodes = nodeselect.Nodes{} // The list grows with the fleet.
	if reflect.DeepEqual(placement, ReadPlacement(dir)) {
		return nil
	}
	return durable.WriteJSON(filepath.Join(dir, placementFile), placement)
}
