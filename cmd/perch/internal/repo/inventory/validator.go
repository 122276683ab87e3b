package inventory

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
)

// validator collects the nodes of an inventory and any problems with them.
type validator struct {
	// These field paths differ between an Inventory and kubectl output.
	listField, nameField, labelsField string

	nodes           []nodeselect.Node
	workers         map[string]bool
	kubeletVersions map[string]string
	indexByName     map[string]int
	// decodeProblems were found while decoding. No further problems are reported for their fields.
	decodeProblems strictyaml.Problems
	problems       strictyaml.Problems
}

func (v *validator) addProblem(field, format string, args ...any) {
	if !slices.ContainsFunc(v.decodeProblems, func(p strictyaml.Problem) bool { return p.Field == field }) {
		v.problems.Add(field, format, args...)
	}
}

func (v *validator) requireValue(field, value, want string) {
	if value != want {
		v.addProblem(field, "must be %s, got %q", want, value)
	}
}

func (v *validator) addNode(i int, n nodeselect.Node) {
	element := fmt.Sprintf("%s[%d].", v.listField, i)
	problems, _ := errors.AsType[strictyaml.Problems](n.Validate())
	for _, p := range problems {
		field := p.Field
		if field == "name" {
			field = v.nameField
		} else if key, isLabel := strings.CutPrefix(field, "labels"); isLabel {
			field = v.labelsField + key
		}
		v.addProblem(element+field, "%s", p.Message)
	}
	if v.indexByName == nil {
		v.indexByName = map[string]int{}
	}
	if first, isDuplicate := v.indexByName[n.Name]; isDuplicate && n.Name != "" {
		v.addProblem(element+v.nameField, "duplicate name %q, first used in %s[%d]", n.Name, v.listField, first)
	} else {
		v.indexByName[n.Name] = i
	}
	v.nodes = append(v.nodes, n)
}

func (v *validator) finish(data []byte) (Inventory, error) {
	if len(v.nodes) == 0 {
		v.addProblem(v.listField, "must contain at least one node")
	}
	docs, _ := strictyaml.ParseDocuments(data)
	for i := range v.problems {
		if len(docs) > 0 {
			v.problems[i].Line = docs[0].NearestLine(v.problems[i].Field)
		}
	}
	problems := slices.Concat(v.decodeProblems, v.problems)
	problems.Sort()
	if len(problems) > 0 {
		return Inventory{}, problems
	}
	return Inventory{Nodes: v.nodes, Workers: v.workers, KubeletVersions: v.kubeletVersions}, nil
}
