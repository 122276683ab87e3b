package render

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"

	yaml "sigs.k8s.io/yaml/goyaml.v3"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render/configmap"
)

// The MAC of an encrypted Secret manifest covers its name, its namespace and the order of its values, all of which
// kustomize may change. kustomize therefore receives the manifest with a placeholder for each encrypted value, and the
// node receives the file as it is in Git.

const (
	// placeholderPrefix starts every placeholder. A placeholder is a JSON object, because Kubernetes requires one in
	// Docker config Secrets (pkg/apis/core/validation, ValidateSecret). The length of the prefix is a multiple of
	// three, so that placeholders also share a prefix in base64.
	placeholderPrefix = `{"perch/encrypted-value"`

	encryptOnlyValuesHint = "decrypt the file and run `sops encrypt --encrypted-regex '^(data|stringData)$' --in-place` on it"
)

// checkManifests is like checkFile, but for a file of resources or patches that may be encrypted with sops.
func (w *walker) checkManifests(file string, content []byte, role fileRole) (forKustomize []byte) {
	if !sops.HasEncryptedValue(content) {
		return w.checkFile(file, content, role)
	}
	docs := w.src.parseDocuments(content)
	if !slices.ContainsFunc(docs, hasSopsMetadata) {
		return w.checkFile(file, content, role)
	}
	if p, found := findEncryptedIdentity(docs); found {
		w.addYAMLProblems(file, strictyaml.Problems{p})
		return nil
	}
	checked := w.checkFile(file, content, role)
	if checked == nil {
		return nil
	}
	fileDigest, problems := checkEncryptedManifests(file, content, docs)
	if len(problems) > 0 {
		// An overlay may delete these objects or mark them as local. The problems are reported only if one of the
		// objects is rendered.
		for _, p := range problems {
			w.deferredProblems = append(w.deferredProblems, Problem{Overlay: w.overlay, File: file, Line: p.Line, Field: p.Field, Message: p.Message})
		}
		return checked
	}
	replaced, err := replaceEncryptedValues(checked, func(key sops.SecretKey) string {
		value := configmap.EncryptedFile{Digest: key.Digest(fileDigest), Name: file, Text: content, SecretKey: &key}
		// Copies of a file can differ in their recipients, which the digest does not cover.
		placeholder := fmt.Sprintf(`%s:"%s %x"}`, placeholderPrefix, value.Digest, file)
		w.placeholders[placeholder] = value
		return placeholder
	})
	if err != nil {
		w.addProblem(file, 0, "", "failed to parse encrypted manifests: %v", err)
	}
	return replaced
}

func hasSopsMetadata(doc strictyaml.Document) bool { return doc.Line("sops.mac") > 0 }

// hasOnlySopsMetadata reports whether a document was empty before sops encrypted its file.
func hasOnlySopsMetadata(doc strictyaml.Document) bool {
	return hasSopsMetadata(doc) && len(doc.Keys("")) == 1
}

func isEncryptedValue(value string) bool {
	_, isEncrypted := sops.ValueType(value)
	return isEncrypted
}

// findEncryptedIdentity returns a problem for the first object whose kind or name is encrypted, because kustomize
// cannot identify such an object.
func findEncryptedIdentity(docs []strictyaml.Document) (strictyaml.Problem, bool) {
	for _, doc := range docs {
		if !hasSopsMetadata(doc) || hasOnlySopsMetadata(doc) {
			continue
		}
		if doc.Line("kind") == 0 {
			return strictyaml.Problem{Line: doc.StartLine(), Message: "is encrypted with sops and has no readable kind: if it is a Secret manifest, " + encryptOnlyValuesHint +
				"; list any other encrypted file under files in a secretGenerator"}, true
		}
		for _, field := range []string{"apiVersion", "kind", "metadata.name", "metadata.namespace"} {
			if value, _ := doc.Scalar(field); isEncryptedValue(value) {
				return strictyaml.Problem{Line: doc.Line(field), Field: field, Message: "is encrypted with sops, but cannot be decrypted during rendering: " + encryptOnlyValuesHint}, true
			}
		}
	}
	return strictyaml.Problem{}, false
}

// checkEncryptedManifests returns the digest of an encrypted file and the problems that would make it unusable on every
// node.
func checkEncryptedManifests(file string, content []byte, docs []strictyaml.Document) (digest string, problems strictyaml.Problems) {
	firstMAC, _ := docs[0].Scalar("sops.mac")
	for _, doc := range docs {
		if mac, _ := doc.Scalar("sops.mac"); mac != firstMAC {
			return "", strictyaml.Problems{{Line: doc.StartLine(),
				Message: "this document was not encrypted together with the first one, but sops authenticates a file as a whole: move it to a separate file"}}
		}
	}
	digest, err := sops.Digest(file, content)
	if err != nil {
		return "", strictyaml.Problems{{Line: docs[0].Line("sops"), Message: err.Error()}}
	}
	for _, doc := range docs {
		for _, p := range checkEncryptedFields(doc) {
			p.Line = doc.NearestLine(p.Field)
			problems = append(problems, p)
		}
	}
	return digest, problems
}

// checkEncryptedFields reports the encrypted values of an object that cannot be mounted as files.
func checkEncryptedFields(doc strictyaml.Document) (problems strictyaml.Problems) {
	kind, _ := doc.Scalar("kind")
	if kind != "Secret" {
		// The MAC is encrypted in every document, and sops writes it last.
		field, _, found := doc.Find(isEncryptedValue)
		if found && field != "sops.mac" {
			problems.Add(field, "is encrypted with sops, but perch decrypts only Secrets, not a %s: move the value to a Secret and mount it", kind)
		}
		return problems
	}
	for _, field := range []string{"data", "stringData"} {
		for _, key := range doc.Keys(field) {
			valueField := field + "[" + key + "]"
			value, _ := doc.Scalar(valueField)
			if valueType, isEncrypted := sops.ValueType(value); isEncrypted && valueType != "str" {
				problems.Add(valueField, "must be a string, but the encrypted value has type %s: quote it with `sops edit`", valueType)
			}
		}
	}
	for _, key := range doc.Keys("metadata.labels") {
		field := "metadata.labels[" + key + "]"
		if value, _ := doc.Scalar(field); isEncryptedValue(value) {
			problems.Add(field, "is encrypted with sops, but cannot be decrypted during rendering: %s", encryptOnlyValuesHint)
		}
	}
	return problems
}

// replaceEncryptedValues removes the sops metadata from manifests and replaces the encrypted values of Secrets with
// placeholders.
func replaceEncryptedValues(manifests []byte, placeholder func(sops.SecretKey) string) ([]byte, error) {
	var out bytes.Buffer
	decoder := yaml.NewDecoder(bytes.NewReader(manifests))
	secretIndex := 0
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return out.Bytes(), nil
		}
		if err != nil {
			return nil, err
		}
		object := document.Content[0]
		removeField(object, "sops")
		if len(object.Content) == 0 {
			continue
		}
		if fieldValue(object, "kind").Value == "Secret" {
			replaceSecretValues(object, secretIndex, placeholder)
			secretIndex++
		}
		text, err := yaml.Marshal(object)
		if err != nil {
			return nil, err
		}
		out.WriteString("---\n")
		out.Write(text)
	}
}

func replaceSecretValues(secret *yaml.Node, index int, placeholder func(sops.SecretKey) string) {
	// These fields do not affect the files of a Pod.
	for _, field := range []string{"type", "immutable"} {
		if isEncryptedValue(fieldValue(secret, field).Value) {
			removeField(secret, field)
		}
	}
	for _, field := range []string{"data", "stringData"} {
		values := fieldValue(secret, field)
		for i := 0; values.Kind == yaml.MappingNode && i < len(values.Content); i += 2 {
			key, value := values.Content[i], values.Content[i+1]
			if !isEncryptedValue(value.Value) {
				continue
			}
			value.Value = placeholder(sops.SecretKey{Index: index, Field: field, Key: key.Value})
			value.Style = yaml.DoubleQuotedStyle
			if field == "data" {
				value.Value = base64.StdEncoding.EncodeToString([]byte(value.Value))
			}
		}
	}
}

// fieldValue returns the value of key in a mapping, or an empty node if the key does not exist.
func fieldValue(mapping *yaml.Node, key string) *yaml.Node {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	return &yaml.Node{}
}

func removeField(mapping *yaml.Node, key string) {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			mapping.Content = slices.Delete(mapping.Content, i, i+2)
			return
		}
	}
}
