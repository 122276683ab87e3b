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
	// largest is how many bytes a file may have, encrypted and decrypted: Kubernetes takes no larger Secret.
	largest = 1 << 20
	// most is how many values and lines a file may have. Each takes a hundred times its own length in memory.
	most = 100_000
	// deepest is how far values may be nested.
	deepest = 100
	// longest is how long the keys that lead to a value may be together. Each value is authenticated with them.
	longest = 4096
)

var (
	errTooLarge = fmt.Errorf("is larger than a Secret may be (%d KiB), or has more than %d values", largest>>10, most)
	errTooDeep  = fmt.Errorf("is nested more than %d deep", deepest)
	errForeign  = errors.New("holds a kind of value that sops does not write")
)

// node is a mapping or a list.
type node struct {
	list    bool
	entries []entry
}

// entry is a value of a node, or a comment between two of them.
type entry struct {
	key   string // of a mapping's value
	value any    // comment, *node, nil, or a scalar: string, int, float64, bool or time.Time
}

type comment struct {
	text   string
	inline bool // it stands beside the next value, and not above it
}

// take removes all values of a key, and returns the first.
func (n *node) take(key string) any {
	var found any
	rest := n.entries[:0]
	for _, e := range n.entries {
		if _, is := e.value.(comment); is || e.key != key {
			rest = append(rest, e)
		} else if found == nil {
			found = e.value
		}
	}
	n.entries = rest
	return found
}

// asText is a scalar as sops encrypts it and as its MAC covers it.
func asText(scalar any) (text []byte, kind string, err error) {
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
	return nil, "", errForeign
}

// flatText is a scalar in a format that has only texts. `sops set` puts others there.
func flatText(scalar any) (string, error) {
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
	text, _, err := asText(scalar)
	return string(text), err
}

// output is a decrypted file. It takes no more than a Secret would.
type output struct {
	text bytes.Buffer
	full bool
}

func (o *output) Write(p []byte) (int, error) {
	if o.full = o.full || o.text.Len()+len(p) > largest; o.full {
		return 0, errTooLarge
	}
	return o.text.Write(p)
}

// add is Write without an error. The caller checks at the end whether everything has fitted.
func (o *output) add(texts ...string) {
	for _, text := range texts {
		_, _ = o.Write([]byte(text))
	}
}
