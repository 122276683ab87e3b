package nodeselect

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Vars holds a node's variables by key. Manifests and ConfigMaps refer to them as ${node.KEY}.
type Vars map[string]string

// nameKey is the key of the variable that holds the node's name.
const nameKey = "name"

// These limits apply to the variables of one node in one file.
const (
	maxVars       = 100
	maxKeyLength  = 63
	maxValueBytes = 16 << 10
)

var keyPattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_-]*$`)

// Variables returns the variables to render a node's overlays with: its name, the vars of its entry in Nodes, and
// those of n.Vars that the entry does not set. It returns nil, which disables substitution, if Nodes is nil.
func (f Fleet) Variables(n Node) Vars {
	if f.Nodes == nil {
		return nil
	}
	entry, _ := f.FindNode(n.Name)
	vars := Vars{}
	maps.Copy(vars, n.Vars)
	maps.Copy(vars, entry.Vars)
	vars[nameKey] = n.Name
	return vars
}

// FindNode returns the entry of Nodes that has the given name.
func (f Fleet) FindNode(name string) (Node, bool) {
	i := slices.IndexFunc(f.Nodes, func(n Node) bool { return n.Name == name })
	if i < 0 {
		return Node{}, false
	}
	return f.Nodes[i], true
}

// Validate checks the keys and the sizes of the variables. The error is of type strictyaml.Problems, with the fields
// vars and vars[KEY].
func (v Vars) Validate() error { return v.findProblems().Err() }

func (v Vars) findProblems() (problems strictyaml.Problems) {
	if len(v) > maxVars {
		problems.Add("vars", "must have at most %d keys, got %d", maxVars, len(v))
		return problems
	}
	for _, key := range slices.Sorted(maps.Keys(v)) {
		field := "vars[" + key + "]"
		switch value := v[key]; {
		case key == nameKey:
			problems.Add(field, "is reserved, because ${node.name} is always the node's name; choose another key")
		case len(key) > maxKeyLength:
			problems.Add(field, "invalid key: must be at most %d characters, got %d", maxKeyLength, len(key))
		case !keyPattern.MatchString(key):
			problems.Add(field, "invalid key: must consist of letters, digits, '_' and '-', and start with a letter or '_'")
		case len(value) > maxValueBytes:
			problems.Add(field, "must be at most %d bytes, got %d; use a ConfigMap for larger content", maxValueBytes, len(value))
		case !utf8.ValidString(value):
			problems.Add(field, "must be valid UTF-8")
		}
	}
	return problems
}

func (v *validator) validateNodeEntries(nodes []Node) {
	firstIndex := map[string]int{}
	for i, n := range nodes {
		field := fmt.Sprintf("nodes[%d]", i)
		if v.invalidFields[field] {
			continue
		}
		if n.Name == "" {
			v.add(field+".name", "is required")
			continue
		}
		problems, _ := errors.AsType[strictyaml.Problems](n.Validate())
		for _, p := range problems {
			v.add(field+"."+p.Field, "%s", p.Message)
		}
		if previous, isDuplicate := firstIndex[n.Name]; isDuplicate {
			v.add(field+".name", "%q is already listed in nodes[%d]: use a single entry for each node", n.Name, previous)
			continue
		}
		firstIndex[n.Name] = i
	}
}
