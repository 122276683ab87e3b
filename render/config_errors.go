package render

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// This file rewrites the errors of kustomize about ConfigMaps and Secrets. kustomize names no file in them,
// and prints Go values or whole objects, including the values of Secrets.

var (
	// These three errors come from api/resmap/reswrangler.go, appendReplaceOrMerge.
	generatorIDError    = regexp.MustCompile(`Kind:"(ConfigMap|Secret)"[^}]*\}, Name:"([^"]*)", Namespace:"([^"]*)"\} (does not exist|exists)`)
	ambiguousMergeError = regexp.MustCompile(`that could accept merge of (ConfigMap|Secret)\.v1\.\[noGrp\]/(\S+)\.[^.\s]+`)
	duplicateIDError    = regexp.MustCompile(`already registered id: (ConfigMap|Secret)\.v1\.\[noGrp\]/(\S+)\.[^.\s]+`)
	// This error comes from api/internal/builtins/NamespaceTransformer.go.
	namespaceConflictError = regexp.MustCompile(`produces ID conflict: .*?"kind":"(ConfigMap|Secret)"(?:.*?"name":"([^"]*)")?`)
	// This error comes from api/filters/nameref/nameref.go, selectReferral.
	ambiguousReferenceError = regexp.MustCompile(`found multiple possible referrals: (ConfigMap|Secret)\.`)

	// kustomize quotes the error of a component, once for each level.
	escapedQuote      = regexp.MustCompile(`\\+"`)
	includedDirectory = regexp.MustCompile(`recursed accumulation of path '([^']*)'`)
)

// definition is a generator or a manifest that creates a ConfigMap or Secret.
type definition struct {
	name      string
	namespace string
	at        from
}

func (d definition) String() string {
	name := d.name
	if d.namespace != "" {
		name = d.namespace + "/" + name
	}
	return fmt.Sprintf("%s (%s line %d)", name, d.at.file, d.at.line)
}

// explainConfigError returns the place and the cause of an error of kustomize. The message is empty if the error is about something else.
func (w *walker) explainConfigError(err error) (at from, message string) {
	text := escapedQuote.ReplaceAllString(err.Error(), `"`)
	if match := generatorIDError.FindStringSubmatch(text); match != nil {
		if match[4] == "exists" {
			return w.explainExistingTarget(text, match[1], match[2])
		}
		return w.explainMissingTarget(text, match[1], match[2])
	}
	if match := ambiguousMergeError.FindStringSubmatch(text); match != nil {
		kind, name := match[1], match[2]
		return w.failedGenerator(text, kind, name, true).at,
			fmt.Sprintf("more than one %s has or had the name %q: rename one of %s", kind, name, joinDefinitions(w.definitionsOf(kind, name)))
	}
	if match := duplicateIDError.FindStringSubmatch(text); match != nil {
		return w.explainDuplicate(match[1], match[2], "")
	}
	if match := namespaceConflictError.FindStringSubmatch(text); match != nil {
		return w.explainDuplicate(match[1], match[2], " in the namespace that the kustomization sets")
	}
	if match := ambiguousReferenceError.FindStringSubmatch(text); match != nil {
		return from{}, fmt.Sprintf("a Pod refers to a name that more than one %s has or had: give different names to %s", match[1], joinDefinitions(w.definitions(match[1])))
	}
	switch {
	case strings.Contains(text, "wrong node kind"):
		return w.explainNonMapping(text)
	case strings.Contains(text, "map merge requires"):
		return w.explainMergeKey()
	case strings.Contains(text, "number of previous names"):
		return w.explainCommaInName()
	}
	return from{}, ""
}

// explainNonMapping finds the field of a ConfigMap or Secret in which kustomize has expected a mapping.
func (w *walker) explainNonMapping(errText string) (at from, message string) {
	for _, file := range w.resources {
		for _, doc := range w.src.documents(w.src.files[file]) {
			kind, _ := doc.Scalar("kind")
			if !slices.Contains(configKinds, kind) || !strings.Contains(errText, kind+".v1.") {
				continue
			}
			for _, field := range []string{"metadata.labels", "metadata.annotations", "stringData"} {
				if text, _ := doc.Scalar(field); text != "" || doc.Len(field) > 0 {
					return from{file, doc.Line(field), field}, "must be a mapping"
				}
			}
		}
	}
	return from{}, ""
}

// explainMergeKey finds a key that kustomize takes for the merge key of YAML.
func (w *walker) explainMergeKey() (at from, message string) {
	for _, g := range w.generators {
		if source, found := g.keys["<<"]; found {
			return source.at, "a key must consist of letters, digits, '-', '_' and '.'"
		}
	}
	return from{}, ""
}

func (w *walker) explainMissingTarget(errText, kind, name string) (from, string) {
	g := w.failedGenerator(errText, kind, name, true)
	message := fmt.Sprintf("behavior: %s needs an existing %s %q, but the resources of this kustomization have none in the generator's namespace: remove behavior, or correct name and namespace", g.behavior, kind, name)
	if others := w.definitions(kind); len(others) > 0 {
		message += "; the overlay defines " + joinDefinitions(others)
	}
	return g.at, message
}

func (w *walker) explainExistingTarget(errText, kind, name string) (from, string) {
	g := w.failedGenerator(errText, kind, name, false)
	others := slices.DeleteFunc(w.definitionsOf(kind, name), func(d definition) bool { return d.at == g.at })
	message := fmt.Sprintf("%s %q is already defined: %s; rename this one, or set behavior to merge or replace", kind, name, joinDefinitions(others))
	if g.behavior != "" {
		message += fmt.Sprintf(" instead of %q", g.behavior)
	}
	return g.at, message
}

func (w *walker) explainDuplicate(kind, name, where string) (at from, message string) {
	definitions := w.definitionsOf(kind, name)
	if len(definitions) > 0 {
		at = definitions[len(definitions)-1].at
	}
	return at, fmt.Sprintf("%s %q is defined or included more than once%s: %s; keep one, or rename the others", kind, name, where, joinDefinitions(definitions))
}

// failedGenerator returns the generator that an error is about. It prefers the kustomization that kustomize was building.
func (w *walker) failedGenerator(errText, kind, name string, modifiesExisting bool) *generator {
	dir := w.overlay
	for _, match := range includedDirectory.FindAllStringSubmatch(errText, -1) {
		dir = match[1]
	}
	var fallback *generator
	for _, g := range slices.Backward(w.generators) {
		if g.kind != kind || g.name != name || g.modifiesExisting() != modifiesExisting {
			continue
		}
		if path.Dir(g.at.file) == dir {
			return g
		}
		fallback = g
	}
	return cmp.Or(fallback, &generator{})
}

// definitions returns the manifests and generators of the overlay that create an object of a kind.
func (w *walker) definitions(kind string) (all []definition) {
	for _, file := range w.resources {
		for _, doc := range w.src.documents(w.src.files[file]) {
			if docKind, _ := doc.Scalar("kind"); docKind != kind {
				continue
			}
			name, _ := doc.Scalar("metadata.name")
			namespace, _ := doc.Scalar("metadata.namespace")
			all = append(all, definition{name, namespace, from{file, doc.Near("metadata.name"), "metadata.name"}})
		}
	}
	for _, g := range w.generators {
		if g.kind == kind && !g.modifiesExisting() {
			all = append(all, definition{g.name, g.namespace, g.at})
		}
	}
	return all
}

// definitionsOf returns the definitions with a name or, if there are none, those to whose names a prefix or suffix can have been added.
func (w *walker) definitionsOf(kind, name string) []definition {
	similar := slices.DeleteFunc(w.definitions(kind), func(d definition) bool { return !strings.Contains(name, d.name) })
	exact := slices.DeleteFunc(slices.Clone(similar), func(d definition) bool { return d.name != name })
	if len(exact) > 0 {
		return exact
	}
	return similar
}

func joinDefinitions(definitions []definition) string {
	const maxListed = 10
	var names []string
	for _, d := range definitions[:min(len(definitions), maxListed)] {
		names = append(names, d.String())
	}
	if more := len(definitions) - maxListed; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// explainCommaInName finds the cause of a panic: kustomize joins the earlier names of an object with commas (api/internal/utils/makeResIds.go).
func (w *walker) explainCommaInName() (at from, message string) {
	for _, kind := range configKinds {
		for _, d := range w.definitions(kind) {
			if strings.Contains(d.name+d.namespace, ",") {
				return d.at, fmt.Sprintf("the name and namespace of %s %q must consist of lower case letters, digits, '-' and '.'", kind, d.name)
			}
		}
	}
	return from{}, ""
}
