package strictyaml

import (
	"strconv"
	"strings"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// locate follows a field path as far as it exists in the document. It returns the last node that it reached, the line
// of that node, and the unresolved remainder of the path.
func locate(n *yaml.Node, path string, line, depth int) (node *yaml.Node, nodeLine int, missing string) {
	node, nodeLine, missing = resolveAlias(n), line, path
	if path == "" || depth > maxDepth {
		return node, nodeLine, missing
	}
	for _, s := range nextSteps(node, path, depth) {
		if child, line, rest := locate(s.value, s.rest, s.line, depth+1); len(rest) < len(missing) {
			node, nodeLine, missing = child, line, rest
		}
		if missing == "" {
			break
		}
	}
	return node, nodeLine, missing
}

// pathStep is one way to resolve the next segment of a path. Keys may contain dots, so there can be several.
type pathStep struct {
	value *yaml.Node
	line  int
	rest  string
}

func nextSteps(n *yaml.Node, path string, depth int) []pathStep {
	switch n.Kind {
	case yaml.MappingNode:
		return mappingSteps(n, path, depth)
	case yaml.SequenceNode:
		end := strings.IndexByte(path, ']')
		if !strings.HasPrefix(path, "[") || end < 0 {
			return nil
		}
		rest := strings.TrimPrefix(path[end+1:], ".")
		i, err := strconv.Atoi(path[1:end])
		if err != nil || i < 0 || i >= len(n.Content) {
			return nil
		}
		return []pathStep{{n.Content[i], n.Content[i].Line, rest}}
	}
	return nil
}

func mappingSteps(n *yaml.Node, path string, depth int) (out []pathStep) {
	if depth > maxDepth {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if rest, ok := cutKey(path, n.Content[i].Value); ok && !isMergeKey(n.Content[i]) {
			out = append(out, pathStep{n.Content[i+1], n.Content[i].Line, rest})
		}
	}
	// A mapping's own keys take precedence over merged keys.
	for i := 0; i+1 < len(n.Content); i += 2 {
		if !isMergeKey(n.Content[i]) {
			continue
		}
		merged := resolveAlias(n.Content[i+1])
		sources := []*yaml.Node{merged}
		if merged.Kind == yaml.SequenceNode {
			sources = merged.Content
		}
		for _, m := range sources {
			if m = resolveAlias(m); m.Kind == yaml.MappingNode {
				out = append(out, mappingSteps(m, path, depth+1)...)
			}
		}
	}
	return out
}

// cutKey removes key from the start of a path of the form "key", "key.rest", "key[0]" or "[key].rest".
func cutKey(path, key string) (rest string, ok bool) {
	if rest, ok = strings.CutPrefix(path, "["+key+"]"); ok {
		return strings.TrimPrefix(rest, "."), true
	}
	rest, ok = strings.CutPrefix(path, key)
	switch {
	case !ok || key == "":
		return "", false
	case rest == "", rest[0] == '[':
		return rest, true
	case rest[0] == '.':
		return rest[1:], true
	}
	return "", false
}

func isMergeKey(key *yaml.Node) bool {
	return key.Kind == yaml.ScalarNode && key.Value == "<<" && (key.Tag == "!!merge" || key.Tag == "")
}

// emptyNode is the root of a zero Document and the result of a failed lookup.
var emptyNode = &yaml.Node{}

// resolveAlias returns the target of n if it is an alias, and n otherwise. The parser never creates an alias to an
// alias.
func resolveAlias(n *yaml.Node) *yaml.Node {
	if n == nil {
		return emptyNode
	}
	if n.Kind == yaml.AliasNode && n.Alias != nil {
		return n.Alias
	}
	return n
}
