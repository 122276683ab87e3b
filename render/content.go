package render

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Bytes returns the file that is written for the kubelet: the content plus the perch/digest and perch/attempt
// annotations. A higher attempt gives the Pod a new UID without changing its spec. The result is deterministic.
func (m Manifest) Bytes(attempt int) []byte { return marshal(m.stampedDocument(attempt, "")) }

// stampedDocument returns the unstructured document with the stamp applied.
func (m Manifest) stampedDocument(attempt int, uid string) map[string]any {
	if m.doc == nil {
		// The Manifest was constructed directly, so derive the document from Data.
		parsed, err := parse(m.Data)
		if err != nil {
			panic(fmt.Sprintf("render: manifest %s has no content: %v", m, err))
		}
		m.doc = parsed.doc
	}
	stamped := maps.Clone(m.doc)
	metadata := cloneMapping(stamped["metadata"])
	annotations := cloneMapping(metadata["annotations"])
	annotations[DigestAnnotation] = m.Digest
	annotations[AttemptAnnotation] = strconv.Itoa(attempt)
	metadata["annotations"] = annotations
	if uid != "" {
		metadata["uid"] = uid
	}
	stamped["metadata"] = metadata
	return stamped
}

// Content returns the YAML that the digest covers, which is used to compare manifests. For a rendered manifest it
// equals Data. For a manifest read from disk, it is the file without comments and without the stamp.
func (m Manifest) Content() []byte {
	if m.content != nil {
		return bytes.Clone(m.content)
	}
	return marshal(m.doc)
}

// cloneMapping returns a shallow copy of v if it is a mapping, and an empty mapping otherwise.
func cloneMapping(v any) map[string]any {
	if m, ok := v.(map[string]any); ok && m != nil {
		return maps.Clone(m)
	}
	return map[string]any{}
}

// normalize removes everything that is not content from an unstructured Pod: the stamp, the annotations mapping if that
// leaves it empty, the status (which the kubelet overwrites) and nulls (which mean unset).
func normalize(doc map[string]any) map[string]any {
	doc, _ = withoutNulls(doc).(map[string]any)
	delete(doc, "status")
	metadata, _ := doc["metadata"].(map[string]any)
	if stampOf(doc).UID != "" {
		delete(metadata, "uid")
	}
	annotations, _ := metadata["annotations"].(map[string]any)
	delete(annotations, DigestAnnotation)
	delete(annotations, AttemptAnnotation)
	if annotations != nil && len(annotations) == 0 {
		delete(metadata, "annotations")
	}
	return doc
}

// withoutNulls returns a deep copy of v without null mapping values. Nulls in lists are kept, because their position
// matters.
func withoutNulls(v any) any {
	switch v := v.(type) {
	case map[string]any:
		out := make(map[string]any, len(v))
		for k, e := range v {
			if e != nil {
				out[k] = withoutNulls(e)
			}
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i, e := range v {
			out[i] = withoutNulls(e)
		}
		return out
	case float64:
		if v == 0 {
			// YAML drops the sign of -0.0, and the digest must not change when the file is read back.
			return 0.0
		}
	}
	return v
}

// contentDigest returns the hex-encoded SHA-256 of the canonical JSON (sorted keys, no whitespace) of a normalized
// document.
//
// It hashes the unstructured document instead of a typed Pod, and applies no defaults. A perch version that is built
// with newer Kubernetes types must compute the same digest, or upgrading perch would restart every Pod in the fleet.
func contentDigest(doc map[string]any) (string, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(doc); err != nil {
		return "", err
	}
	sum := sha256.Sum256(bytes.TrimSuffix(b.Bytes(), []byte("\n")))
	return hex.EncodeToString(sum[:]), nil
}

// marshal encodes a document as YAML with sorted keys. It cannot fail for a document that was decoded from JSON or
// YAML.
func marshal(doc map[string]any) []byte {
	data, err := toYAML(doc)
	if err != nil {
		panic("render: marshal a decoded document: " + err.Error())
	}
	return data
}

// toYAML encodes v as YAML.
func toYAML(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return jsonToYAML(text)
}

// jsonToYAML converts JSON to YAML. It first escapes the JSON, because sigs.k8s.io/yaml parses it as YAML.
func jsonToYAML(text []byte) ([]byte, error) {
	text = strictyaml.FromJSON(text)
	out, err := yaml.JSONToYAML(text)
	if err == nil && bytes.Contains(text, []byte(`"\t`)) {
		// The encoder writes a multi-line string that starts with a tab as a block scalar that no parser accepts. Fall
		// back to JSON, which is also valid YAML.
		if _, err := yaml.YAMLToJSON(out); err != nil {
			return append(text, '\n'), nil
		}
	}
	return out, err
}
