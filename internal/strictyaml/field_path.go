package strictyaml

import "fmt"

// fieldPath is the path of a node during a traversal. It is formatted only when it is reported, because formatting the path
// of every child of a long key takes quadratic time. The root's path is nil.
type fieldPath struct {
	parent *fieldPath
	key    string
	// index is negative if the node is a value in a mapping.
	index int
}

func (p *fieldPath) withKey(key string) *fieldPath { return &fieldPath{parent: p, key: key, index: -1} }

func (p *fieldPath) withIndex(index int) *fieldPath { return &fieldPath{parent: p, index: index} }

func (p *fieldPath) String() string {
	switch {
	case p == nil:
		return ""
	case p.index < 0:
		return joinPath(p.parent.String(), p.key)
	default:
		return fmt.Sprintf("%s[%d]", p.parent, p.index)
	}
}

func joinPath(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}
