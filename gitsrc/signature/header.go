package signature

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// header is one header of an object with its continuation lines, as stored.
type header struct {
	name  string
	value []byte // continuation lines without their leading space, joined by \n; without the last \n
	raw   []byte // all its bytes
}

// headers splits an object at its first empty line. The body begins with that line.
func headers(raw []byte) (list []header, body []byte, err error) {
	if bytes.IndexByte(raw, 0) >= 0 {
		return nil, nil, refuse(Broken, "it holds a NUL byte, behind which programs disagree about what it says; git makes no such object")
	}
	for rest := raw; ; {
		line, after, found := bytes.Cut(rest, []byte("\n"))
		if !found {
			return nil, nil, refuse(Broken, "its headers do not end; it was not made by git")
		}
		if len(line) == 0 {
			return list, rest, nil
		}
		if line[0] == ' ' {
			if len(list) == 0 {
				return nil, nil, refuse(Broken, "it begins with a continuation line; it was not made by git")
			}
			last := &list[len(list)-1]
			last.value = append(append(last.value, '\n'), line[1:]...)
			last.raw = append(last.raw, rest[:len(line)+1]...)
		} else {
			name, value, ok := bytes.Cut(line, []byte(" "))
			if !ok || len(name) == 0 {
				return nil, nil, refuse(Broken, "the header %q has no value; it was not made by git", firstLine(line))
			}
			list = append(list, header{string(name), bytes.Clone(value), bytes.Clone(rest[:len(line)+1])})
		}
		rest = after
	}
}

// single returns the value of a header that has one line.
func (h header) single() (string, error) {
	if lines := bytes.Count(h.raw, []byte("\n")); lines != 1 {
		return "", refuse(Broken, "the header %q has %d lines; it was not made by git", sanitize.Text(h.name, 80), lines)
	}
	return string(h.value), nil
}

// hash checks that h names an object.
func (h header) hash() (string, error) {
	value, err := h.single()
	if err != nil {
		return "", err
	}
	if len(value) == 64 && isHex(value) {
		return "", refuse(Unsupported, "the header %q is of a repository in the SHA-256 format, which is not supported", h.name)
	}
	if len(value) != 40 || !isHex(value) {
		return "", refuse(Broken, "the header %q is not an object's name; it was not made by git", h.name)
	}
	return value, nil
}

func isHex(s string) bool { return strings.Trim(s, "0123456789abcdef") == "" }

var identity = regexp.MustCompile(`^([^<>\r]* )?<[^<>\r]*> (0|[1-9][0-9]*) [+-][0-9]{4}$`)

// ident checks "Name <email> seconds zone" by the rules of git fsck, and returns the time.
func (h header) ident() (time.Time, error) {
	value, err := h.single()
	if err != nil {
		return time.Time{}, err
	}
	if parts := identity.FindStringSubmatch(value); parts != nil {
		if unix, err := strconv.ParseUint(parts[2], 10, 40); err == nil { // to the year 36812
			return time.Unix(int64(unix), 0), nil
		}
	}
	return time.Time{}, refuse(Broken, "the header %q is not a name, an e-mail address and a time; it was not made by git", h.name)
}
