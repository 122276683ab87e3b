// Package strictyaml decodes one YAML document strictly and says line and field of everything that is wrong.
//
// Strictly means: exactly one document, keys matched by case, no unknown
// fields, no duplicate keys, no wrong types. sigs.k8s.io/yaml's UnmarshalStrict
// is not used because it matches keys whatever their case, and stops at the first mistake.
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

// maxProblems is how many type errors are looked for. Each costs some more decodings.
const maxProblems = 50

// Decode decodes the one document in data into a pointer, over what is already
// there (so a caller can set defaults first). A trailing document that is empty
// is fine; no document, or a second one, is an error.
//
// The error is of type Problems and holds everything that is wrong; into is
// then left as it was.
func Decode(data []byte, into any) error {
	doc, err := Single(data)
	if err != nil {
		return err
	}
	return doc.decode(data, into)
}

func (d Document) decode(data []byte, into any) error {
	problems, text := d.read(data, into)
	if len(problems) == 0 {
		problems = put(text, into)
	}
	return problems.Err()
}

// DecodeRest is Decode for a caller with further checks: it decodes what is valid even if there are problems.
func DecodeRest(data []byte, into any) (problems Problems) {
	doc, err := Single(data)
	if err != nil {
		errors.As(err, &problems)
		return problems
	}
	problems, text := doc.read(data, into)
	if text == nil {
		return problems
	}
	return append(problems, put(text, into)...)
}

func put(text []byte, into any) Problems {
	if err := kjson.UnmarshalCaseSensitivePreserveInts(text, into); err != nil {
		return Problems{{Message: err.Error()}}
	}
	return nil
}

// read returns what is wrong with the document, which data holds, and the rest as JSON; nil if there is none.
func (d Document) read(data []byte, into any) (problems Problems, text []byte) {
	problems = d.Duplicates()
	text, err := toJSON(data)
	if err != nil {
		// The duplicates are the mistake behind it, if there are any.
		return append(problems, syntaxProblem(data, err)), nil
	}
	found, rest := check(text, reflect.TypeOf(into).Elem())
	for _, p := range found {
		p.Line = d.Near(p.Field)
		problems = append(problems, p)
	}
	problems.Sort()
	return problems, rest
}

// Single returns the one document in data; see Decode for what is allowed around it.
func Single(data []byte) (Document, error) {
	all, err := parse(data)
	if err != nil {
		return Document{}, err
	}
	docs := slices.DeleteFunc(slices.Clone(all), Document.empty)
	switch {
	case len(docs) == 0:
		return Document{}, Problems{{Message: "there is no document in it"}}
	case len(docs) > 1:
		return Document{}, Problems{{Line: docs[1].Start(), Message: "there is a second document: only one is allowed"}}
	case all[0].empty():
		// Every reader of a single document, the kubelet's too, would take the empty one.
		return Document{}, Problems{{Line: docs[0].Start(), Message: "there is an empty document before this one"}}
	}
	return docs[0], nil
}

// toJSON converts the first document as the kubelet does (util/yaml.ToJSON), panics caught.
func toJSON(data []byte) (text []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the parser failed: %v", r)
		}
	}()
	return yaml.YAMLToJSON(data)
}

// check returns the unknown fields and the wrong types of a JSON text. A decoder
// reports the first wrong type only, and no unknown field beside it; so each wrong
// value is taken out and the rest decoded again.
func check(text []byte, into reflect.Type) (ps Problems, good []byte) {
	for range maxProblems {
		target := reflect.New(into)
		strict, err := kjson.UnmarshalStrict(text, target.Interface(), kjson.DisallowUnknownFields)
		for _, e := range strict {
			ps = append(ps, unknownField(e, into))
		}
		if err == nil {
			return ps, text
		}
		p, rest := firstInvalid(text, into, err)
		ps = append(ps, p)
		if rest == nil {
			return ps, nil
		}
		text = rest
	}
	return ps, nil
}

// unknownField makes a problem of `unknown field "source.urll"`.
func unknownField(err error, into reflect.Type) Problem {
	if fe, ok := err.(kjson.FieldError); ok {
		p := Problem{Field: strings.TrimPrefix(fe.FieldPath(), "."), Message: "unknown field"}
		if why := invisible(p.Field); why != "" {
			p.Message += ": " + why
		} else if meant := nearest(p.Field, into); meant != "" {
			p.Message += "; did you mean " + meant + "?"
		}
		return p
	}
	return Problem{Message: err.Error()}
}

// firstInvalid finds the value that err is about, and returns the text without it; nil if there is none. The errors of decoders have no place,
// or one that counts from where a value begins. But a decoder stops at the first mistake, and finds none in the text before it.
func firstInvalid(text []byte, into reflect.Type, err error) (Problem, []byte) {
	values := scan(text)
	i := sort.Search(len(values)-1, func(i int) bool {
		_, now := kjson.UnmarshalStrict(upTo(text, values, i+1), reflect.New(into).Interface(), kjson.DisallowUnknownFields)
		return now != nil && now.Error() == err.Error()
	})
	p := Problem{Field: values[i].path, Message: err.Error()}
	if wrong, isType := errors.AsType[*json.UnmarshalTypeError](err); isType {
		p.Message = typeMessage(wrong) + unit(into, p.Field)
	}
	return p, values[i].removed(text)
}

// typeMessage omits the names of Go types, which mean nothing to users.
func typeMessage(e *json.UnmarshalTypeError) string {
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
		want = "a whole number"
	}
	got := e.Value
	switch got {
	case "object":
		got = "a mapping"
	case "array":
		got = "a list"
	case "bool":
		got = "true or false (YAML also reads yes, no, on, off, y and n so; quote a text)"
	case "string":
		if got = "a string"; want == "true or false" {
			got += " (so may be yes, no, on, off, y and n: write true or false, without quotes)"
		}
	case "number":
		got = "a " + got
	}
	return fmt.Sprintf("must be %s, is %s", want, got)
}
