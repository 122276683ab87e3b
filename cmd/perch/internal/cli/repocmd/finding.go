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

// finding is a problem in a fleet repository, with all nodes and overlays that it affects.
type finding struct {
	// Revision is the revision that has the problem. It is empty if only one revision is checked.
	Revision string `json:"revision,omitempty"`
	// Nodes is empty for a problem in the fleet file or in an overlay that no node uses.
	Nodes    []string `json:"nodes"`
	Overlays []string `json:"overlays,omitempty"`
	File     string   `json:"file,omitempty"`
	Line     int      `json:"line,omitempty"`
	Pod      string   `json:"pod,omitempty"`
	Field    string   `json:"field,omitempty"`
	// Message describes the problem. If it mentions a node, it is the message for the first affected node.
	Message string `json:"message"`
}

// findingSet collects findings in insertion order and merges duplicates.
type findingSet struct {
	items      []finding
	indexByKey map[string]int
}

// add records a finding for a node and an overlay, either of which may be empty. Findings whose messages differ only in
// the node name are merged.
func (s *findingSet) add(node, overlay string, f finding) {
	message := f.Message
	if node != "" {
		message = strings.ReplaceAll(message, node, "\x00")
	}
	merged := s.getOrAdd(fmt.Sprintf("%q %d %q %q %q", f.File, f.Line, f.Pod, f.Field, message), f)
	isRepeated := len(merged.Nodes) > 0 && merged.Nodes[len(merged.Nodes)-1] == node
	if node != "" && !isRepeated {
		merged.Nodes = append(merged.Nodes, node)
	}
	if overlay != "" && !slices.Contains(merged.Overlays, overlay) {
		merged.Overlays = append(merged.Overlays, overlay)
	}
}

// getOrAdd returns the finding stored under key, and stores f first if there is none.
func (s *findingSet) getOrAdd(key string, f finding) *finding {
	if s.indexByKey == nil {
		s.indexByKey = map[string]int{}
	}
	if _, exists := s.indexByKey[key]; !exists {
		f.Nodes = []string{}
		s.indexByKey[key] = len(s.items)
		s.items = append(s.items, f)
	}
	return &s.items[s.indexByKey[key]]
}

// addError records a finding for each problem in err. The node name may be empty.
func (s *findingSet) addError(node string, err error) {
	var renderProblems render.Problems
	var fileProblems strictyaml.FileError
	switch {
	case errors.As(err, &renderProblems):
		for _, p := range renderProblems {
			s.add(node, p.Overlay, finding{File: p.File, Line: p.Line, Pod: p.Pod, Field: p.Field, Message: p.Message})
		}
	case errors.As(err, &fileProblems):
		for _, p := range fileProblems.Problems {
			s.add(node, "", finding{File: fileProblems.File, Line: p.Line, Field: p.Field, Message: p.Message})
		}
	default:
		s.add(node, "", finding{Message: err.Error()})
	}
}

// maxListedSelectors limits the overlay selectors in a message to keep it readable. perch render lists all of them.
const maxListedSelectors = 5

// addNoMatch records a node that no overlay selects. All such nodes share one finding, regardless of their labels.
func (s *findingSet) addNoMatch(noMatch *nodeselect.NoMatchError, line int) {
	selectors := noMatch.Wants
	if omitted := len(selectors) - maxListedSelectors; omitted > 0 {
		selectors = append(slices.Clone(selectors[:maxListedSelectors]), fmt.Sprintf("and %d more", omitted))
	}
	message := fmt.Sprintf("no overlay matches node %s: %s", noMatch.Node, strings.Join(selectors, "; "))
	merged := s.getOrAdd("no match", finding{File: nodeselect.File, Line: line, Field: "overlays", Message: message})
	merged.Nodes = append(merged.Nodes, noMatch.Node.Name)
}

// list returns a copy of the findings. The result is never nil, so that an empty list is encoded as [] in JSON.
func (s *findingSet) list() []finding { return append([]finding{}, s.items...) }

// String formats the finding as one line, without the affected nodes.
func (f finding) String() string {
	text := render.Problem{File: f.File, Line: f.Line, Pod: f.Pod, Field: f.Field, Message: f.Message}.String()
	if f.Revision != "" {
		text = "at " + f.Revision + ": " + text
	}
	return sanitize.TruncateMiddle(text, strictyaml.MaxLineBytes)
}

// describeScope describes the affected overlays and nodes. It returns "" if there are none.
func (f finding) describeScope(totalNodes int) string {
	switch {
	case len(f.Nodes) > 0 && len(f.Overlays) > 0:
		return fmt.Sprintf("in %s, %s", formatNamedList("overlay", f.Overlays), describeNodes(f.Nodes, totalNodes))
	case len(f.Nodes) > 0:
		return describeNodes(f.Nodes, totalNodes)
	case len(f.Overlays) > 0:
		return fmt.Sprintf("in %s, which no node uses", formatNamedList("overlay", f.Overlays))
	}
	return ""
}

// maxListedNames limits the node or overlay names in text output. JSON output lists all of them.
const maxListedNames = 5

func formatNamedList(kind string, names []string) string {
	if len(names) == 1 {
		return kind + " " + names[0]
	}
	return fmt.Sprintf("%d %ss: %s", len(names), kind, abbreviateList(names))
}

func abbreviateList(names []string) string {
	if len(names) > maxListedNames {
		return strings.Join(names[:maxListedNames-1], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

// describeNodes returns a phrase such as "on node cp-1" or "on all 9 nodes".
func describeNodes(names []string, totalNodes int) string {
	if len(names) == totalNodes && totalNodes > maxListedNames {
		return fmt.Sprintf("on all %d nodes", totalNodes)
	}
	return "on " + formatNamedList("node", names)
}
