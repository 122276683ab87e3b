package sops

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

var errAlias = errors.New("contains a YAML alias, which sops never writes: decrypt the file and encrypt it again")

func readYAML(text []byte) ([]*node, error) {
	var documents []*node
	for d := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		switch err := d.Decode(&document); {
		case err == io.EOF:
			return documents, nil
		case err != nil:
			return nil, redactYAMLError(err)
		}
		root, err := readDocument(&document)
		if err != nil {
			return nil, err
		}
		documents = append(documents, root)
	}
}

var yamlLinePattern = regexp.MustCompile(`\bline \d+\b`)

// redactYAMLError keeps only the line number of a parser error, because the message may quote the file.
func redactYAMLError(err error) error {
	if line := yamlLinePattern.FindString(err.Error()); line != "" {
		return fmt.Errorf("is not valid YAML at %s", line)
	}
	return errors.New("is not valid YAML")
}

func readDocument(document *yaml.Node) (*node, error) {
	root := &node{}
	root.addComments(false, document.HeadComment, document.LineComment)
	for _, content := range document.Content {
		value, err := readYAMLValue(content, false, 0)
		if err != nil {
			return nil, err
		}
		n, ok := value.(*node)
		switch {
		case ok && !n.isList:
			root.entries = append(root.entries, n.entries...)
		case value == nil: // The document is empty.
			root.addComments(false, content.HeadComment, content.LineComment)
		default:
			return nil, errNotEncrypted
		}
	}
	root.addComments(false, document.FootComment)
	return root, nil
}

// addComments appends one comment entry for each line of texts.
func (n *node) addComments(inline bool, texts ...string) {
	for _, text := range texts {
		for line := range strings.SplitSeq(text, "\n") {
			if line != "" {
				n.entries = append(n.entries, entry{value: comment{line[1:], inline}})
			}
		}
	}
}

// readYAMLValue converts a YAML node, including its surrounding comments unless the caller has already read them. The
// position at which sops reads a comment determines where it writes the comment and whether the comment applies to the
// next value.
func readYAMLValue(src *yaml.Node, commentsRead bool, depth int) (any, error) {
	switch {
	case src.Kind == yaml.AliasNode:
		return nil, errAlias
	case src.Kind == yaml.ScalarNode:
		var value any
		if err := src.Decode(&value); err != nil {
			return nil, errUnsupportedValue
		}
		return value, nil
	case depth == maxDepth:
		return nil, errTooDeep
	}
	n := &node{isList: src.Kind == yaml.SequenceNode}
	if !commentsRead {
		n.addComments(false, src.HeadComment, src.LineComment)
	}
	readEntry := n.readItem
	step := 1
	if !n.isList {
		readEntry = n.readPair
		step = 2
	}
	for i := 0; i < len(src.Content); i += step {
		if err := readEntry(src.Content[i:], depth+1); err != nil {
			return nil, err
		}
	}
	if !commentsRead {
		n.addComments(false, src.FootComment)
	}
	return n, nil
}

func (n *node) readItem(nodes []*yaml.Node, depth int) error {
	item := nodes[0]
	n.addComments(false, item.HeadComment)
	n.addComments(true, item.LineComment)
	value, err := readYAMLValue(item, true, depth)
	n.entries = append(n.entries, entry{value: value})
	n.addComments(false, item.FootComment)
	return err
}

func (n *node) readPair(nodes []*yaml.Node, depth int) error {
	key, value := nodes[0], nodes[1]
	n.addComments(false, key.HeadComment, key.LineComment)
	isScalar := value.Kind == yaml.ScalarNode
	if isScalar {
		n.addComments(false, value.HeadComment)
		n.addComments(true, value.LineComment)
	}
	var name any
	if err := key.Decode(&name); err != nil {
		return errUnsupportedValue
	}
	e := entry{line: key.Line}
	var ok bool
	if e.key, ok = name.(string); !ok {
		return errUnsupportedValue
	}
	var err error
	e.value, err = readYAMLValue(value, isScalar, depth)
	n.entries = append(n.entries, e)
	if isScalar {
		n.addComments(false, value.FootComment)
	}
	n.addComments(false, key.FootComment)
	return err
}

func writeYAML(out *limitedBuffer, documents []*node) error {
	e := yaml.NewEncoder(out)
	e.SetIndent(4)
	for _, document := range documents {
		root, err := toYAMLNode(document)
		if err != nil {
			return err
		}
		if err := e.Encode(&yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{root}}); err != nil {
			return errUnsupportedValue
		}
	}
	if err := e.Close(); err != nil {
		return errUnsupportedValue
	}
	return nil
}

// toYAMLNode converts a value to a YAML node. Each comment is placed above or next to the value that follows it.
func toYAMLNode(value any) (*yaml.Node, error) {
	n, ok := value.(*node)
	if !ok {
		return toYAMLScalar(value)
	}
	result := &yaml.Node{Kind: yaml.MappingNode}
	if n.isList {
		result.Kind = yaml.SequenceNode
	}
	var headComments, lineComments []string
	// Leading comments belong to the whole node. Later comments belong to a key or a list item.
	last := result
	for _, e := range n.entries {
		if c, ok := e.value.(comment); ok {
			if c.inline {
				lineComments = append(lineComments, c.text)
			} else {
				headComments = append(headComments, c.text)
			}
			continue
		}
		value, err := toYAMLNode(e.value)
		if err != nil {
			return nil, err
		}
		commentOwner := value
		if !n.isList {
			if commentOwner, err = toYAMLScalar(e.key); err != nil {
				return nil, err
			}
			result.Content = append(result.Content, commentOwner)
		}
		result.Content = append(result.Content, value)
		if last == result {
			last.HeadComment = prependComments(headComments, "")
		} else {
			commentOwner.HeadComment = prependComments(headComments, commentOwner.HeadComment)
		}
		value.LineComment = prependComments(lineComments, "")
		last = commentOwner
		headComments, lineComments = nil, nil
	}
	if rest := prependComments(append(headComments, lineComments...), ""); last == result {
		result.HeadComment = rest
	} else {
		last.FootComment = rest
	}
	return result, nil
}

func toYAMLScalar(value any) (*yaml.Node, error) {
	result := &yaml.Node{}
	if err := result.Encode(value); err != nil {
		return nil, errUnsupportedValue
	}
	return result, nil
}

// prependComments formats lines as YAML comments and places them before the existing comments.
func prependComments(lines []string, existing string) string {
	if len(lines) == 0 {
		return existing
	}
	text := "#" + strings.Join(lines, "\n#")
	if existing != "" {
		text += "\n" + existing
	}
	return text
}
