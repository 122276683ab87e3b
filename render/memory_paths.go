package render

import (
	"encoding/hex"
	"fmt"
	"path"
	"regexp"
	"strings"

	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// kustomize's in-memory file system accepts only a limited set of file names (kyaml/filesys/fsnode.go,
// isLegalFileNameForCreation), but a repository can contain any name. Other names are therefore hex-encoded.

// memoryRoot holds all files of the in-memory file system. kustomize cannot build at a file system root.
const memoryRoot = "/tree"

// parentName stands for the unknown name of a directory between memoryRoot and the tree. No encoded name is equal to it.
const parentName = "/" + encodedPrefix

// encodedPrefix marks a hex-encoded name.
const encodedPrefix = ".as-"

// dataPrefix marks the unmodified copy of a file that a generator reads. The same file may also be a resource, which is
// rewritten.
const dataPrefix = ".raw-"

var (
	plainNamePattern   = regexp.MustCompile(`^[a-zA-Z0-9-_.:]+$`)
	encodedNamePattern = regexp.MustCompile(`(^|[^a-zA-Z0-9_.:-])\.(?:as|raw)-((?:[0-9a-f]{2})+)`)
)

// memoryTree is kustomize's file system.
type memoryTree struct {
	files filesys.FileSystem
	// root is the location of the tree. It is below memoryRoot if files from outside the tree are used.
	root string
}

// newMemoryTree returns a file system with the given files, whose paths are encoded.
func newMemoryTree(files map[string][]byte) (memoryTree, error) {
	depth := 0
	for name := range files {
		levels, _ := cutParents(name)
		depth = max(depth, levels)
	}
	m := memoryTree{files: filesys.MakeFsInMemory(), root: memoryRoot + strings.Repeat(parentName, depth)}
	for name, content := range files {
		if err := m.files.WriteFile(path.Join(m.root, name), content); err != nil {
			return m, fmt.Errorf("copy %q for kustomize: %w", restoreTreePaths(name), err)
		}
	}
	return m, nil
}

// restorePaths makes the paths in a kustomize message relative to the tree, and decodes them.
func (m memoryTree) restorePaths(text string) string {
	for dir, relative := m.root, ""; strings.HasPrefix(dir, memoryRoot); dir, relative = path.Dir(dir), relative+"../" {
		text = strings.ReplaceAll(text, dir+"/", relative)
	}
	return restoreTreePaths(text)
}

// toMemoryPath converts a path in the tree to its path in kustomize's file system.
func toMemoryPath(p string) string {
	parts := strings.Split(p, "/")
	for i, name := range parts {
		isSpecial := name == "" || name == "." || name == ".."
		isLegal := plainNamePattern.MatchString(name) && !strings.Contains(name, "..")
		looksEncoded := strings.HasPrefix(name, encodedPrefix) || strings.HasPrefix(name, dataPrefix)
		if isSpecial || isLegal && !looksEncoded {
			continue
		}
		parts[i] = encodedPrefix + hex.EncodeToString([]byte(name))
	}
	return strings.Join(parts, "/")
}

// memoryPath returns the path in kustomize's file system for a file with this role.
func (r fileRole) memoryPath(p string) string {
	if r != roleData {
		return toMemoryPath(p)
	}
	dir, name := path.Split(p)
	return toMemoryPath(dir) + dataPrefix + hex.EncodeToString([]byte(name))
}

// restoreTreePaths decodes the encoded names in a path or a kustomize message.
func restoreTreePaths(text string) string {
	return encodedNamePattern.ReplaceAllStringFunc(text, func(s string) string {
		parts := encodedNamePattern.FindStringSubmatch(s)
		name, _ := hex.DecodeString(parts[2]) // The pattern matches only valid hex.
		return parts[1] + string(name)
	})
}
