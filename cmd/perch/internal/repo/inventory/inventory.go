// Package inventory reads the list of a fleet's nodes from a file, so that a repository can be checked without them.
//
//	apiVersion: perch/v1alpha1
//	kind: Inventory
//	nodes:
//	- name: cp-1
//	  labels: {node-role.kubernetes.io/control-plane: ""}
//	  vars: {ip: 10.0.0.11}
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

// Inventory is the list of nodes in a file.
type Inventory struct {
	// Nodes is in file order.
	Nodes []nodeselect.Node
	// Workers holds the names of the nodes in kubectl output that may not run perch: they do not have the control-plane
	// role, and no agent has published its state on them.
	Workers map[string]bool
	// KubeletVersions holds the versions that the nodes in kubectl output report, by node name.
	KubeletVersions map[string]string
}

// maxFileBytes limits the size of an inventory. Each node takes 10 to 40 KB in kubectl output.
const maxFileBytes = 256 << 20

// Load reads an inventory. The error lists every problem with its file, line and field. Line numbers are omitted for
// large kubectl output, because computing them takes too long.
func Load(path string) (Inventory, error) {
	info, err := os.Stat(path)
	if err == nil && info.Size() > maxFileBytes {
		err = fmt.Errorf("%s: size of %d bytes exceeds the limit of %d", path, info.Size(), maxFileBytes)
	}
	var data []byte
	if err == nil {
		data, err = os.ReadFile(path)
	}
	if errors.Is(err, os.ErrNotExist) {
		return Inventory{}, fmt.Errorf("read inventory: %w; create the file, for example with: kubectl get nodes -o yaml > %s", err, path)
	}
	if err != nil {
		return Inventory{}, fmt.Errorf("read inventory: %w", err)
	}
	parsed, err := Parse(data)
	if problems, ok := errors.AsType[strictyaml.Problems](err); ok {
		return Inventory{}, strictyaml.FileError{File: path, Problems: problems}
	}
	return parsed, err
}

// Parse parses an inventory. Any error is of type strictyaml.Problems.
func Parse(data []byte) (Inventory, error) {
	if isKubectlOutput(data) {
		return parseNodeList(data)
	}
	var f File
	// Validation continues after decoding errors, so that all problems are reported at once.
	problems := strictyaml.DecodePartialWithText(data, &f, "nodes.vars")
	if slices.ContainsFunc(problems, func(p strictyaml.Problem) bool { return p.Field == "" }) {
		return Inventory{}, problems // The document as a whole could not be decoded.
	}
	v := validator{listField: "nodes", nameField: "name", labelsField: "labels", decodeProblems: problems}
	v.requireValue("apiVersion", f.APIVersion, APIVersion)
	v.requireValue("kind", f.Kind, Kind)
	for i, n := range f.Nodes {
		v.addNode(i, n)
	}
	return v.finish(data)
}
