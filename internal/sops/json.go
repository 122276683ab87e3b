package sops

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

func readJSON(text []byte) ([]*node, error) {
	var raw json.RawMessage
	if err := json.Unmarshal(text, &raw); err != nil {
		// Do not wrap the error, because its message quotes a character of the file.
		if syntaxErr, ok := errors.AsType[*json.SyntaxError](err); ok {
			return nil, fmt.Errorf("is not valid JSON at line %d", 1+bytes.Count(text[:min(int(syntaxErr.Offset), len(text))], []byte("\n")))
		}
		return nil, errors.New("is not valid JSON")
	}
	d := &jsonDecoder{Decoder: json.NewDecoder(bytes.NewReader(text)), text: text}
	d.UseNumber()
	value, err := readJSONValue(d, 0)
	if err != nil {
		return nil, err
	}
	root, ok := value.(*node)
	if !ok || root.isList {
		return nil, errNotEncrypted
	}
	return []*node{root}, nil
}

// jsonDecoder is a json.Decoder that counts lines.
type jsonDecoder struct {
	*json.Decoder
	text []byte
	// lineBreaks is the number of line breaks before countedOffset.
	lineBreaks    int
	countedOffset int64
}

// currentLine returns the line of the last token.
func (d *jsonDecoder) currentLine() int {
	d.lineBreaks += bytes.Count(d.text[d.countedOffset:d.InputOffset()], []byte("\n"))
	d.countedOffset = d.InputOffset()
	return d.lineBreaks + 1
}

func readJSONValue(d *jsonDecoder, depth int) (any, error) {
	token, err := d.Token()
	if err != nil {
		return nil, errUnsupportedValue
	}
	start, ok := token.(json.Delim)
	if !ok {
		return convertJSONScalar(token)
	}
	if depth == maxDepth {
		return nil, errTooDeep
	}
	n := &node{isList: start == '['}
	for d.More() {
		var e entry
		if !n.isList {
			key, _ := d.Token()
			e.key, _ = key.(string)
			e.line = d.currentLine()
		}
		if e.value, err = readJSONValue(d, depth+1); err != nil {
			return nil, err
		}
		n.entries = append(n.entries, e)
	}
	_, err = d.Token()
	return n, err
}

func convertJSONScalar(token json.Token) (any, error) {
	number, ok := token.(json.Number)
	if !ok {
		return token, nil
	}
	if i, err := number.Int64(); err == nil {
		return int(i), nil
	}
	f, err := number.Float64()
	if err != nil {
		return nil, errUnsupportedValue // The number is out of range.
	}
	return f, nil
}

func writeJSON(out *limitedBuffer, documents []*node) error {
	err := writeJSONValue(out, documents[0], "\n")
	out.add("\n")
	return err
}

// writeJSONValue writes an indented value. newline is a line break followed by the current indentation.
func writeJSONValue(out *limitedBuffer, value any, newline string) error {
	n, ok := value.(*node)
	if !ok {
		text, err := json.Marshal(value)
		out.add(string(text))
		return err
	}
	brackets := "{}"
	if n.isList {
		brackets = "[]"
	}
	out.add(brackets[:1])
	separator := ""
	for _, e := range n.entries {
		out.add(separator, newline, "\t")
		separator = ","
		if !n.isList {
			key, err := json.Marshal(e.key)
			if err != nil {
				return err
			}
			out.add(string(key), ": ")
		}
		if err := writeJSONValue(out, e.value, newline+"\t"); err != nil {
			return err
		}
	}
	if separator != "" {
		out.add(newline)
	}
	out.add(brackets[1:])
	return nil
}

func readBinary(text []byte) ([]*node, error) {
	if !json.Valid(text) {
		// Any unencrypted file of unknown format also ends up here.
		return nil, errNotEncrypted
	}
	return readJSON(text)
}

// writeBinary writes the content of a binary file, which sops stores as a single JSON string.
func writeBinary(out *limitedBuffer, documents []*node) error {
	if entries := documents[0].entries; len(entries) == 1 && entries[0].key == "data" {
		if text, ok := entries[0].value.(string); ok {
			out.add(text)
			return nil
		}
	}
	return writeJSON(out, documents)
}
