package nodeselect

import (
	"errors"
	"fmt"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect/window"
)

// Maintenance is a maintenance window and the nodes that it applies to.
type Maintenance struct {
	Nodes
	window.Window
}

// maxWindows limits the cost of checking whether a window is open.
const maxWindows = 100

// Windows returns the maintenance windows that apply to a node.
func (f Fleet) Windows(n Node) (window.Windows, error) {
	var windows []window.Window
	for i, m := range f.Maintenance {
		ok, err := m.Matches(n)
		if err != nil {
			return window.Windows{}, fmt.Errorf("fleet file %s: windows[%d]: %w", File, i, err)
		}
		if ok {
			windows = append(windows, m.Window)
		}
	}
	ws, err := window.New(windows...)
	if err != nil {
		return window.Windows{}, fmt.Errorf("fleet file %s: %w", File, err)
	}
	return ws, nil
}

func (v *validator) validateWindows(all []Maintenance) {
	if len(all) > maxWindows {
		v.add("windows", "must have at most %d items, got %d", maxWindows, len(all))
		return
	}
	for i, m := range all {
		field := fmt.Sprintf("windows[%d]", i)
		v.validateNodes(field, m.Nodes)
		problems, _ := errors.AsType[strictyaml.Problems](m.Validate())
		for _, p := range problems {
			v.add(field+"."+p.Field, "%s", p.Message)
		}
	}
}
