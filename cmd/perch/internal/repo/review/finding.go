package review

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/credentials"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
)

// Finding is a problem in a fleet repository, with all nodes and overlays that it affects.
type Finding struct {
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
	// Rule is the name of the guards' rule that the finding predicts or overrides.
	Rule string `json:"rule,omitempty"`
	// Reason is the reason that the fleet file gives for an override.
	Reason string `json:"reason,omitempty"`

	// IsKnown is true for advice that already applies to the earlier revision; see Options.MarkKnownAdvice.
	IsKnown bool `json:"-"`
	// Objection is set for a refusal.
	Objection *guard.Objection `json:"-"`
}

// findingSet collects findings in insertion order and merges duplicates.
type findingSet struct {
	items      []Finding
	indexByKey map[string]int
	ignored    map[string]bool
	// omitsKnown leaves the findings with IsKnown out of the list.
	omitsKnown bool
}

// add records a finding that concerns no particular target.
func (s *findingSet) add(f Finding) { s.getOrAdd(f.key(), f) }

// addFor records a finding for a target. Only identical findings are merged, because a message may hold a value of the
// node, such as the subject of an override.
func (s *findingSet) addFor(target Target, f Finding) {
	if target.IsNode() {
		s.getOrAdd("nodes "+f.key(), f).extendScope(target.Node.Name, "")
	} else {
		s.getOrAdd("overlays "+f.key(), f).extendScope("", target.Overlay)
	}
}

// addProblem records an error for a node and an overlay, either of which may be empty. Errors whose messages differ only
// in the node name are merged.
func (s *findingSet) addProblem(node, overlay string, f Finding) {
	if kind := credentials.Find([]byte(f.Message)); kind != credentials.None { // kustomize quotes an invalid patch.
		f.Message = fmt.Sprintf("the error is hidden because it quotes %s; run perch render to see it", kind)
	}
	anonymous := f
	if node != "" {
		anonymous.Message = strings.ReplaceAll(f.Message, node, "\x00")
	}
	s.getOrAdd(anonymous.key(), f).extendScope(node, overlay)
}

// getOrAdd returns the finding stored under key, and stores f first if there is none.
func (s *findingSet) getOrAdd(key string, f Finding) *Finding {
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
			s.addProblem(node, p.Overlay, Finding{File: p.File, Line: p.Line, Pod: p.Pod, Field: p.Field, Message: p.Message})
		}
	case errors.As(err, &fileProblems):
		for _, p := range fileProblems.Problems {
			s.addProblem(node, "", Finding{File: fileProblems.File, Line: p.Line, Field: p.Field, Message: p.Message})
		}
	default:
		s.addProblem(node, "", Finding{Message: err.Error()})
	}
}

// maxListedSelectors limits the overlay selectors in a message to keep it readable. perch render lists all of them.
const maxListedSelectors = 5

// addNoMatch records a node that no overlay selects. All such nodes share one finding, regardless of their labels.
func (s *findingSet) addNoMatch(noMatch *nodeselect.NoMatchError, line int) {
	selectors := lists.Abbreviate(noMatch.Wants, maxListedSelectors, "and %d more")
	message := fmt.Sprintf("no overlay matches node %s: %s", noMatch.Node, strings.Join(selectors, "; "))
	merged := s.getOrAdd("no match", Finding{File: nodeselect.File, Line: line, Field: "overlays", Message: message})
	merged.Nodes = append(merged.Nodes, noMatch.Node.Name)
}

// ignore omits the findings of another revision from the list, provided that they still have the same scope.
func (s *findingSet) ignore(findings []Finding) {
	if s.ignored == nil {
		s.ignored = map[string]bool{}
	}
	for _, f := range findings {
		s.ignored[f.lastingKey()] = true
	}
}

// markKnown sets IsKnown in the findings that another revision has too, with the same scope. Each of those accounts for only
// one finding, preferably one that has kept its place, so that a second mistake of the same kind is new.
func (s *findingSet) markKnown(findings []Finding) {
	unclaimed, inPlace := map[string]int{}, map[string]bool{}
	for _, f := range findings {
		unclaimed[f.movableKey()]++
		inPlace[f.lastingKey()] = true
	}
	for _, mayHaveMoved := range []bool{false, true} {
		for i, f := range s.items {
			if key := f.movableKey(); !f.IsKnown && unclaimed[key] > 0 && (mayHaveMoved || inPlace[f.lastingKey()]) {
				s.items[i].IsKnown = true
				unclaimed[key]--
			}
		}
	}
}

// list returns a copy of the findings. The result is never nil, so that an empty list is encoded as [] in JSON.
func (s *findingSet) list() []Finding {
	return slices.DeleteFunc(append([]Finding{}, s.items...), func(f Finding) bool {
		return s.ignored[f.lastingKey()] || (s.omitsKnown && f.IsKnown)
	})
}

func (f Finding) key() string {
	return fmt.Sprintf("%q %d %q %q %q", f.File, f.Line, f.Pod, f.Field, f.Message)
}

// lastingKey identifies a finding and its scope in several revisions, in which its line may differ.
func (f Finding) lastingKey() string {
	f.Line = 0
	return fmt.Sprintf("%s %q %q", f.key(), f.Nodes, f.Overlays)
}

// positionPattern matches the index in a field, and the line or the list item that a message names.
var positionPattern = regexp.MustCompile(`\[\d+\]|\b(?:line|item) \d+`)

// movableKey is like lastingKey, but also survives the insertion of a line or a list item above any place that the finding names.
func (f Finding) movableKey() string {
	f.Field = positionPattern.ReplaceAllString(f.Field, "")
	f.Message = positionPattern.ReplaceAllString(f.Message, "")
	return f.lastingKey()
}

// extendScope adds a node and an overlay, either of which may be empty. Each check visits the nodes in order.
func (f *Finding) extendScope(node, overlay string) {
	isRepeated := len(f.Nodes) > 0 && f.Nodes[len(f.Nodes)-1] == node
	if node != "" && !isRepeated {
		f.Nodes = append(f.Nodes, node)
	}
	if overlay != "" && !slices.Contains(f.Overlays, overlay) {
		f.Overlays = append(f.Overlays, overlay)
	}
}

// String formats the finding as one line, without the affected nodes.
func (f Finding) String() string {
	text := render.Problem{File: f.File, Line: f.Line, Pod: f.Pod, Field: f.Field, Message: f.Message}.String()
	if f.Revision != "" {
		text = "at " + f.Revision + ": " + text
	}
	text = sanitize.TruncateMiddle(text, strictyaml.MaxLineBytes)
	if f.Reason != "" {
		text += fmt.Sprintf("; reason: %q", f.Reason)
	}
	return text
}
