package sops

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	// maxFileBytes limits the size of a file, both encrypted and decrypted. It is the maximum size of a Kubernetes
	// Secret.
	maxFileBytes = 1 << 20
	// maxValues limits the number of values and lines in a file. In memory, each takes a hundred times its encoded
	// size.
	maxValues = 100_000
	// maxDepth limits the nesting depth of values.
	maxDepth = 100
	// maxPathBytes limits the length of a value's key path, which is authenticated with each value.
	maxPathBytes = 4096
	// maxDisplayedPathBytes limits the length of a key path in an error.
	maxDisplayedPathBytes = 100
)

var (
	errTooLarge         = fmt.Errorf("exceeds the maximum size of a Secret (%d KiB) or has more than %d values", maxFileBytes>>10, maxValues)
	errTooDeep          = fmt.Errorf("is nested more than %d levels deep", maxDepth)
	errUnsupportedValue = errors.New("contains a value of a type that sops does not produce")
)

// node is a mapping or a list.
type node struct {
	isList  bool
	entries []entry
}

// entry is a value or a comment in a node.
type entry struct {
	// key is set only for the values of a mapping.
	key string
	// value is a comment, a *node, nil or a scalar (string, int, float64, bool or time.Time).
	value any
	// line is the line of the key in the encrypted file.
	line int
}

type comment struct {
	text string
	// inline is true if the comment is on the same line as the next value instead of above it.
	inline bool
}

// take removes all entries with the given key and returns the first value.
func (n *node) take(key string) any {
	var found any
	rest := n.entries[:0]
	for _, e := range n.entries {
		if _, isComment := e.value.(comment); isComment || e.key != key {
			rest = append(rest, e)
		} else if found == nil {
			found = e.value
		}
	}
	n.entries = rest
	return found
}

// marshalScalar returns the representation of a scalar that sops encrypts and authenticates, and its sops type name.
func marshalScalar(scalar any) (text []byte, kind string, err error) {
	switch v := scalar.(type) {
	case string:
		return []byte(v), "str", nil
	case int:
		return strconv.AppendInt(nil, int64(v), 10), "int", nil
	case float64:
		return strconv.AppendFloat(nil, v, 'f', -1, 64), "float", nil
	case bool:
		if v {
			return []byte("True"), "bool", nil
		}
		return []byte("False"), "bool", nil
	case time.Time:
		text, err = v.MarshalText()
		return text, "time", err
	}
	return nil, "", errUnsupportedValue
}

// formatFlatScalar formats a scalar for a file format that has only strings. `sops set` can store other types in such
// files.
func formatFlatScalar(scalar any) (string, error) {
	switch v := scalar.(type) {
	case float64:
		text := strconv.FormatFloat(v, 'G', -1, 64)
		if !strings.ContainsAny(text, ".E") {
			text = strconv.FormatFloat(v, 'f', 1, 64)
		}
		return text, nil
	case bool:
		return strconv.FormatBool(v), nil
	case time.Time:
		return v.Format(time.RFC3339), nil
	}
	text, _, err := marshalScalar(scalar)
	return string(text), err
}

// limitedBuffer collects a decrypted file, up to the maximum size of a Secret.
type limitedBuffer struct {
	buf        bytes.Buffer
	overflowed bool
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.overflowed = b.overflowed || b.buf.Len()+len(p) > maxFileBytes; b.overflowed {
		return 0, errTooLarge
	}
	return b.buf.Write(p)
}

// add writes strings and ignores errors. The caller must check overflowed afterward.
func (b *limitedBuffer) add(texts ...string) {
	for _, text := range texts {
		_, _ = b.Write([]byte(text))
	}
}
