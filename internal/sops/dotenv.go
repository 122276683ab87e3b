package sops

import (
	"bytes"
	"fmt"
	"strings"
)

func readDotenv(text []byte) ([]*node, error) {
	root, flat := &node{}, &node{}
	number := 0
	for line := range bytes.SplitSeq(text, []byte("\n")) {
		number++
		if len(line) == 0 {
			continue
		}
		if line[0] == '#' {
			root.entries = append(root.entries, entry{value: comment{text: string(line[1:])}})
			continue
		}
		key, value, is := strings.Cut(string(line), "=")
		if !is {
			return nil, fmt.Errorf("has no = in line %d", number)
		}
		e := entry{key, strings.ReplaceAll(value, `\n`, "\n")}
		if field, is := strings.CutPrefix(key, "sops_"); is {
			e.key = field
			flat.entries = append(flat.entries, e)
		} else {
			root.entries = append(root.entries, e)
		}
	}
	if len(flat.entries) > 0 {
		root.entries = append(root.entries, entry{"sops", unflatten(flat)})
	}
	return []*node{root}, nil
}

// takeDotenvMetadata removes and returns the metadata that readDotenv has appended. A variable named sops is not metadata, and stays.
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

func writeDotenv(out *output, documents []*node) error {
	for _, e := range documents[0].entries {
		if c, is := e.value.(comment); is {
			out.add("#", c.text, "\n")
			continue
		}
		text, err := flatText(e.value)
		if err != nil {
			return err
		}
		out.add(e.key, "=", strings.ReplaceAll(text, "\n", `\n`), "\n")
	}
	return nil
}
