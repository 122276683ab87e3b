package repocmd

import (
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
)

// chooseNodeName returns the node name to render an overlay with, given the value of --node.
func chooseNodeName(flagValue string, overlay nodeselect.Overlay) string {
	if flagValue == placeholderNodeName {
		return defaultNodeName(overlay)
	}
	return flagValue
}

// defaultNodeName returns the node name to render an overlay with when none is specified. An overlay for exactly one node
// uses that node's name, because it may set spec.nodeName, which is valid only on that node.
func defaultNodeName(overlay nodeselect.Overlay) string {
	if len(overlay.NodeNames) == 1 && !strings.ContainsAny(overlay.NodeNames[0], `*?[\`) {
		return overlay.NodeNames[0]
	}
	return placeholderNodeName
}
