package secretfile

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Errors reach the log, Nodes, Events and notifications, and operators sometimes write a secret in place of the name of its file.
// No pattern can tell a password from the name of a credential, so a message quotes a name only with evidence that it is one.

// plainPathPattern matches a path with a directory, and without the capitals and symbols of a generated secret.
var plainPathPattern = regexp.MustCompile(`^(/[a-z0-9._-]+){2,}$`)

// IsKnownName reports whether name is a credential that exists, a plain path, or a path whose first directory exists. A leading
// slash alone proves nothing, because one in 64 keys in base64 has it.
func IsKnownName(name string) bool {
	if plainPathPattern.MatchString(name) {
		return true
	}
	path, err := ResolvePath(name)
	if err != nil {
		return false
	}
	if filepath.IsAbs(name) {
		first, _, _ := strings.Cut(strings.TrimLeft(name, "/"), "/")
		path = "/" + first
	}
	_, err = os.Lstat(path)
	return err == nil
}

// Quote returns a known name in quotes, and a placeholder for any other. The caller must therefore name the field.
func Quote(name string) string {
	if !IsKnownName(name) {
		return "(name not shown, because it may be a secret)"
	}
	return strconv.Quote(name)
}
