package render

//lint:file-ignore SA1019 Repositories may use deprecated fields, whose paths must also be checked.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// followReference validates the target of a reference, copies it into memory or walks it, and rewrites the reference as
// a local path.
func (w *walker) followReference(dir string, at location, ref reference, chain []string) error {
	if ref.isInline() {
		return w.extractInline(dir, at, ref)
	}
	if reason := describeInvalidPath(ref.value); reason != "" && !w.guards.skipPathCheck {
		w.addProblem(at.file, at.line, at.field, "%s", reason)
		return nil
	}
	if !w.guards.skipPathRewrite {
		ref.setPath(ref.role.memoryPath(toLocalPath(ref.value)))
	}
	if err := context.Cause(w.src.ctx); err != nil {
		return err
	}
	target := path.Join(dir, ref.value)
	mode, err := w.src.fileType(target)
	if errors.Is(err, errOutsideRepository) {
		w.addProblem(at.file, at.line, at.field, "%q %v", ref.value, err)
		return nil
	}
	if err != nil {
		if w.guards.skipPathCheck {
			// Tests use this to observe how kustomize handles the path.
			return nil
		}
		return w.handleReadError(at, target, err, remoteHint(ref.value))
	}
	isBase := mode.IsDir() && ref.role == roleResource
	if ref.role == roleComponent || isBase {
		wantKind := types.KustomizationKind
		if ref.role == roleComponent {
			wantKind = types.ComponentKind
			w.components = append(w.components, target)
		}
		return w.walkDirectory(target, at, chain, wantKind)
	}
	if !isInside(target, dir) {
		w.addProblem(at.file, at.line, at.field, "%q is outside this kustomization's directory: kustomize can include only directories from other locations; add a kustomization.yaml next to the file and refer to its directory", ref.value)
		return nil
	}
	content, err := w.src.readFile(target)
	if err != nil {
		return w.handleReadError(at, target, err, "")
	}
	switch ref.role {
	case roleResource:
		before := w.includedBytes
		limit := w.src.limits.maxIncludedBytes
		if w.includedBytes += len(content); w.includedBytes > limit {
			// Report only the first reference that exceeds the limit.
			if before <= limit {
				w.addProblem(at.file, at.line, at.field, "including %q exceeds the limit of %d bytes of resources: check for resources that are included repeatedly", ref.value, limit)
			}
			return nil
		}
		w.resources = append(w.resources, target)
	case rolePatch, rolePatchOrInline:
		w.patches = append(w.patches, patchSource{content: content, hasTarget: ref.hasTarget, file: target})
	case roleData:
		if sops.HasEncryptedValue(content) {
			w.encryptedFiles[string(content)] = target
		}
	}
	if key := (fileVisit{target, ref.role}); !w.copiedFiles[key] {
		w.copiedFiles[key] = true
		check := w.checkFile
		isPatch := ref.role == rolePatch || ref.role == rolePatchOrInline
		if ref.role == roleResource || isPatch {
			check = w.checkManifests
		}
		w.memory[ref.role.memoryPath(target)] = check(target, content, ref.role)
	}
	return nil
}

// isInline reports whether the reference holds YAML instead of a path.
func (r reference) isInline() bool {
	return (r.role == rolePatchOrInline || r.role == roleTransformer) && isInline(r.value)
}

// isInline reports whether an entry is inline YAML instead of a path.
func isInline(s string) bool {
	if strings.Contains(s, "\n") {
		return true
	}
	docs, err := strictyaml.ParseDocuments([]byte(s))
	if err != nil {
		// A file name such as @a.yaml is also invalid YAML.
		return strings.ContainsAny(s, ":{")
	}
	return len(docs) > 1 || len(docs) == 1 && docs[0].IsMapping()
}

var nonAlphanumericPattern = regexp.MustCompile(`[^a-zA-Z0-9]`)

// extractInline moves an inline entry into a file and points the reference at that file. kustomize treats an inline
// entry that it cannot parse as an object as a path, and some YAML is also a valid URL.
func (w *walker) extractInline(dir string, at location, ref reference) error {
	name := ".inline-" + nonAlphanumericPattern.ReplaceAllString(ref.field, "-") + ".yaml"
	role := ref.role
	if role == rolePatchOrInline {
		role = roleInlinePatch
		w.patches = append(w.patches, patchSource{content: []byte(ref.value), file: at.file, line: at.line})
	}
	content := []byte(ref.value)
	if !w.guards.skipPathCheck {
		content = w.checkInline(at, ref.value, role)
	}
	if w.guards.skipPathRewrite {
		return nil
	}
	ref.setPath("./" + name)
	w.memory[toMemoryPath(path.Join(dir, name))] = content
	return nil
}

// checkInlinePatches validates the inline patches in the patches and patchesJson6902 fields.
func (w *walker) checkInlinePatches(file string, doc strictyaml.Document, k *types.Kustomization) {
	for _, kind := range []struct {
		field   string
		patches []types.Patch
	}{{"patches", k.Patches}, {"patchesJson6902", k.PatchesJson6902}} {
		for i, p := range kind.patches {
			if p.Patch == "" {
				continue
			}
			field := fmt.Sprintf("%s[%d].patch", kind.field, i)
			at := location{file, doc.NearestLine(field), field}
			kind.patches[i].Patch = string(w.checkInline(at, p.Patch, rolePatch))
			w.patches = append(w.patches, patchSource{content: []byte(p.Patch), hasTarget: p.Target != nil, file: file, line: at.line})
		}
	}
}

// checkInline is like checkFile, but for YAML that is embedded in a kustomization.
func (w *walker) checkInline(at location, text string, role fileRole) (forKustomize []byte) {
	before := len(w.problems)
	forKustomize = w.checkFile(at.file, []byte(text), role)
	for i := range w.problems[before:] {
		p := &w.problems[before+i]
		p.Message = fmt.Sprintf("line %d of the inline YAML: %s", max(p.Line, 1), strictyaml.Problem{Field: p.Field, Message: p.Message})
		p.Line = at.line
		p.Field = at.field
	}
	return forKustomize
}

// checkFile validates a file before kustomize reads it, because kustomize's own errors include neither file nor line.
// It returns the content to pass to kustomize.
//
// kustomize serializes and reparses its input (kyaml/yaml/rnode.go, MarshalJSON), which adds blank lines to folded
// strings and a time to unquoted dates. Converting the file to flow style preserves such values. Comments are removed,
// because the serializer misplaces them in flow style, which a patch can mix with block style.
func (w *walker) checkFile(file string, content []byte, role fileRole) (forKustomize []byte) {
	if role == roleData {
		return content
	}
	//nolint:errcheck // The error only keeps the result out of the cache, because each file needs its own findings.
	forKustomize, _ = w.src.cache.checkedFiles.get(strconv.Itoa(int(role)), content, func() ([]byte, error) {
		before := len(w.problems) + len(w.warnings)
		checked := w.checkYAML(file, content, role)
		if len(w.problems)+len(w.warnings) > before {
			return checked, errors.New("the file has findings")
		}
		return checked, nil
	})
	return forKustomize
}

// checkYAML is checkFile without the cache.
func (w *walker) checkYAML(file string, content []byte, role fileRole) (forKustomize []byte) {
	before := len(w.problems)
	docs, err := strictyaml.ParseDocuments(content)
	if err != nil {
		w.addYAMLProblems(file, err)
		return nil
	}
	if len(docs) == 0 {
		w.addProblem(file, 0, "", "is empty")
	}
	for _, doc := range docs {
		for _, p := range doc.DuplicateKeys() {
			w.addProblem(file, p.Line, p.Field, "%s", p.Message)
		}
		switch role {
		case roleResource, roleInlinePatch:
			w.checkObject(file, doc)
		case roleTransformer:
			w.checkTransformer(file, doc)
		}
	}
	if len(w.problems) > before {
		return nil // The build will not run.
	}
	forKustomize = strictyaml.ToFlowStyle(content, docs, role != roleResource)
	// kustomize splits a file at this sequence, and reads one document from each part (kyaml/kio/byteio_reader.go).
	if len(docs) > 1 && !bytes.Contains(forKustomize, []byte("\n---")) {
		w.addWarningAt(location{file: file, line: docs[1].StartLine()}, "kustomize ignores this document and all later ones: save the file as UTF-8 with LF or CRLF line endings")
	}
	return forKustomize
}

// checkObject checks that a document is a Kubernetes object that kustomize can process.
func (w *walker) checkObject(file string, doc strictyaml.Document) {
	if !doc.IsMapping() {
		w.addProblem(file, doc.StartLine(), "", "is not a Kubernetes object: must be a mapping with apiVersion and kind")
		return
	}
	if hasOnlySopsMetadata(doc) {
		return
	}
	kind, _ := doc.Scalar("kind")
	if name, _ := doc.Scalar("metadata.name"); name == "" && slices.Contains(configKinds, kind) {
		w.addProblem(file, doc.NearestLine("metadata.name"), "metadata.name", "is missing")
	}
	for _, want := range []string{"apiVersion", "kind"} {
		if _, ok := doc.Scalar(want); ok {
			continue
		}
		msg := "is missing"
		line := doc.StartLine()
		for _, key := range doc.Keys("") {
			if strings.EqualFold(key, want) {
				msg = fmt.Sprintf("is missing; found %q: did you mean %q?", key, want)
				line = doc.Line(key)
			}
		}
		w.addProblem(file, line, want, "%s", msg)
	}
	for _, key := range doc.Keys("metadata.annotations") {
		if needsQuotes(key) {
			field := "metadata.annotations[" + key + "]"
			w.addProblem(file, doc.Line(field), field, "kustomize does not support annotation keys that are numbers, dates, booleans or null")
		}
	}
}

// allowedTransformers lists the builtin transformers that neither read files nor run programs.
var allowedTransformers = map[string]bool{
	"AnnotationsTransformer": true,
	"ImageTagTransformer":    true,
	"LabelTransformer":       true,
	"NamespaceTransformer":   true,
	"PrefixTransformer":      true,
	"SuffixTransformer":      true,
}

func (w *walker) checkTransformer(file string, doc strictyaml.Document) {
	apiVersion, _ := doc.Scalar("apiVersion")
	kind, _ := doc.Scalar("kind")
	if apiVersion != "builtin" || !allowedTransformers[kind] {
		w.addProblem(file, doc.NearestLine("kind"), "kind", "%s %q is not supported: perch does not run programs or containers, and allows only builtin transformers that read no files; use the kustomization's fields instead", apiVersion, kind)
	}
	for _, key := range doc.Keys("metadata.annotations") {
		if strings.HasPrefix(key, "config.kubernetes.io/") || strings.HasPrefix(key, "config.k8s.io/") {
			w.addProblem(file, doc.Line("metadata.annotations["+key+"]"), "metadata.annotations["+key+"]", "is not supported: perch does not run programs or containers")
		}
	}
}
