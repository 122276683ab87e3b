// Package inventory reads the list of a fleet's nodes from a file, so that a repository can be checked without them.
//
//	apiVersion: perch/v1alpha1
//	kind: Inventory
//	nodes:
//	- name: cp-1
//	  labels: {node-role.kubernetes.io/control-plane: ""}
//
// The output of "kubectl get nodes" with -o yaml or -o json is also a valid inventory.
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

// File is the schema of an Inventory file.
type File struct {
	APIVersion string            `json:"apiVersion"`
	Kind       string            `json:"kind"`
	Nodes      []nodeselect.Node `json:"nodes"`
}

// maxFileBytes limits the size of an inventory. Each node takes 10 to 40 KB in kubectl output.
const maxFileBytes = 256 << 20

// Load reads an inventory. The error lists every problem with its file, line and field. Line numbers are omitted for
// large kubectl output, because computing them takes too long.
func Load(path string) ([]nodeselect.Node, error) {
	info, err := os.Stat(path)
	if err == nil && info.Size() > maxFileBytes {
		err = fmt.Errorf("%s: size of %d bytes exceeds the limit of %d", path, info.Size(), maxFileBytes)
	}
	var data []byte
	if err == nil {
		data, err = os.ReadFile(path)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("read inventory: %w; create the file, for example with: kubectl get nodes -o yaml > %s", err, path)
	}
	if err != nil {
		return nil, fmt.Errorf("read inventory: %w", err)
	}
	nodes, err := Parse(data)
	if problems, ok := errors.AsType[strictyaml.Problems](err); ok {
		return nil, strictyaml.FileError{File: path, Problems: problems}
	}
	return nodes, err
}

// Parse parses an inventory and returns its nodes in file order. Any error is of type strictyaml.Problems.
func Parse(data []byte) ([]nodeselect.Node, error) {
	if isKubectlOutput(data) {
		return parseNodeList(data)
	}
	var f File
	// Validation continues after decoding errors, so that all problems are reported at once.
	problems := strictyaml.DecodePartialWithText(data, &f, "nodes.vars")
	if slices.ContainsFunc(problems, func(p strictyaml.Problem) bool { return p.Field == "" }) {
		return nil, problems // The document as a whole could not be decoded.
	}
	v := validator{listField: "nodes", nameField: "name", labelsField: "labels", decodeProblems: problems}
	v.requireValue("apiVersion", f.APIVersion, APIVersion)
	v.requireValue("kind", f.Kind, Kind)
	for i, n := range f.Nodes {
		v.addNode(i, n)
	}
	return v.finish(data)
}
