package render

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render/configmap"
)

// walker traverses the kustomizations of one overlay before kustomize runs, and copies the files that they refer to
// into an in-memory file system.
//
// Two independent safeguards keep rendering hermetic. First, the walker rejects paths that are remote, absolute or
// outside the tree. Second, kustomize receives only rewritten kustomizations in which every path is local; see
// toLocalPath and saveKustomization.
type walker struct {
	src *treeReader
	// memory holds the files for kustomize by their encoded paths.
	memory        map[string][]byte
	overlay       string
	guards        networkGuards
	visits        int
	includedBytes int
	// savedKustomizations holds the kustomization files that have been copied into memory.
	savedKustomizations map[string]bool
	// copiedFiles holds the other files that have been copied into memory.
	copiedFiles map[fileVisit]bool
	problems    Problems
	// resources and patches list the possible sources of a rendered field, in traversal order.
	resources []string
	patches   []patchSource
	// components lists the directories that are included as components.
	components []string
	// encryptedFiles maps the content of each sops-encrypted file to its path.
	encryptedFiles map[string]string

	// generators is in the order in which kustomize runs them.
	generators []*generator
	// placeholders maps each placeholder to the encrypted Secret value that it replaces.
	placeholders map[string]configmap.EncryptedFile
	// deferredProblems holds problems with encrypted manifests, which are reported only if the overlay renders one.
	deferredProblems Problems
	warnings         Problems

	// vars holds the variables of the node that is being rendered. It is nil if substitution is disabled.
	vars nodeselect.Vars
	// substitutedBytes is the total size of the values that have been substituted for that node.
	substitutedBytes int
	// sharedPods holds the manifests that do not depend on variables. It is nil outside a Batch.
	sharedPods map[sharedPodKey]Manifest
}

// fileVisit identifies a file in one role. The same file can be both a Pod and ConfigMap data.
type fileVisit struct {
	file string
	role fileRole
}

// networkGuards controls the two safeguards against network access. Tests disable one to verify the other.
type networkGuards struct{ skipPathCheck, skipPathRewrite bool }

func newWalker(src *treeReader, overlay string, g networkGuards) *walker {
	return &walker{
		src:                 src,
		memory:              map[string][]byte{},
		overlay:             overlay,
		guards:              g,
		savedKustomizations: map[string]bool{},
		copiedFiles:         map[fileVisit]bool{},
		encryptedFiles:      map[string]string{},
		placeholders:        map[string]configmap.EncryptedFile{},
	}
}

func (w *walker) addProblem(file string, line int, field, format string, args ...any) {
	w.problems = append(w.problems, Problem{Overlay: w.overlay, File: file, Line: line, Field: field, Message: fmt.Sprintf(format, args...)})
}

// location is a position in a file of the repository.
type location struct {
	file  string
	line  int
	field string
}

// handleReadError records err as a problem if it was caused by the repository, and returns it otherwise.
func (w *walker) handleReadError(at location, name string, err error, suffix string) error {
	if errors.Is(err, fs.ErrNotExist) {
		err = inputError(fmt.Sprintf("%q not found in the repository", name))
	}
	if !errors.As(err, new(inputError)) {
		return fmt.Errorf("read %q: %w", name, err)
	}
	w.addProblem(at.file, at.line, at.field, "%s", err.Error()+suffix)
	return nil
}

// walkDirectory walks the kustomization in dir. It records problems in the repository, and returns an error only if the
// tree cannot be read.
func (w *walker) walkDirectory(dir string, at location, chain []string, wantKind string) error {
	for _, includer := range chain {
		isCycle := includer == dir || isInside(includer, dir)
		if isCycle {
			w.addProblem(at.file, at.line, at.field, "%q includes itself: %s", dir, strings.Join(append(chain, dir), " → "))
			return nil
		}
	}
	if w.visits++; len(chain) >= w.src.limits.maxDepth || w.visits > w.src.limits.maxKustomizations {
		w.addProblem(at.file, at.line, at.field, "kustomizations exceed the limit of %d nesting levels or %d in total", w.src.limits.maxDepth, w.src.limits.maxKustomizations)
		return nil
	}
	file, err := w.findKustomization(dir, at)
	if err != nil || file == "" {
		return err
	}
	content, err := w.src.readFile(file)
	if err != nil {
		return w.handleReadError(at, file, err, "")
	}
	var k types.Kustomization
	doc, ok := w.decodeKustomization(file, content, &k, wantKind)
	if !ok {
		return nil
	}
	for _, ref := range listReferences(&k) {
		at := location{file, doc.NearestLine(ref.field), ref.field}
		if err := w.followReference(dir, at, ref, append(chain, dir)); err != nil {
			return err
		}
	}
	if !w.savedKustomizations[file] {
		w.readGenerators(file, doc, &k)
	}
	w.checkInlinePatches(file, doc, &k)
	return w.saveKustomization(file, &k, len(chain) == 0)
}

// findKustomization returns the kustomization file in dir. If there is not exactly one, it records a problem and
// returns an empty string.
func (w *walker) findKustomization(dir string, at location) (string, error) {
	mode, err := w.src.fileType(dir)
	if err != nil {
		return "", w.handleReadError(at, dir, err, "")
	}
	if !mode.IsDir() {
		w.addProblem(at.file, at.line, at.field, "%q is a file, not a directory", dir)
		return "", nil
	}
	var found []string
	for _, file := range listKustomizationFiles(dir) {
		if _, err := w.src.fileType(file); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return "", w.handleReadError(at, file, err, "")
		}
		found = append(found, file)
	}
	switch len(found) {
	case 0:
		w.addProblem(at.file, at.line, at.field, "no kustomization.yaml found in %q", dir)
		return "", nil
	case 1:
		return found[0], nil
	}
	w.addProblem(at.file, at.line, at.field, "found multiple kustomization files in %q: %s", dir, strings.Join(found, ", "))
	return "", nil
}

// decodeKustomization decodes a kustomization strictly and rejects unsupported fields.
func (w *walker) decodeKustomization(file string, content []byte, k *types.Kustomization, wantKind string) (strictyaml.Document, bool) {
	before := len(w.problems)
	// A kustomization is expanded again for kustomize, so it gets the lower limit, which is twice that of the output.
	if err := strictyaml.CheckAliases(content); err != nil {
		w.addProblem(file, 0, "", "%v; shorten the values that they repeat", err)
		return strictyaml.Document{}, false
	}
	// kustomize matches field names case-insensitively (api/types/kustomization.go, Unmarshal).
	doc, err := strictyaml.DecodeAnyCase(content, k)
	if err != nil {
		w.addYAMLProblems(file, err)
		return doc, false
	}
	// Unlike Keys, Line also finds the fields that come from a merge key ("<<").
	for _, key := range slices.Sorted(maps.Keys(unsupportedFields)) {
		if line := doc.Line(key); line > 0 {
			w.addProblem(file, line, key, "%s", unsupportedFields[key])
		}
	}
	for _, key := range doc.Keys("") {
		if _, isUnsupported := unsupportedFields[key]; !isUnsupported && !supportedFields[key] {
			w.addProblem(file, doc.Line(key), key, "is not supported")
		}
	}
	usesDefaultKind := k.Kind == "" && wantKind != types.ComponentKind
	if k.Kind != wantKind && !usesDefaultKind {
		w.addProblem(file, doc.NearestLine("kind"), "kind", "must be %s when included this way, got %q", wantKind, k.Kind)
	}
	for _, msg := range k.EnforceFields() {
		w.addProblem(file, doc.NearestLine("apiVersion"), "apiVersion", "%s", msg)
	}
	if field, line, found := doc.Find(func(text string) bool { return strings.ContainsFunc(text, isControl) }); found {
		w.addProblem(file, line, field, "contains a control character, which kustomize would alter: move the value to a file and refer to that file")
	}
	return doc, len(w.problems) == before
}

// isControl reports whether r is a control character that kustomize rejects or treats as a line break when it
// reserializes parts of a kustomization.
func isControl(r rune) bool { return r >= 0x7f && r < 0xa0 }

// addYAMLProblems records the problems that strictyaml found in a file.
func (w *walker) addYAMLProblems(file string, err error) {
	for _, p := range toProblems(err) {
		w.addProblem(file, p.Line, p.Field, "%s", p.Message)
	}
}

// saveKustomization writes a kustomization into memory, with the paths that followReference has rewritten and only the
// fields of types.Kustomization. It enables origin annotations in the top-level kustomization.
func (w *walker) saveKustomization(file string, k *types.Kustomization, isTopLevel bool) error {
	if w.savedKustomizations[file] {
		return nil
	}
	w.savedKustomizations[file] = true
	// kustomize would do this itself, but with a warning on stderr.
	k.FixKustomization()
	if isTopLevel {
		k.BuildMetadata = []string{types.OriginAnnotations}
	}
	if k.CheckEmpty() != nil {
		w.addProblem(file, 0, "", "is empty, which kustomize rejects: add `resources: []`, or remove the directory from the kustomization that includes it")
	}
	// Encoding omits empty lists, which would make a kustomization with only "patches: []" empty.
	k.MetaData = cmp.Or(k.MetaData, &types.ObjectMeta{})
	content, err := toYAML(k)
	if err != nil {
		return fmt.Errorf("write %q for kustomize: %w", file, err)
	}
	w.memory[toMemoryPath(file)] = content
	return nil
}
