package strictyaml

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
)

// valueSpan is the position of one value in a JSON text.
type valueSpan struct {
	path *fieldPath
	// keyStart is the offset of the value's key. It is -1 for list elements and for the root.
	keyStart   int
	start, end int
}

// removeFrom returns the compact JSON text without the value. An object member is removed together with its key,
// because some types reject null. A list element is replaced with null to preserve the indices.
func (v valueSpan) removeFrom(text []byte) []byte {
	switch {
	case v.path == nil:
		return nil
	case v.keyStart >= 0:
		from, to := v.keyStart, v.end
		if text[to] == ',' {
			to++
		} else if text[from-1] == ',' {
			from--
		}
		return slices.Concat(text[:from], text[to:])
	case string(text[v.start:v.end]) == "null":
		return nil
	default:
		return slices.Concat(text[:v.start], []byte("null"), text[v.end:])
	}
}

// truncateBefore cuts the text before values[end] and closes all enclosing objects and lists.
func truncateBefore(text []byte, values []valueSpan, end int) []byte {
	from := values[end].start
	if key := values[end].keyStart; key >= 0 {
		from = key
	}
	out := slices.Clone(bytes.TrimSuffix(text[:from], []byte(",")))
	for _, v := range slices.Backward(values[:end]) {
		if v.end > from {
			out = append(out, text[v.end-1])
		}
	}
	return out
}

// scanValues lists the values of a valid, compact JSON text, ordered by start offset.
func scanValues(text []byte) []valueSpan {
	s := scanner{dec: json.NewDecoder(bytes.NewReader(text)), text: text}
	s.dec.UseNumber()
	_ = s.scanValue(nil, -1) // Only invalid JSON causes an error.
	return s.values
}

type scanner struct {
	dec    *json.Decoder
	text   []byte
	values []valueSpan
}

func (s *scanner) scanValue(path *fieldPath, key int) error {
	i := len(s.values)
	s.values = append(s.values, valueSpan{path: path, keyStart: key, start: s.nextTokenOffset()})
	tok, err := s.dec.Token()
	if err != nil {
		return err
	}
	if delim, ok := tok.(json.Delim); ok {
		if err := s.scanChildren(path, delim); err != nil {
			return err
		}
	}
	s.values[i].end = int(s.dec.InputOffset())
	return nil
}

// nextTokenOffset returns the offset of the next token. The decoder's offset is the end of the previous token, so
// separators are skipped.
func (s *scanner) nextTokenOffset() int {
	return len(s.text) - len(bytes.TrimLeft(s.text[s.dec.InputOffset():], " \t\r\n,:"))
}

// scanChildren reads the elements of an object or list, and its closing delimiter.
func (s *scanner) scanChildren(path *fieldPath, delim json.Delim) error {
	for n := 0; s.dec.More(); n++ {
		child := path.withIndex(n)
		start := -1
		if delim == '{' {
			start = s.nextTokenOffset()
			key, err := s.dec.Token()
			if err != nil {
				return err
			}
			child = path.withKey(fmt.Sprint(key))
		}
		if err := s.scanValue(child, start); err != nil {
			return err
		}
	}
	_, err := s.dec.Token()
	return err
}
