package render

//lint:file-ignore SA1019 repositories have the deprecated fields too, and each path in them has to be seen

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"
	yaml "sigs.k8s.io/yaml/goyaml.v3"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// follow checks what one reference names, copies it into memory or walks it, and
// makes the reference inert.
func (w *walker) follow(dir string, at from, ref reference, chain []string) error {
	if (ref.role == inlineOrPatch || ref.role == plugin) && isInline(ref.value) {
		return w.inline(dir, at, ref)
	}
	if why := refuse(ref.value); why != "" && !w.guards.noRefusal {
		w.problem(at.file, at.line, at.field, "%s", why)
		return nil
	}
	if !w.guards.noInertPaths {
		ref.set(ref.role.inMemory(inert(ref.value)))
	}
	if err := context.Cause(w.src.ctx); err != nil {
		return err
	}
	target := path.Join(dir, ref.value)
	if target == ".." || strings.HasPrefix(target, "../") {
		w.problem(at.file, at.line, at.field, "%q leaves the repository", ref.value)
		return nil
	}
	mode, err := w.src.kind(target)
	if err != nil {
		if w.guards.noRefusal {
			return nil // a test wants to see what kustomize makes of it
		}
		return w.blame(at, target, err, hint(ref.value))
	}
	if ref.role == component || mode.IsDir() && ref.role == objects {
		want := types.KustomizationKind
		if ref.role == component {
			want = types.ComponentKind
		}
		return w.folder(target, at, chain, want)
	}
	if dir != "." && !strings.HasPrefix(target, dir+"/") {
		w.problem(at.file, at.line, at.field, "%q is outside the folder of this file: kustomize takes only folders from elsewhere; give it a kustomization.yaml of its own and name the folder", ref.value)
		return nil
	}
	content, err := w.src.read(target)
	if err != nil {
		return w.blame(at, target, err, "")
	}
	switch ref.role {
	case objects:
		before, most := w.included, w.src.limits.included
		if w.included += len(content); w.included > most {
			if before <= most { // else it was reported before
				w.problem(at.file, at.line, at.field, "with %q more than %d bytes of objects are included: is something included over and over?", ref.value, most)
			}
			return nil
		}
		w.resources = append(w.resources, target)
	case patch, inlineOrPatch:
		w.patches = append(w.patches, patchText{content: content, targeted: ref.targeted, file: target})
	case data:
		if sops.Encrypted(content) {
			w.encrypted[string(content)] = target
		}
	}
	if again := (visit{target, ref.role}); !w.checked[again] {
		w.checked[again] = true
		check := w.check
		if ref.role == objects || ref.role == patch || ref.role == inlineOrPatch {
			check = w.checkManifests
		}
		return w.put(ref.role.inMemory(target), check(target, content, ref.role))
	}
	return nil
}

// isInline says whether an entry is YAML of its own rather than a path.
func isInline(s string) bool {
	if strings.Contains(s, "\n") {
		return true
	}
	docs, err := strictyaml.Documents([]byte(s))
	if err != nil {
		return strings.ContainsAny(s, ":{") // else a name such as @a.yaml, which YAML does not take
	}
	return len(docs) > 1 || len(docs) == 1 && docs[0].IsMapping()
}

var noneOfName = regexp.MustCompile(`[^a-zA-Z0-9]`)

// inline puts an entry that is YAML of its own into a file, and names that. Left in its place
// kustomize would, if it cannot read it as an object, take it for a path, and some YAML is a URL too.
func (w *walker) inline(dir string, at from, ref reference) error {
	name := ".inline-" + noneOfName.ReplaceAllString(ref.field, "-") + ".yaml"
	role := ref.role
	if role == inlineOrPatch {
		role = inlinePatch
		w.patches = append(w.patches, patchText{content: []byte(ref.value), file: at.file, line: at.line})
	}
	content := []byte(ref.value)
	if !w.guards.noRefusal {
		content = w.checkInline(at, ref.value, role)
	}
	if w.guards.noInertPaths {
		return nil
	}
	ref.set("./" + name)
	return w.put(inMemory(path.Join(dir, name)), content)
}

// inlinePatches looks at the patches inside a kustomization that are in a field of their own.
func (w *walker) inlinePatches(file string, doc strictyaml.Document, k *types.Kustomization) {
	for _, kind := range []struct {
		field   string
		patches []types.Patch
	}{{"patches", k.Patches}, {"patchesJson6902", k.PatchesJson6902}} {
		for i, p := range kind.patches {
			if p.Patch == "" {
				continue
			}
			field := fmt.Sprintf("%s[%d].patch", kind.field, i)
			at := from{file, doc.Near(field), field}
			kind.patches[i].Patch = string(w.checkInline(at, p.Patch, patch))
			w.patches = append(w.patches, patchText{content: []byte(p.Patch), targeted: p.Target != nil, file: file, line: at.line})
		}
	}
}

// checkInline is check for YAML inside a kustomization.
func (w *walker) checkInline(at from, text string, role role) (forKustomize []byte) {
	before := len(w.problems)
	forKustomize = w.check(at.file, []byte(text), role)
	for i := range w.problems[before:] {
		p := &w.problems[before+i]
		p.Message = fmt.Sprintf("in line %d of it: %s", max(p.Line, 1), strictyaml.Problem{Field: p.Field, Message: p.Message})
		p.Line, p.Field = at.line, at.field
	}
	return forKustomize
}

// check checks a file before kustomize reads it, since kustomize's own messages name neither file nor line. It returns what
// kustomize is to read.
//
// kustomize writes what it has read, and reads that again (kyaml/yaml/rnode.go, MarshalJSON): it adds empty lines to a folded text,
// and an unquoted date comes back with a time. In flow style text stays as it is.
func (w *walker) check(file string, content []byte, role role) (forKustomize []byte) {
	if role == data {
		return content
	}
	before := len(w.problems)
	docs, err := strictyaml.Documents(content)
	if err != nil {
		w.strict(file, err)
		return nil
	}
	if len(docs) == 0 {
		w.problem(file, 0, "", "is empty")
	}
	for _, doc := range docs {
		for _, p := range doc.Duplicates() {
			w.problem(file, p.Line, p.Field, "%s", p.Message)
		}
		switch role {
		case objects, inlinePatch:
			w.object(file, doc)
		case plugin:
			w.plugin(file, doc)
		}
	}
	if len(w.problems) > before {
		return nil // there will be no build
	}
	return strictyaml.Flow(content, docs, role != objects)
}

// object wants apiVersion and kind.
func (w *walker) object(file string, doc strictyaml.Document) {
	if !doc.IsMapping() {
		w.problem(file, doc.Start(), "", "is no Kubernetes object: must be a mapping with apiVersion and kind")
		return
	}
	if hasOnlySopsMetadata(doc) {
		return
	}
	kind, _ := doc.Scalar("kind")
	if name, _ := doc.Scalar("metadata.name"); name == "" && slices.Contains(configKinds, kind) {
		w.problem(file, doc.Near("metadata.name"), "metadata.name", "is missing")
	}
	for _, want := range []string{"apiVersion", "kind"} {
		if _, ok := doc.Scalar(want); ok {
			continue
		}
		msg, line := "is missing", doc.Start()
		for _, key := range doc.Keys("") {
			if strings.EqualFold(key, want) {
				msg, line = fmt.Sprintf("is missing; there is %q: did you mean %q?", key, want), doc.Line(key)
			}
		}
		w.problem(file, line, want, "%s", msg)
	}
	for _, key := range doc.Keys("metadata.annotations") {
		if (&yaml.Node{Kind: yaml.ScalarNode, Value: key}).ShortTag() != "!!str" {
			field := "metadata.annotations[" + key + "]"
			w.problem(file, doc.Line(field), field, "kustomize takes no annotation whose name is a number, a date, true, false or null")
		}
	}
}

// harmless are the builtin transformers that read no file and run nothing.
var harmless = map[string]bool{
	"AnnotationsTransformer": true,
	"ImageTagTransformer":    true,
	"LabelTransformer":       true,
	"NamespaceTransformer":   true,
	"PrefixTransformer":      true,
	"SuffixTransformer":      true,
}

func (w *walker) plugin(file string, doc strictyaml.Document) {
	apiVersion, _ := doc.Scalar("apiVersion")
	kind, _ := doc.Scalar("kind")
	if apiVersion != "builtin" || !harmless[kind] {
		w.problem(file, doc.Near("kind"), "kind", "%s %q cannot run: programs and containers are never run, and of the builtin transformers only those that read no files; use the kustomization's own fields", apiVersion, kind)
	}
	for _, key := range doc.Keys("metadata.annotations") {
		if strings.HasPrefix(key, "config.kubernetes.io/") || strings.HasPrefix(key, "config.k8s.io/") {
			w.problem(file, doc.Line("metadata.annotations["+key+"]"), "metadata.annotations["+key+"]", "is not supported: programs and containers are never run")
		}
	}
}
