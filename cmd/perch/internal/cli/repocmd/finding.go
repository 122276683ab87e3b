package repocmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// finding is one mistake in a fleet repository, for all nodes and overlays that have it.
type finding struct {
	Revision string   `json:"revision,omitempty"` // at which it was found; empty where only one is looked at
	Nodes    []string `json:"nodes"`              // empty: the fleet file itself, or an overlay that no node uses
	Overlays []string `json:"overlays,omitempty"`
	File     string   `json:"file,omitempty"`
	Line     int      `json:"line,omitempty"`
	Pod      string   `json:"pod,omitempty"`
	Field    string   `json:"field,omitempty"`
	Message  string   `json:"message"` // where it names a node, that is the first one
}

// findings collects mistakes in the order in which they are found.
type findings struct {
	all   []finding
	known map[string]int // where each is
}

// add adds a mistake of one node, or of none. Messages that differ in the node's name only are the same.
func (fs *findings) add(node, overlay string, f finding) {
	message := f.Message
	if node != "" {
		message = strings.ReplaceAll(message, node, "\x00")
	}
	same := fs.one(fmt.Sprintf("%q %d %q %q %q", f.File, f.Line, f.Pod, f.Field, message), f)
	if node != "" && (len(same.Nodes) == 0 || same.Nodes[len(same.Nodes)-1] != node) {
		same.Nodes = append(same.Nodes, node)
	}
	if overlay != "" && !slices.Contains(same.Overlays, overlay) {
		same.Overlays = append(same.Overlays, overlay)
	}
}

// one returns the finding of a key, which may be new.
func (fs *findings) one(key string, f finding) *finding {
	if fs.known == nil {
		fs.known = map[string]int{}
	}
	if _, is := fs.known[key]; !is {
		f.Nodes = []string{}
		fs.known[key], fs.all = len(fs.all), append(fs.all, f)
	}
	return &fs.all[fs.known[key]]
}

// addError adds the mistakes in an error of one node, or of none.
func (fs *findings) addError(node string, err error) {
	var rendering render.Problems
	var file strictyaml.FileProblems
	switch {
	case errors.As(err, &rendering):
		for _, p := range rendering {
			fs.add(node, p.Overlay, finding{File: p.File, Line: p.Line, Pod: p.Pod, Field: p.Field, Message: p.Message})
		}
	case errors.As(err, &file):
		for _, p := range file.Problems {
			fs.add(node, "", finding{File: file.File, Line: p.Line, Field: p.Field, Message: p.Message})
		}
	default:
		fs.add(node, "", finding{Message: err.Error()})
	}
}

// maxWants keeps a message readable; perch render lists all for one node.
const maxWants = 5

// addNoMatch adds one finding for all nodes without an overlay, whatever their labels.
func (fs *findings) addNoMatch(none *nodeselect.NoMatchError, line int) {
	wants := none.Wants
	if more := len(wants) - maxWants; more > 0 {
		wants = append(slices.Clone(wants[:maxWants]), fmt.Sprintf("and %d more", more))
	}
	same := fs.one("no match", finding{File: nodeselect.File, Line: line, Field: "overlays",
		Message: fmt.Sprintf("no overlay is for node %s: %s", none.Node, strings.Join(wants, "; "))})
	same.Nodes = append(same.Nodes, none.Node.Name)
}

// list returns the findings as they are printed: none is no null in JSON.
func (fs *findings) list() []finding { return append([]finding{}, fs.all...) }

// String is the line that is printed, without the nodes.
func (f finding) String() string {
	text := render.Problem{File: f.File, Line: f.Line, Pod: f.Pod, Field: f.Field, Message: f.Message}.String()
	if f.Revision != "" {
		text = "at " + f.Revision + ": " + text
	}
	return sanitize.Middle(text, strictyaml.MaxLine)
}

// where names the nodes and the overlays; empty if there are none.
func (f finding) where(nodes int) string {
	switch {
	case len(f.Nodes) > 0 && len(f.Overlays) > 0:
		return fmt.Sprintf("by %s, %s", few("overlay", f.Overlays), onNodes(f.Nodes, nodes))
	case len(f.Nodes) > 0:
		return onNodes(f.Nodes, nodes)
	case len(f.Overlays) > 0:
		return fmt.Sprintf("by %s, which no node uses", few("overlay", f.Overlays))
	}
	return ""
}

// maxNames is how many nodes or overlays are named to a person; -o json has all.
const maxNames = 5

func few(kind string, names []string) string {
	if len(names) == 1 {
		return kind + " " + names[0]
	}
	return fmt.Sprintf("%d %ss: %s", len(names), kind, firstFew(names))
}

func firstFew(names []string) string {
	if len(names) > maxNames {
		return strings.Join(names[:maxNames-1], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

// onNodes names some of the fleet's nodes.
func onNodes(names []string, all int) string {
	if len(names) == all && all > maxNames {
		return fmt.Sprintf("on all %d nodes", all)
	}
	return "on " + few("node", names)
}
