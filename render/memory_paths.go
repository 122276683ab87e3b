package render

import (
	"encoding/hex"
	"path"
	"regexp"
	"strings"
)

// kustomize's in-memory file system accepts only a limited set of file names (kyaml/filesys/fsnode.go,
// isLegalFileNameForCreation), but a repository can contain any name. Other names are therefore hex-encoded.

// encodedPrefix marks a hex-encoded name.
const encodedPrefix = ".as-"

// dataPrefix marks the unmodified copy of a file that a generator reads. The same file may also be a resource, which is
// rewritten.
const dataPrefix = ".raw-"

var (
	plainNamePattern   = regexp.MustCompile(`^[a-zA-Z0-9-_.:]+$`)
	encodedNamePattern = regexp.MustCompile(`(^|[^a-zA-Z0-9_.:-])\.(?:as|raw)-((?:[0-9a-f]{2})+)`)
)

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
