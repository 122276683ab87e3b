package signature

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/sanitize"
)

// header is a header of a Git object, including its continuation lines.
type header struct {
	name string
	// value is the header value without the final newline and without the leading space of continuation lines.
	value []byte
	// raw is the header exactly as stored.
	raw []byte
}

// parseHeaders splits an object at its first empty line into headers and body. The body includes that line.
func parseHeaders(raw []byte) (list []header, body []byte, err error) {
	if bytes.IndexByte(raw, 0) >= 0 {
		return nil, nil, newVerificationError(ReasonInvalid, "object contains a NUL byte, "+
			"which tools interpret inconsistently; it was not created by Git")
	}
	for rest := raw; ; {
		line, after, found := bytes.Cut(rest, []byte("\n"))
		if !found {
			return nil, nil, newVerificationError(ReasonInvalid, "object headers are not terminated; it was not created by Git")
		}
		if len(line) == 0 {
			return list, rest, nil
		}
		if line[0] == ' ' {
			if len(list) == 0 {
				return nil, nil, newVerificationError(ReasonInvalid, "object starts with a continuation line; it was not created by Git")
			}
			last := &list[len(list)-1]
			last.value = append(append(last.value, '\n'), line[1:]...)
			last.raw = append(last.raw, rest[:len(line)+1]...)
		} else {
			name, value, ok := bytes.Cut(line, []byte(" "))
			if !ok || len(name) == 0 {
				return nil, nil, newVerificationError(ReasonInvalid,
					"header %q has no value; the object was not created by Git", firstLine(line))
			}
			list = append(list, header{string(name), bytes.Clone(value), bytes.Clone(rest[:len(line)+1])})
		}
		rest = after
	}
}

// singleLineValue returns the value of a header, or an error if it has continuation lines.
func (h header) singleLineValue() (string, error) {
	if lines := bytes.Count(h.raw, []byte("\n")); lines != 1 {
		return "", newVerificationError(ReasonInvalid, "header %q has %d lines; the object was not created by Git",
			sanitize.Text(h.name, 80), lines)
	}
	return string(h.value), nil
}

// parseHash returns the value of a header, or an error if it is not a SHA-1 object ID.
func (h header) parseHash() (string, error) {
	value, err := h.singleLineValue()
	if err != nil {
		return "", err
	}
	if len(value) == 64 && isHex(value) {
		return "", newVerificationError(ReasonUnsupported, "header %q uses the SHA-256 object format, which is not supported", h.name)
	}
	if len(value) != 40 || !isHex(value) {
		return "", newVerificationError(ReasonInvalid, "header %q is not a valid object ID; the object was not created by Git", h.name)
	}
	return value, nil
}

func isHex(s string) bool { return strings.Trim(s, "0123456789abcdef") == "" }

var identityPattern = regexp.MustCompile(`^([^<>\r]* )?<[^<>\r]*> (0|[1-9][0-9]*) [+-][0-9]{4}$`)

// parseIdentityTime validates a "Name <email> seconds zone" value according to the rules of git fsck, and returns its
// time.
func (h header) parseIdentityTime() (time.Time, error) {
	value, err := h.singleLineValue()
	if err != nil {
		return time.Time{}, err
	}
	if parts := identityPattern.FindStringSubmatch(value); parts != nil {
		// Forty bits cover timestamps up to the year 36812.
		if unix, err := strconv.ParseUint(parts[2], 10, 40); err == nil {
			return time.Unix(int64(unix), 0), nil
		}
	}
	return time.Time{}, newVerificationError(ReasonInvalid, "header %q does not consist of a name, "+
		"an email address and a time; the object was not created by Git", h.name)
}
