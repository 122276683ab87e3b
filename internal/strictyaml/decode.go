// Package strictyaml decodes a YAML document strictly and reports the line and field of every problem.
//
// Strict decoding requires exactly one document, matches keys case-sensitively, and rejects unknown fields, duplicate
// keys and wrong types. UnmarshalStrict from sigs.k8s.io/yaml is not used because it matches keys case-insensitively
// and stops at the first error.
//
// The files of other programs are read with UnmarshalLenient and ConvertToJSON, which only limit the cost.
package strictyaml

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sort"
	"strings"

	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// maxTypeErrors limits the number of type errors that are reported. Finding each one takes several decoding passes.
const maxTypeErrors = 50

// Decode decodes the single document in data into the pointer into. Fields that the document omits keep their values,
// so callers can set defaults first. An empty trailing document is allowed; a missing or second document is an error.
//
// The error is of type Problems and lists every problem. On error, into is not modified.
func Decode(data []byte, into any) error {
	doc, err := parseForDecoding(data)
	if err != nil {
		return err
	}
	return doc.decode(data, into)
}

func (d Document) decode(data []byte, into any) error {
	problems, text := d.validate(data, into)
	if len(problems) == 0 {
		problems = unmarshal(text, into)
	}
	return problems.Err()
}

// DecodePartial is like Decode, but decodes the valid fields even if there are problems, so that the caller can
// validate them further.
func DecodePartial(data []byte, into any) (problems Problems) {
	doc, err := parseForDecoding(data)
	if err != nil {
		errors.As(err, &problems)
		return problems
	}
	return doc.decodePartial(data, into)
}

// DecodePartial is like the function of that name, but does not parse data again. d must be ParseSingle's result for data.
func (d Document) DecodePartial(data []byte, into any) Problems {
	if problems := checkDecodedSize(data); problems != nil {
		return problems
	}
	return d.decodePartial(data, into)
}

func (d Document) decodePartial(data []byte, into any) Problems {
	problems, text := d.validate(data, into)
	if text == nil {
		return problems
	}
	return append(problems, unmarshal(text, into)...)
}

func unmarshal(text []byte, into any) Problems {
	if err := kjson.UnmarshalCaseSensitivePreserveInts(text, into); err != nil {
		return Problems{{Message: err.Error()}}
	}
	return nil
}

// validate returns the problems of the document, whose source is data, and its valid part as JSON. The JSON is nil if
// no part is valid.
func (d Document) validate(data []byte, into any) (problems Problems, text []byte) {
	problems = d.DuplicateKeys()
	text, err := toJSON(data)
	if err != nil {
		// Duplicate keys, if there are any, are the cause of this error.
		return append(problems, explainSyntaxError(data, err)), nil
	}
	found, rest := checkFields(text, reflect.TypeOf(into).Elem())
	for _, p := range found {
		p.Line = d.NearestLine(p.Field)
		problems = append(problems, p)
	}
	problems.Sort()
	return problems, rest
}

// parseForDecoding is like ParseSingle, with the lower limit of a document that is parsed repeatedly.
func parseForDecoding(data []byte) (Document, error) {
	if problems := checkDecodedSize(data); problems != nil {
		return Document{}, problems
	}
	return ParseSingle(data)
}

func checkDecodedSize(data []byte) Problems {
	if err := checkNodeCount(data, maxDecodedNodes); err != nil {
		return Problems{{Message: err.Error() + "; shorten the file"}}
	}
	return nil
}

// ParseSingle returns the only document in data. It accepts every stream that Decode accepts.
func ParseSingle(data []byte) (Document, error) {
	all, err := parse(data)
	if err != nil {
		return Document{}, err
	}
	docs := slices.DeleteFunc(slices.Clone(all), Document.isEmpty)
	switch {
	case len(docs) == 0:
		return Document{}, Problems{{Message: "contains no YAML document"}}
	case len(docs) > 1:
		return Document{}, Problems{{Line: docs[1].StartLine(), Message: "found a second document: only one is allowed"}}
	case all[0].isEmpty():
		// Readers of a single document, including the kubelet, would use the empty one.
		return Document{}, Problems{{Line: docs[0].StartLine(), Message: "document must not be preceded by an empty document"}}
	}
	return docs[0], nil
}

// toJSON converts the first document as the kubelet does (util/yaml.ToJSON), and turns panics into errors.
func toJSON(data []byte) (text []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the parser failed: %v", r)
		}
	}()
	return yaml.YAMLToJSON(data)
}

// checkFields returns the unknown fields and type errors in a JSON text, and the text without the invalid values. The
// decoder reports only the first type error and then omits unknown fields, so each invalid value is removed and the
// remainder is decoded again.
func checkFields(text []byte, into reflect.Type) (problems Problems, valid []byte) {
	for range maxTypeErrors {
		target := reflect.New(into)
		strictErrs, err := kjson.UnmarshalStrict(text, target.Interface(), kjson.DisallowUnknownFields)
		for _, e := range strictErrs {
			problems = append(problems, explainUnknownField(e, into))
		}
		if err == nil {
			return problems, text
		}
		p, rest := removeFirstInvalid(text, into, err)
		problems = append(problems, p)
		if rest == nil {
			return problems, nil
		}
		text = rest
	}
	return problems, nil
}

// explainUnknownField converts an error such as `unknown field "source.urll"` into a Problem.
func explainUnknownField(err error, into reflect.Type) Problem {
	if fe, ok := err.(kjson.FieldError); ok {
		p := Problem{Field: strings.TrimPrefix(fe.FieldPath(), "."), Message: "unknown field", IsUnknownField: true}
		if reason := describeInvalidWhitespace(p.Field); reason != "" {
			p.Message += ": " + reason
		} else if p.Suggestion = suggestField(p.Field, into); p.Suggestion != "" {
			p.Message += "; did you mean " + p.Suggestion + "?"
		}
		return p
	}
	return Problem{Message: err.Error()}
}

// removeFirstInvalid locates the value that caused err and returns the text without it, or nil if it cannot be removed.
// Decoder errors have either no offset or one that is relative to the start of a value. A decoder stops at the first
// error, though, so a binary search over prefixes of the text finds the value.
func removeFirstInvalid(text []byte, into reflect.Type, err error) (Problem, []byte) {
	values := scanValues(text)
	i := sort.Search(len(values)-1, func(i int) bool {
		_, prefixErr := kjson.UnmarshalStrict(truncateBefore(text, values, i+1), reflect.New(into).Interface(), kjson.DisallowUnknownFields)
		return prefixErr != nil && prefixErr.Error() == err.Error()
	})
	p := Problem{Field: values[i].path.String(), Message: err.Error()}
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		p.Message = describeTypeError(typeErr) + durationHint(into, p.Field)
	}
	return p, values[i].removeFrom(text)
}

// describeTypeError describes a type mismatch without Go type names, which mean nothing to users.
func describeTypeError(e *json.UnmarshalTypeError) string {
	want := e.Type.String()
	switch e.Type.Kind() {
	case reflect.Struct, reflect.Map:
		want = "a mapping"
	case reflect.Slice, reflect.Array:
		want = "a list"
	case reflect.String:
		want = "a string"
	case reflect.Bool:
		want = "true or false"
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		want = "an integer"
	}
	got := e.Value
	switch got {
	case "object":
		got = "a mapping"
	case "array":
		got = "a list"
	case "bool":
		got = "a boolean (YAML also treats yes, no, on, off, y and n as booleans; quote the value to make it a string)"
	case "string":
		if got = "a string"; want == "true or false" {
			got += " (yes, no, on, off, y and n may be read as strings; use true or false without quotes)"
		}
	case "number":
		got = "a " + got
	}
	return fmt.Sprintf("must be %s, got %s", want, got)
}
