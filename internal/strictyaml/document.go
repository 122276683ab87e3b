package strictyaml

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

const (
	// MaxBytes is the input size at which parsing is refused. The kubelet's file source has the same limit
	// (pkg/kubelet/config/common.go, maxConfigLength).
	MaxBytes = 10 << 20
	// maxDepth limits the nesting depth after alias expansion.
	maxDepth = 200
	// maxAliasedNodes limits the number of nodes that alias expansion may add to a document. It prevents a few lines
	// from expanding to gigabytes.
	maxAliasedNodes = 50_000
	// maxStreamAliasedNodes limits that number for all documents together. It allows maxAliasedNodes for each of the 500
	// objects that an overlay may render.
	maxStreamAliasedNodes = 500 * maxAliasedNodes
	// maxAliasedBytes limits the text that alias expansion may add to a stream. It allows 4,000 nodes of a fleet file to share
	// a variable of the maximum size. Decoding takes several times as much memory.
	maxAliasedBytes = 64 << 20
)

// Document is a non-empty document of a YAML stream. Line numbers are relative to the whole stream.
type Document struct {
	root *yaml.Node
}

// ParseDocuments parses a YAML or JSON stream and returns its non-empty documents. The error is of type Problems and
// reports a syntax error, input of MaxBytes or more, too many nodes, excessive nesting, or aliases that are recursive or
// expand too far. The documents that precede a syntax error are returned with it.
func ParseDocuments(data []byte) ([]Document, error) {
	all, err := parse(data)
	return slices.DeleteFunc(all, Document.isEmpty), err
}

// parse returns all documents in data, including empty ones.
func parse(data []byte) (docs []Document, err error) {
	if len(data) >= MaxBytes {
		return nil, Problems{{Message: fmt.Sprintf("size is %d bytes, must be less than %d", len(data), MaxBytes)}}
	}
	if reason := DescribeLFSPointer(data); reason != "" {
		return nil, Problems{{Message: reason}}
	}
	if err := checkNodeCount(data, maxNodes); err != nil {
		return nil, Problems{{Message: err.Error() + "; split or shorten the file"}}
	}
	// The parser signals errors by panicking and recovers from those, but malicious input can cause other panics.
	defer func() {
		if r := recover(); r != nil {
			err = Problems{{Message: fmt.Sprintf("invalid YAML: the parser failed: %v", r)}}
		}
	}()
	dec := yaml.NewDecoder(bytes.NewReader(data))
	limits := newLimitChecker()
	for {
		var n yaml.Node
		if err := dec.Decode(&n); errors.Is(err, io.EOF) {
			return docs, nil
		} else if err != nil {
			return docs, Problems{explainSyntaxError(data, err)}
		}
		if n.Kind != yaml.DocumentNode || len(n.Content) != 1 {
			continue
		}
		if p, ok := limits.check(n.Content[0]); !ok {
			return docs, Problems{p}
		}
		docs = append(docs, Document{root: n.Content[0]})
	}
}

func (d Document) isEmpty() bool {
	return d.root == nil || d.root.Kind == yaml.ScalarNode && d.root.Tag == "!!null" && d.root.Value == ""
}

// StartLine returns the line on which the document's content starts.
func (d Document) StartLine() int { return d.node().Line }

func (d Document) node() *yaml.Node { return resolveAlias(d.root) }

// Line returns the line of a field such as spec.containers[0].image or metadata.annotations[perch/wave], or 0 if the
// field does not exist. For a mapping entry, it returns the line of the key.
func (d Document) Line(field string) int {
	if _, line, missing := locate(d.node(), field, d.node().Line, 0); missing == "" {
		return line
	}
	return 0
}

// NearestLine returns the line of a field or, if the field does not exist, the line of its closest existing ancestor.
func (d Document) NearestLine(field string) int {
	_, line, _ := locate(d.node(), field, d.node().Line, 0)
	return line
}

// find returns the node of a field, or emptyNode if the field does not exist.
func (d Document) find(field string) *yaml.Node {
	if n, _, missing := locate(d.node(), field, 0, 0); missing == "" {
		return n
	}
	return emptyNode
}

// Scalar returns the value of a field and reports whether the field is a non-null scalar.
func (d Document) Scalar(field string) (string, bool) {
	n := d.find(field)
	if n.Kind != yaml.ScalarNode || n.Tag == "!!null" {
		return "", false
	}
	return n.Value, true
}

// Keys returns the keys of the mapping at field in document order. An empty field selects the root. Keys inherited
// through a merge key ("<<") are omitted.
func (d Document) Keys(field string) (keys []string) {
	n := d.find(field)
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if !isMergeKey(n.Content[i]) {
			keys = append(keys, n.Content[i].Value)
		}
	}
	return keys
}

// Find returns the field and line of the first scalar that satisfies match. A matching key is reported as the field
// that it names.
func (d Document) Find(match func(text string) bool) (field string, line int, found bool) {
	return findText(d.node(), nil, match)
}

func findText(n *yaml.Node, path *fieldPath, match func(string) bool) (field string, line int, found bool) {
	switch n.Kind {
	case yaml.ScalarNode:
		if match(n.Value) {
			return path.String(), n.Line, true
		}
	case yaml.SequenceNode:
		for i, c := range n.Content {
			if field, line, found := findText(c, path.withIndex(i), match); found {
				return field, line, true
			}
		}
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			childPath := path.withKey(n.Content[i].Value)
			for _, c := range n.Content[i : i+2] {
				if field, line, found := findText(c, childPath, match); found {
					return field, line, true
				}
			}
		}
	}
	return "", 0, false
}

// Len returns the length of the list at field, or 0 if the field is not a list.
func (d Document) Len(field string) int {
	if n := d.find(field); n.Kind == yaml.SequenceNode {
		return len(n.Content)
	}
	return 0
}

// IsMapping reports whether the root of the document is a mapping.
func (d Document) IsMapping() bool { return d.node().Kind == yaml.MappingNode }

// FindLine returns the line of a field in the first document of data that contains it, or 0 if none does.
func FindLine(data []byte, field string) int {
	docs, _ := parse(data)
	for _, d := range docs {
		if line := d.Line(field); line > 0 {
			return line
		}
	}
	return 0
}

// DescribeLFSPointer returns an error message if data is a Git LFS pointer, and an empty string otherwise. See "The
// Pointer" in docs/spec.md of github.com/git-lfs/git-lfs.
func DescribeLFSPointer(data []byte) string {
	if !bytes.HasPrefix(data, []byte("version https://git-lfs.github.com/spec/")) {
		return ""
	}
	return "is a Git LFS pointer, and LFS objects are not fetched: commit the file itself with git lfs untrack FILE, then git add --renormalize FILE"
}
