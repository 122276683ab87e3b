package render

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/lists"
)

// This file rewrites kustomize's errors about ConfigMaps and Secrets. Those errors do not name a file, and they print
// Go values or whole objects, including Secret data.

var (
	// These three errors come from api/resmap/reswrangler.go, appendReplaceOrMerge.
	generatorIDPattern    = regexp.MustCompile(`Kind:"(ConfigMap|Secret)"[^}]*\}, Name:"([^"]*)", Namespace:"([^"]*)"\} (does not exist|exists)`)
	ambiguousMergePattern = regexp.MustCompile(`that could accept merge of (ConfigMap|Secret)\.v1\.\[noGrp\]/(\S+)\.[^.\s]+`)
	duplicateIDPattern    = regexp.MustCompile(`already registered id: (ConfigMap|Secret)\.v1\.\[noGrp\]/(\S+)\.[^.\s]+`)
	// This error comes from api/internal/builtins/NamespaceTransformer.go.
	namespaceConflictPattern = regexp.MustCompile(`produces ID conflict: .*?"kind":"(ConfigMap|Secret)"(?:.*?"name":"([^"]*)")?`)
	// This error comes from api/filters/nameref/nameref.go, selectReferral.
	ambiguousReferencePattern = regexp.MustCompile(`found multiple possible referrals: (ConfigMap|Secret)\.`)

	// kustomize quotes the error of a component, once for each level.
	escapedQuotePattern      = regexp.MustCompile(`\\+"`)
	includedDirectoryPattern = regexp.MustCompile(`recursed accumulation of path '([^']*)'`)
)

// definition is a generator or a manifest that creates a ConfigMap or Secret.
type definition struct {
	name      string
	namespace string
	location  location
}

func (d definition) String() string {
	name := d.name
	if d.namespace != "" {
		name = d.namespace + "/" + name
	}
	return fmt.Sprintf("%s (%s line %d)", name, d.location.file, d.location.line)
}

// explainConfigError returns the location and cause of a kustomize error about a ConfigMap or Secret. The message is
// empty for any other error.
func (w *walker) explainConfigError(err error) (at location, message string) {
	text := escapedQuotePattern.ReplaceAllString(err.Error(), `"`)
	if match := generatorIDPattern.FindStringSubmatch(text); match != nil {
		if match[4] == "exists" {
			return w.explainExistingTarget(text, match[1], match[2])
		}
		return w.explainMissingTarget(text, match[1], match[2])
	}
	if match := ambiguousMergePattern.FindStringSubmatch(text); match != nil {
		kind, name := match[1], match[2]
		return w.findFailedGenerator(text, kind, name, true).location,
			fmt.Sprintf("more than one %s has or had the name %q: rename one of %s", kind, name, joinDefinitions(w.findDefinitions(kind, name)))
	}
	if match := duplicateIDPattern.FindStringSubmatch(text); match != nil {
		return w.explainDuplicate(match[1], match[2], "")
	}
	if match := namespaceConflictPattern.FindStringSubmatch(text); match != nil {
		return w.explainDuplicate(match[1], match[2], " in the namespace that the kustomization sets")
	}
	if match := ambiguousReferencePattern.FindStringSubmatch(text); match != nil {
		return location{}, fmt.Sprintf("a Pod refers to a name that more than one %s has or had: use distinct names for %s", match[1], joinDefinitions(w.listDefinitions(match[1])))
	}
	switch {
	case strings.Contains(text, "wrong node kind"):
		return w.explainNonMapping(text)
	case strings.Contains(text, "map merge requires"):
		return w.explainMergeKey()
	case strings.Contains(text, "number of previous names"):
		return w.explainCommaInName()
	}
	return location{}, ""
}

// explainNonMapping finds the ConfigMap or Secret field in which kustomize expected a mapping.
func (w *walker) explainNonMapping(errText string) (at location, message string) {
	for _, file := range w.resources {
		for _, doc := range w.src.parseDocuments(w.src.files[file]) {
			kind, _ := doc.Scalar("kind")
			if !slices.Contains(configKinds, kind) || !strings.Contains(errText, kind+".v1.") {
				continue
			}
			for _, field := range []string{"metadata.labels", "metadata.annotations", "stringData"} {
				if text, _ := doc.Scalar(field); text != "" || doc.Len(field) > 0 {
					return location{file, doc.Line(field), field}, "must be a mapping"
				}
			}
		}
	}
	return location{}, ""
}

// explainMergeKey finds a generator key that kustomize mistakes for the YAML merge key.
func (w *walker) explainMergeKey() (at location, message string) {
	for _, g := range w.generators {
		if source, found := g.keys["<<"]; found {
			return source.location, "a key must consist of letters, digits, '-', '_' and '.'"
		}
	}
	return location{}, ""
}

func (w *walker) explainMissingTarget(errText, kind, name string) (location, string) {
	g := w.findFailedGenerator(errText, kind, name, true)
	message := fmt.Sprintf("behavior: %s requires an existing %s %q, but this kustomization's resources have none in the generator's namespace: remove behavior, or fix the name and namespace", g.behavior, kind, name)
	if others := w.listDefinitions(kind); len(others) > 0 {
		message += "; the overlay defines " + joinDefinitions(others)
	}
	return g.location, message
}

func (w *walker) explainExistingTarget(errText, kind, name string) (location, string) {
	g := w.findFailedGenerator(errText, kind, name, false)
	others := slices.DeleteFunc(w.findDefinitions(kind, name), func(d definition) bool { return d.location == g.location })
	message := fmt.Sprintf("%s %q is already defined: %s; rename this one, or set behavior to merge or replace", kind, name, joinDefinitions(others))
	if g.behavior != "" {
		message += fmt.Sprintf(" instead of %q", g.behavior)
	}
	return g.location, message
}

func (w *walker) explainDuplicate(kind, name, where string) (at location, message string) {
	definitions := w.findDefinitions(kind, name)
	if len(definitions) > 0 {
		at = definitions[len(definitions)-1].location
	}
	return at, fmt.Sprintf("%s %q is defined or included more than once%s: %s; keep one, or rename the others", kind, name, where, joinDefinitions(definitions))
}

// findFailedGenerator returns the generator that caused an error. It prefers one in the kustomization that kustomize
// was building.
func (w *walker) findFailedGenerator(errText, kind, name string, modifiesExisting bool) *generator {
	dir := w.findFailedDirectory(errText)
	var fallback *generator
	for _, g := range slices.Backward(w.generators) {
		if g.kind != kind || g.name != name || g.modifiesExisting() != modifiesExisting {
			continue
		}
		if path.Dir(g.location.file) == dir {
			return g
		}
		fallback = g
	}
	return cmp.Or(fallback, &generator{})
}

// listDefinitions returns the overlay's manifests and generators that create an object of the given kind.
func (w *walker) listDefinitions(kind string) (all []definition) {
	for _, file := range w.resources {
		for _, doc := range w.src.parseDocuments(w.src.files[file]) {
			if docKind, _ := doc.Scalar("kind"); docKind != kind {
				continue
			}
			name, _ := doc.Scalar("metadata.name")
			namespace, _ := doc.Scalar("metadata.namespace")
			all = append(all, definition{name, namespace, location{file, doc.NearestLine("metadata.name"), "metadata.name"}})
		}
	}
	for _, g := range w.generators {
		if g.kind == kind && !g.modifiesExisting() {
			all = append(all, definition{g.name, g.namespace, g.location})
		}
	}
	return all
}

// findDefinitions returns the definitions with the given name. If there are none, it returns those that could have that
// name after a prefix or suffix is added.
func (w *walker) findDefinitions(kind, name string) []definition {
	similar := slices.DeleteFunc(w.listDefinitions(kind), func(d definition) bool { return !strings.Contains(name, d.name) })
	exact := slices.DeleteFunc(slices.Clone(similar), func(d definition) bool { return d.name != name })
	if len(exact) > 0 {
		return exact
	}
	return similar
}

func joinDefinitions(definitions []definition) string {
	const maxListed = 10
	names := lists.Map(definitions, definition.String)
	return strings.Join(lists.Abbreviate(names, maxListed, "%d more"), ", ")
}

// explainCommaInName finds a name that makes kustomize panic because it contains a comma. kustomize joins an object's
// previous names with commas (api/internal/utils/makeResIds.go).
func (w *walker) explainCommaInName() (at location, message string) {
	for _, kind := range configKinds {
		for _, d := range w.listDefinitions(kind) {
			if strings.Contains(d.name+d.namespace, ",") {
				return d.location, fmt.Sprintf("the name and namespace of %s %q must consist of lowercase letters, digits, '-' and '.'", kind, d.name)
			}
		}
	}
	return location{}, ""
}
