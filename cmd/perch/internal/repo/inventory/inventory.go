// Package inventory reads the nodes of a fleet from a file, for commands that check its repository on another machine.
//
//	apiVersion: perch/v1alpha1
//	kind: Inventory
//	nodes:
//	- name: cp-1
//	  labels: {node-role.kubernetes.io/control-plane: ""}
//
// What kubectl get nodes prints with -o yaml or -o json is an inventory, too.
package inventory

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
)

// APIVersion and Kind identify an inventory.
const (
	APIVersion = "perch/v1alpha1"
	Kind       = "Inventory"
)

// File is an inventory as it is written by hand.
type File struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Nodes      []nodeselect.Node `json:"nodes"`
}

// maxBytes bounds what is read: a node of kubectl's list takes 10 to 40 KB.
const maxBytes = 256 << 20

// Load reads an inventory. The error lists every mistake with file, line and field. For a large list of kubectl there are no
// lines, since finding them takes too long.
func Load(path string) ([]nodeselect.Node, error) {
	info, err := os.Stat(path)
	if err == nil && info.Size() > maxBytes {
		err = fmt.Errorf("%s: %d bytes are too many: at most %d are read", path, info.Size(), maxBytes)
	}
	var data []byte
	if err == nil {
		data, err = os.ReadFile(path)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("read the inventory: %w; write one, or have kubectl do it: kubectl get nodes -o yaml > %s", err, path)
	} else if err != nil {
		return nil, fmt.Errorf("read the inventory: %w", err)
	}
	nodes, err := Parse(data)
	if problems, are := errors.AsType[strictyaml.Problems](err); are {
		return nil, strictyaml.FileProblems{File: path, Problems: problems}
	}
	return nodes, err
}

// Parse reads the content of an inventory, in the order of the file. The error is of type strictyaml.Problems.
func Parse(data []byte) ([]nodeselect.Node, error) {
	if isFromKubectl(data) {
		return parseList(data)
	}
	var f File
	problems := strictyaml.DecodeRest(data, &f) // the rest is checked too, to report all mistakes at once
	if slices.ContainsFunc(problems, func(p strictyaml.Problem) bool { return p.Field == "" }) {
		return nil, problems // nothing of the document is known
	}
	c := checker{list: "nodes", name: "name", labels: "labels", known: problems}
	c.is("apiVersion", f.APIVersion, APIVersion)
	c.is("kind", f.Kind, Kind)
	for i, n := range f.Nodes {
		c.node(i, n)
	}
	return c.result(data)
}
