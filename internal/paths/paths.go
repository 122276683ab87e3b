// Package paths compares slash-separated paths.
package paths

import (
	"path"
	"strings"
)

// IsWithin reports whether a path is dir or lies below it. It does not resolve symbolic links.
func IsWithin(name, dir string) bool {
	return strings.HasPrefix(path.Clean(name)+"/", strings.TrimSuffix(path.Clean(dir), "/")+"/")
}
