// Package limit defines the error that is returned when a repository or a server response exceeds a limit.
package limit

import "fmt"

// Error indicates that a limit was exceeded.
type Error struct {
	// What describes the limited quantity, including its unit, for example "bytes in one file".
	What string
	// Path is the offending file or directory, if any.
	Path  string
	Limit int64
}

// configFields maps Error.What to the field of source.limits that configures the limit.
var configFields = map[string]string{
	"bytes downloaded":           "fetchBytes",
	"objects in a pack":          "objects",
	"bytes in one object":        "objectBytes",
	"bytes in one file":          "fileBytes",
	"files read from one commit": "files",
	"bytes read from one commit": "totalBytes",
}

func (e *Error) Error() string {
	text := fmt.Sprintf("too many %s: the limit is %d; reduce the size of the repository", e.What, e.Limit)
	if field := configFields[e.What]; field != "" {
		text += ", or raise source.limits." + field + " on the nodes"
	}
	if e.Path != "" {
		return fmt.Sprintf("%q: %s", e.Path, text)
	}
	return text
}
