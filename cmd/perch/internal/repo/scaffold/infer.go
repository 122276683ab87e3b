package scaffold

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// evidence holds the values that a node's Pods have in the places that refer to one variable.
type evidence struct {
	values []string
	// isOptional is true if the variable is a whole list item, which the node may lack.
	isOptional bool
	// isDisposable is true if the variable's current value needs no record when it is replaced.
	isDisposable bool
}

// chooseValue returns the most frequent value, and current in case of a tie with it.
func (e *evidence) chooseValue(current string) string {
	counts := map[string]int{}
	for _, value := range e.values {
		counts[value]++
	}
	best := e.values[0]
	for _, value := range e.values {
		if counts[value] > counts[best] || (counts[value] == counts[best] && value == current) {
			best = value
		}
	}
	return best
}

// inferVariables sets the node's variables to the values that its Pods have where their sources refer to them. A place
// that disagrees with the majority gets its own variable later.
func (i *importer) inferVariables(sources sources, running render.Manifests) error {
	fleet, err := readFleet(i.tree)
	if err != nil {
		return err
	}
	vars := fleet.Variables(i.node)
	found, err := collectEvidence(sources, running, vars)
	if err != nil {
		return err
	}
	identity := newIdentityVariables(i.node.Name, running)
	return i.editFleet(func(f fleetEditor) error {
		for _, key := range slices.SortedFunc(maps.Keys(found), compareKeys) {
			old, isDefined := vars[key]
			value := old
			switch e := found[key]; {
			case len(e.values) > 0:
				value = e.chooseValue(cmp.Or(old, identity[key]))
			case isDefined:
			case identity[key] != "":
				value = identity[key]
			case e.isOptional:
				value = findExpectedItem(fleet, key)
			default:
				// The node lacks the field. Any valid value lets the Pod render until the field is removed for this node.
				value = findAnyValue(fleet, key)
			}
			if isDefined && value == old {
				continue
			}
			replaced := old
			if found[key].isDisposable {
				replaced = ""
			}
			if err := f.setVariable(i.node.Name, key, value, replaced); err != nil {
				return err
			}
			if isDefined {
				i.changedVariables[key] = old
			}
		}
		return nil
	})
}

// compareKeys orders the addresses before all other variables.
func compareKeys(a, b string) int {
	if isAddress := addressKeyPattern.MatchString(a); isAddress != addressKeyPattern.MatchString(b) {
		if isAddress {
			return -1
		}
		return 1
	}
	return strings.Compare(a, b)
}

// findExpectedItem returns the value of an optional list item if all nodes that define it agree, and otherwise "". Starting
// from that value ensures that a new node is reported if it lacks a flag that all other nodes have.
func findExpectedItem(fleet nodeselect.Fleet, key string) string {
	value := findAnyValue(fleet, key)
	isDisputed := slices.ContainsFunc(fleet.Nodes, func(node nodeselect.Node) bool {
		other, isDefined := node.Vars[key]
		return isDefined && other != value
	})
	if isDisputed || flagName(value) == initialClusterStateFlag {
		return ""
	}
	return value
}

func findAnyValue(fleet nodeselect.Fleet, key string) string {
	for _, node := range fleet.Nodes {
		if value, isDefined := node.Vars[key]; isDefined {
			return value
		}
	}
	return ""
}

// collectEvidence compares the running Pods with their sources, and returns the evidence for each variable in those.
func collectEvidence(sources sources, running render.Manifests, vars nodeselect.Vars) (map[string]*evidence, error) {
	found := map[string]*evidence{}
	for _, source := range sources.pods {
		m := source.findIn(running)
		if m == nil {
			continue
		}
		document, err := decodePod(m.Content())
		if err != nil {
			return nil, err
		}
		walkStrings(source.document.YNode(), site{pod: *m}, []any{document}, func(node *kyaml.Node, at site, values []any) {
			candidates, _ := asStrings(values[0])
			if text, ok := values[0].(string); ok {
				candidates = []string{text}
			}
			for _, item := range stringNodes(node) {
				t := parseTemplate(item.Value)
				for _, key := range t.keys {
					found[key] = cmp.Or(found[key], &evidence{})
				}
				// A whole item would match any other, so the splitter assigns it by its position among the flags.
				if key := t.soleKey(); key != "" && item != node {
					found[key].isOptional = true
				} else if len(t.keys) > 0 {
					addEvidence(found, t, at, candidates, vars)
				}
			}
		})
	}
	delete(found, nameVariable)
	return found, nil
}

// addEvidence records the values with which a template expands to one of the candidates.
func addEvidence(found map[string]*evidence, t template, at site, candidates []string, vars nodeselect.Vars) {
	current, isDefined := t.expand(vars)
	if isDefined && slices.Contains(candidates, current) {
		for _, key := range t.keys {
			found[key].values = append(found[key].values, vars[key])
		}
		return
	}
	for _, candidate := range candidates {
		values, ok := t.match(candidate)
		if !ok {
			continue
		}
		for i, key := range t.keys {
			found[key].values = append(found[key].values, values[i])
			found[key].isDisposable = found[key].isDisposable || at.isDisposable(current, candidate)
		}
		return
	}
}
