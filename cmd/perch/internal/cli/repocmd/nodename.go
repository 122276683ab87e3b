package repocmd

import (
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
)

// defaultNodeName returns the node to render an overlay for when the caller names none. An overlay for exactly one node may set
// spec.nodeName, which is valid on that node only.
func defaultNodeName(overlay nodeselect.Overlay) string {
	if len(overlay.NodeNames) == 1 && !strings.ContainsAny(overlay.NodeNames[0], `*?[\`) {
		return overlay.NodeNames[0]
	}
	return anyNode
}
