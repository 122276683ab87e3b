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

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// kustomize's errors about generators do not name a file, and some print Secret data. Generators are therefore
// validated before kustomize runs, using the same rules (api/kv/kv.go and api/internal/generators/utils.go).

// generator is one entry of a configMapGenerator or a secretGenerator.
type generator struct {
	// kind is "ConfigMap" or "Secret".
	kind      string
	name      string
	namespace string
	behavior  string
	location  location
	keys      map[string]keySource
}

// keySource is the location that defines one key of a generated object.
type keySource struct {
	location  location
	inEnvFile bool
	// file is the path of the file whose whole content is the value, if there is one.
	file string
}

func (g *generator) modifiesExisting() bool {
	behavior := types.NewGenerationBehavior(g.behavior)
	return behavior == types.BehaviorMerge || behavior == types.BehaviorReplace
}

// describeKey describes a key for an error message. It does not quote keys from a Secret's env file, because an
// apparent key may be a line of a multi-line value.
func (g *generator) describeKey(key string, source keySource) string {
	if g.kind == "Secret" && source.inEnvFile {
		return "the key on this line"
	}
	return fmt.Sprintf("the key %q", key)
}

// readGenerators records and validates the generators of a kustomization. Its references must already have been
// followed.
func (w *walker) readGenerators(file string, doc strictyaml.Document, k *types.Kustomization) {
	for i, args := range k.ConfigMapGenerator {
		w.readGenerator("ConfigMap", file, doc, fmt.Sprintf("configMapGenerator[%d]", i), args.GeneratorArgs)
	}
	for i, args := range k.SecretGenerator {
		w.readGenerator("Secret", file, doc, fmt.Sprintf("secretGenerator[%d]", i), args.GeneratorArgs)
	}
}

func (w *walker) readGenerator(kind, file string, doc strictyaml.Document, field string, args types.GeneratorArgs) {
	locate := func(subfield string) location {
		return location{file, doc.NearestLine(field + subfield), field + subfield}
	}
	g := &generator{kind: kind, name: args.Name, namespace: args.Namespace, behavior: args.Behavior, location: locate(""), keys: map[string]keySource{}}
	w.generators = append(w.generators, g)
	if g.name == "" {
		w.addProblemAt(locate(".name"), "is missing: Pods refer to the %s by this name", kind)
	}
	// Read the paths from the document, because followReference has rewritten those in args.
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
			w.addKey(g, key, keySource{location: at})
		} else {
			w.addProblemAt(at, "must have the form KEY=VALUE")
		}
	}
	for i, source := range args.FileSources {
		at := locate(fmt.Sprintf(".files[%d]", i))
		key, _, found := strings.Cut(source, "=")
		switch {
		case !found: // followReference has rejected the path.
		case key == "":
			w.addProblemAt(at, `has no key before "=": use FILE or KEY=FILE`)
		default:
			written, _ := doc.Scalar(at.field)
			if _, name, hasKey := strings.Cut(written, "="); hasKey {
				written = name
			}
			w.addKey(g, key, keySource{location: at, file: path.Join(path.Dir(file), written)})
		}
	}
}

func (w *walker) readEnvFile(g *generator, file string) {
	// Like kustomize, skip only the byte order mark of UTF-8, and decode nothing (api/kv/kv.go, keyValuesFromLine).
	content := bytes.TrimPrefix(w.src.files[file], []byte("\ufeff"))
	scanner := bufio.NewScanner(bytes.NewReader(content))
	at := location{file: file, line: 1}
	for ; scanner.Scan(); at.line++ {
		if !utf8.Valid(scanner.Bytes()) {
			w.addProblemAt(at, "is not valid UTF-8, which kustomize requires of env files: save the file as UTF-8")
			return
		}
		key, _, _ := strings.Cut(strings.TrimLeftFunc(scanner.Text(), unicode.IsSpace), "=")
		if key == "" || key[0] == '#' {
			continue
		}
		if !w.addKey(g, key, keySource{location: at, inEnvFile: true}) {
			return // A file of another format would repeat this problem on most lines.
		}
	}
	if scanner.Err() != nil {
		w.addWarningAt(at, "is longer than %d KiB, so kustomize ignores this line and all later ones: move the value to a separate file and list it under files", bufio.MaxScanTokenSize>>10)
	}
}

// addKey records a key of a generator, and reports whether the key is new.
func (w *walker) addKey(g *generator, key string, source keySource) bool {
	if first, exists := g.keys[key]; exists {
		w.addProblemAt(source.location, "%s %q already has %s from %s line %d: remove or rename one of them", g.kind, g.name, g.describeKey(key, source), first.location.file, first.location.line)
		return false
	}
	g.keys[key] = source
	return true
}

// findGenerators returns the generators that may have contributed to a rendered object, most likely first. The name may
// have gained prefixes, suffixes and a hash, so the longest matching name wins. Among equal names, an overlay wins over
// its bases.
func (w *walker) findGenerators(kind, renderedName string) []*generator {
	var found []*generator
	for _, g := range slices.Backward(w.generators) {
		if g.kind == kind && strings.Contains(renderedName, g.name) {
			found = append(found, g)
		}
	}
	slices.SortStableFunc(found, func(a, b *generator) int { return len(b.name) - len(a.name) })
	return found
}

// locateInGenerator maps a problem with a rendered object to the generator that caused it. origin is the file that
// defines the object.
func (w *walker) locateInGenerator(kind, renderedName, origin string, p strictyaml.Problem) (location, strictyaml.Problem, bool) {
	generators := w.findGenerators(kind, renderedName)
	_, key, _ := strings.Cut(strings.TrimSuffix(p.Field, "]"), "[")
	for _, g := range generators {
		source, hasKey := g.keys[key]
		contributes := g.location.file == origin || g.modifiesExisting()
		if !hasKey || !contributes {
			continue
		}
		if kind == "Secret" && source.inEnvFile && len(validation.IsConfigMapKey(key)) > 0 {
			p = strictyaml.Problem{Message: "this line must have the form KEY=VALUE, with only letters, digits, '-', '_' and '.' in KEY; put multi-line values in a separate file and list it under files"}
		}
		return source.location, p, true
	}
	for _, g := range generators {
		if g.location.file == origin {
			return g.location, p, true
		}
	}
	return location{}, p, false
}
