package strictyaml

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	yaml "sigs.k8s.io/yaml/goyaml.v3"
)

// ToFlowStyle rewrites docs in YAML flow style with double-quoted strings if they contain anything that would not
// survive a round trip through other programs. Otherwise it returns data, the source of docs. Either way, it drops
// the comments of objects.
//
// In a patch, null deletes a field. Elsewhere a null annotation becomes an empty string, as it does for the kubelet.
func ToFlowStyle(data []byte, docs []Document, isPatch bool) []byte {
	needsRewrite := false
	for _, d := range docs {
		needsRewrite = normalizeNode(d.node(), "", false, !isPatch) || needsRewrite
	}
	isList := len(docs) > 0 && docs[0].node().Kind == yaml.SequenceNode
	isMistakenForJSON := isList && bytes.HasPrefix(bytes.TrimSpace(data), []byte("[")) && !json.Valid(data)
	if !needsRewrite && !isMistakenForJSON {
		if isList {
			return data // A leading comment may be all that keeps the list from being treated as JSON.
		}
		return removeComments(data, docs)
	}
	var out bytes.Buffer
	for i, d := range docs {
		if i > 0 {
			out.WriteString("---\n")
		}
		root := d.node()
		if root.Kind != yaml.SequenceNode || len(root.Content) == 0 {
			writeFlow(&out, root)
			out.WriteByte('\n')
			continue
		}
		// A top-level list uses block style, because input that starts with [ is treated as JSON.
		for _, n := range root.Content {
			out.WriteString("- ")
			writeFlow(&out, n)
			out.WriteByte('\n')
		}
	}
	return out.Bytes()
}

// normalizeNode converts all keys and annotation values to strings, and reports whether the document must be rewritten.
// parentKey is the key whose value is n. forceString is true if the scalars in n must be strings, and nullAsEmpty is
// true if nulls among them become empty strings.
func normalizeNode(n *yaml.Node, parentKey string, forceString, nullAsEmpty bool) (needsRewrite bool) {
	switch n.Kind {
	case yaml.ScalarNode:
		return normalizeScalar(n, forceString, nullAsEmpty)
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			key, value := n.Content[i], n.Content[i+1]
			needsRewrite = normalizeNode(key, "", !isMergeKey(key), false) || needsRewrite
			isAnnotations := parentKey == "metadata" && key.Value == "annotations" && value.ShortTag() != "!!null"
			valueIsString := forceString || isAnnotations || isAnnotationPatchValue(n, key)
			needsRewrite = normalizeNode(value, key.Value, valueIsString, nullAsEmpty) || needsRewrite
		}
	case yaml.SequenceNode:
		for _, c := range n.Content {
			needsRewrite = normalizeNode(c, "", forceString, nullAsEmpty) || needsRewrite
		}
	}
	return needsRewrite
}

// isAnnotationPatchValue reports whether key is the "value" key of a JSON patch operation that targets annotations.
func isAnnotationPatchValue(operation, key *yaml.Node) bool {
	if key.Value != "value" {
		return false
	}
	path, _ := Document{operation}.Scalar("path")
	return strings.HasPrefix(path, "/metadata/annotations")
}

func normalizeScalar(n *yaml.Node, forceString, nullAsEmpty bool) (needsRewrite bool) {
	tag := n.ShortTag()
	// An anchored scalar may be used as a number elsewhere.
	forceString = forceString && n.Anchor == ""
	isLegacyBool := n.Style == 0 && legacyBoolPattern.MatchString(n.Value)
	needsQuotes := tag != "!!null" && (tag != "!!str" || isLegacyBool)
	switch {
	case tag == "!!binary":
		var decoded string
		if n.Decode(&decoded) != nil {
			return false
		}
		n.Value = decoded
	case tag == "!!null" && forceString && nullAsEmpty:
		n.Value = ""
	case tag == "!!timestamp", forceString && needsQuotes:
	default:
		// An encoder may add lines to a folded string.
		return strings.ContainsAny(n.Value, "\n\r")
	}
	n.Tag = "!!str"
	n.Style = yaml.DoubleQuotedStyle
	return true
}

func writeFlow(out *bytes.Buffer, n *yaml.Node) {
	if n.Anchor != "" {
		out.WriteString("&" + n.Anchor + " ")
	}
	switch n.Kind {
	case yaml.MappingNode:
		out.WriteByte('{')
		for i := 0; i+1 < len(n.Content); i += 2 {
			// Use an explicit key, because implicit keys are limited to 1024 characters.
			out.WriteString("? ")
			writeFlow(out, n.Content[i])
			out.WriteString(" : ")
			writeFlow(out, n.Content[i+1])
			out.WriteString(", ")
		}
		out.WriteByte('}')
	case yaml.SequenceNode:
		out.WriteByte('[')
		for _, c := range n.Content {
			writeFlow(out, c)
			out.WriteString(", ")
		}
		out.WriteByte(']')
	case yaml.AliasNode:
		out.WriteString("*" + n.Value)
	case yaml.ScalarNode:
		writeScalar(out, n)
	}
}

// writeScalar writes a string in double quotes. It writes other scalars unchanged, including those that are strings for
// one parser and booleans for another.
func writeScalar(out *bytes.Buffer, n *yaml.Node) {
	tag := n.ShortTag()
	hasLiteralTag := tag == "!!int" || tag == "!!float" || tag == "!!bool" || tag == "!!merge"
	hasExplicitTag := n.Style&yaml.TaggedStyle != 0 && strings.HasPrefix(tag, "!!")
	switch {
	case n.Style == 0 && (hasLiteralTag || legacyBoolPattern.MatchString(n.Value)):
		out.WriteString(n.Value)
	case n.Style == 0 && tag == "!!null":
		out.WriteString("null")
	case hasExplicitTag && tag != "!!str":
		fmt.Fprintf(out, "%s %s", tag, quoteString(n.Value))
	default:
		out.Write(quoteString(n.Value))
	}
}

func quoteString(text string) []byte {
	out, _ := json.Marshal(text) //nolint:errchkjson // Marshaling a string cannot fail.
	return FromJSON(out)
}

// FromJSON converts JSON to equivalent YAML. It escapes the characters that YAML parsers reject or treat as a line
// break.
func FromJSON(text []byte) []byte {
	var out bytes.Buffer
	for _, r := range string(text) {
		isControl := r >= 0x7f && r < 0xa0
		isReserved := r == 0xfeff || r == 0xfffe || r == 0xffff
		if isControl || isReserved {
			fmt.Fprintf(&out, `\u%04x`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.Bytes()
}
