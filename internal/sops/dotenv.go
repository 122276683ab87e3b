package sops

import (
	"bytes"
	"fmt"
	"strings"
)

func readDotenv(text []byte) ([]*node, error) {
	root, flatMetadata := &node{}, &node{}
	lineNumber := 0
	for line := range bytes.SplitSeq(text, []byte("\n")) {
		lineNumber++
		if len(line) == 0 {
			continue
		}
		if line[0] == '#' {
			root.entries = append(root.entries, entry{value: comment{text: string(line[1:])}})
			continue
		}
		key, value, ok := strings.Cut(string(line), "=")
		if !ok {
			return nil, fmt.Errorf("is missing \"=\" on line %d", lineNumber)
		}
		e := entry{key: key, value: strings.ReplaceAll(value, `\n`, "\n"), line: lineNumber}
		if field, ok := strings.CutPrefix(key, "sops_"); ok {
			e.key = field
			flatMetadata.entries = append(flatMetadata.entries, e)
		} else {
			root.entries = append(root.entries, e)
		}
	}
	if len(flatMetadata.entries) > 0 {
		root.entries = append(root.entries, entry{key: "sops", value: unflatten(flatMetadata)})
	}
	return []*node{root}, nil
}

// takeDotenvMetadata removes and returns the metadata that readDotenv appended. A variable named sops is not metadata
// and is kept.
func takeDotenvMetadata(root *node) any {
	last := len(root.entries) - 1
	if last < 0 {
		return nil
	}
	metadata, isNode := root.entries[last].value.(*node)
	if !isNode {
		return nil
	}
	root.entries = root.entries[:last]
	return metadata
}

func writeDotenv(out *limitedBuffer, documents []*node) error {
	for _, e := range documents[0].entries {
		if c, ok := e.value.(comment); ok {
			out.add("#", c.text, "\n")
			continue
		}
		text, err := formatFlatScalar(e.value)
		if err != nil {
			return err
		}
		out.add(e.key, "=", strings.ReplaceAll(text, "\n", `\n`), "\n")
	}
	return nil
}
