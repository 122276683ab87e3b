package strictyaml

import (
	"bytes"
	"fmt"

	"sigs.k8s.io/yaml"
	yamlv3 "sigs.k8s.io/yaml/goyaml.v3"
)

// This file reads the files of other programs, such as those that a Pod mounts. They are decoded as leniently as Kubernetes
// does, and only the cost is limited.

// maxLenientAliasedBytes is lower than maxAliasedBytes, because many checks decode the same file, and exceeding it only skips them.
const maxLenientAliasedBytes = 16 << 20

// TooLargeError reports that a document was not decoded, although it may be valid. It does not quote the document.
type TooLargeError struct{ Reason string }

func (e *TooLargeError) Error() string { return e.Reason }

// UnmarshalLenient is Unmarshal from sigs.k8s.io/yaml, preceded by CheckCost. Use it instead of that function for any
// text that perch has not generated.
func UnmarshalLenient(data []byte, into any) error {
	if err := CheckCost(data); err != nil {
		return err
	}
	return yaml.Unmarshal(data, into)
}

// ConvertToJSON is YAMLToJSON from sigs.k8s.io/yaml, preceded by CheckCost.
func ConvertToJSON(data []byte) ([]byte, error) {
	if err := CheckCost(data); err != nil {
		return nil, err
	}
	return toJSON(data)
}

// CheckCost returns a *TooLargeError if decoding the first document of data would take too much memory. It leaves
// syntax errors to the decoder.
func CheckCost(data []byte) error {
	if err := checkNodeCount(data, maxNodes); err != nil {
		return err
	}
	return CheckAliases(data)
}

// CheckAliases is like CheckCost, but accepts a document of any size whose cost is proportional to that size.
func CheckAliases(data []byte) error {
	if !mayHaveAliases(data) {
		return nil
	}
	if alias := newAliasMeter(maxLenientAliasedBytes).findExcess(parseFirstDocument(data)); alias != nil {
		return &TooLargeError{Reason: fmt.Sprintf("aliases expand to more than %d MiB by line %d", maxLenientAliasedBytes>>20, alias.Line)}
	}
	return nil
}

// parseFirstDocument returns emptyNode for invalid input.
func parseFirstDocument(data []byte) (root *yamlv3.Node) {
	root = emptyNode
	defer func() { recover() }() //nolint:errcheck // The parser panics on some invalid input.
	var document yamlv3.Node
	if yamlv3.NewDecoder(bytes.NewReader(data)).Decode(&document) == nil {
		root = &document
	}
	return root
}
