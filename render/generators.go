package render

import (
	"bufio"
	"bytes"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/strictyaml"
)

// kustomize's errors about generators name no file, and some print the values of a Secret. So generators are checked before kustomize runs, by
// its rules (api/kv/kv.go and api/internal/generators/utils.go).

// generator is one entry of a configMapGenerator or a secretGenerator.
type generator struct {
	kind      string // ConfigMap or Secret
	name      string
	namespace string
	behavior  string
	at        from
	keys      map[string]keySource
}

// keySource is the place that gives a generated object one of its keys.
type keySource struct {
	at        from
	inEnvFile bool
}

func (g *generator) modifiesExisting() bool {
	behavior := types.NewGenerationBehavior(g.behavior)
	return behavior == types.BehaviorMerge || behavior == types.BehaviorReplace
}

// describeKey names a key for a message. In a Secret's env file, what looks like a key may be a line of a value that spans several lines.
func (g *generator) describeKey(key string, source keySource) string {
	if g.kind == "Secret" && source.inEnvFile {
		return "the key in this line"
	}
	return fmt.Sprintf("the key %q", key)
}

// readGenerators records the generators of a kustomization whose references have been followed, and their problems.
func (w *walker) readGenerators(file string, doc strictyaml.Document, k *types.Kustomization) {
	for i, args := range k.ConfigMapGenerator {
		w.readGenerator("ConfigMap", file, doc, fmt.Sprintf("configMapGenerator[%d]", i), args.GeneratorArgs)
	}
	for i, args := range k.SecretGenerator {
		w.readGenerator("Secret", file, doc, fmt.Sprintf("secretGenerator[%d]", i), args.GeneratorArgs)
	}
}

func (w *walker) readGenerator(kind, file string, doc strictyaml.Document, field string, args types.GeneratorArgs) {
	locate := func(subfield string) from { return from{file, doc.Near(field + subfield), field + subfield} }
	g := &generator{kind: kind, name: args.Name, namespace: args.Namespace, behavior: args.Behavior, at: locate(""), keys: map[string]keySource{}}
	w.generators = append(w.generators, g)
	if g.name == "" {
		w.problemAt(locate(".name"), "is missing: Pods refer to the %s by this name", kind)
	}
	// The paths come from the document, since follow has rewritten those in args.
	envFields := make([]string, len(args.EnvSources))
	for i := range envFields {
		envFields[i] = fmt.Sprintf(".envs[%d]", i)
	}
	for _, subfield := range append(envFields, ".env") {
		if name, found := doc.Scalar(field + subfield); found {
			w.readEnvFile(g, path.Join(path.Dir(file), name))
		}
	}
	for i, literal := range args.LiteralSources {
		at := locate(fmt.Sprintf(".literals[%d]", i))
		if key, _, found := strings.Cut(literal, "="); found && key != "" {
			w.addKey(g, key, keySource{at: at})
		} else {
			w.problemAt(at, "must have the form KEY=VALUE")
		}
	}
	for i, source := range args.FileSources {
		at := locate(fmt.Sprintf(".files[%d]", i))
		key, _, found := strings.Cut(source, "=")
		switch {
		case !found: // follow has refused the path.
		case key == "":
			w.problemAt(at, `has no key before "=": write FILE or KEY=FILE`)
		default:
			w.addKey(g, key, keySource{at: at})
		}
	}
}

func (w *walker) readEnvFile(g *generator, file string) {
	content := w.src.files[file]
	if sops.IsUTF16(content) {
		w.problem(file, 1, "", "is encoded in UTF-16, and kustomize reads env files as UTF-8: save it as UTF-8")
		return
	}
	scanner := bufio.NewScanner(bytes.NewReader(bytes.TrimPrefix(content, []byte("\ufeff"))))
	at := from{file: file, line: 1}
	for ; scanner.Scan(); at.line++ {
		if !utf8.Valid(scanner.Bytes()) {
			w.problemAt(at, "is not valid UTF-8, which kustomize requires of env files: save the file as UTF-8")
			return
		}
		key, _, _ := strings.Cut(strings.TrimLeftFunc(scanner.Text(), unicode.IsSpace), "=")
		if key == "" || key[0] == '#' {
			continue
		}
		if !w.addKey(g, key, keySource{at: at, inEnvFile: true}) {
			return // A file of another format would repeat this problem on most lines.
		}
	}
	if scanner.Err() != nil {
		w.warnAt(at, "is longer than %d KiB, so kustomize ignores this line and all later ones: put the value in a file of its own, and name that under files", bufio.MaxScanTokenSize>>10)
	}
}

// addKey records a key of a generator, and reports whether the key is new.
func (w *walker) addKey(g *generator, key string, source keySource) bool {
	if first, exists := g.keys[key]; exists {
		w.problemAt(source.at, "%s %q already has %s from %s line %d: remove or rename one of them", g.kind, g.name, g.describeKey(key, source), first.at.file, first.at.line)
		return false
	}
	g.keys[key] = source
	return true
}

// generatorsOf returns the generators that can have contributed to a rendered object, the likeliest first. Prefixes, suffixes and a hash may
// have been added to the name, so the longest name wins; among equal names, an overlay wins over its bases.
func (w *walker) generatorsOf(kind, renderedName string) []*generator {
	var found []*generator
	for _, g := range slices.Backward(w.generators) {
		if g.kind == kind && strings.Contains(renderedName, g.name) {
			found = append(found, g)
		}
	}
	slices.SortStableFunc(found, func(a, b *generator) int { return len(b.name) - len(a.name) })
	return found
}

// locateInGenerator returns a problem of a rendered object at the generator that causes it. origin is the file that defines the object.
func (w *walker) locateInGenerator(kind, renderedName, origin string, p strictyaml.Problem) (from, strictyaml.Problem, bool) {
	generators := w.generatorsOf(kind, renderedName)
	_, key, _ := strings.Cut(strings.TrimSuffix(p.Field, "]"), "[")
	for _, g := range generators {
		source, hasKey := g.keys[key]
		if !hasKey || g.at.file != origin && !g.modifiesExisting() {
			continue
		}
		if kind == "Secret" && source.inEnvFile && len(validation.IsConfigMapKey(key)) > 0 {
			p = strictyaml.Problem{Message: "this line must have the form KEY=VALUE, with only letters, digits, '-', '_' and '.' in KEY; name a file with a value of several lines under files"}
		}
		return source.at, p, true
	}
	for _, g := range generators {
		if g.at.file == origin {
			return g.at, p, true
		}
	}
	return from{}, p, false
}
