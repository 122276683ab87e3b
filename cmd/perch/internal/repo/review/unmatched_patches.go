package review

//lint:file-ignore SA1019 Repositories may use deprecated fields, which must also be checked.

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/internal/textfile"
	"github.com/perch-gitops/perch/render"
)

// A patch sees the objects of its own kustomization as they are at that moment, which the rendered Pods do not show. This
// file therefore follows the metadata of the objects through a build. That is much faster than a second run of kustomize.

// checkPatches applies the kustomization in dir to a scope, and records which of its patches match. The order is that of
// accumulateTarget and configureBuiltinTransformers in kustomize (api/internal/target).
func (u *unmatchedChecker) checkPatches(dir string, scope *patchScope, rendered render.Manifests) {
	k := u.readKustomization(dir)
	if k == nil {
		scope.isInexact = true
		return
	}
	for _, resource := range k.listResources() {
		u.addResource(path.Join(dir, resource), scope, rendered)
	}
	for _, generator := range k.ConfigMapGenerator {
		scope.addGenerated("ConfigMap", generator.GeneratorArgs, k.GeneratorOptions)
	}
	for _, generator := range k.SecretGenerator {
		scope.addGenerated("Secret", generator.GeneratorArgs, k.GeneratorOptions)
	}
	for _, component := range k.Components {
		u.checkPatches(path.Join(dir, component), scope, rendered)
	}
	for _, entry := range k.PatchesStrategicMerge {
		patch := types.Patch{Path: string(entry)}
		if strings.ContainsAny(patch.Path, "\n{") {
			patch = types.Patch{Patch: string(entry)}
		}
		scope.applyPatch(patch, u.readPatch(dir, patch))
	}
	u.checkPatchList(k, "patches", k.Patches, scope, rendered)
	scope.applyCommonMetadata(k.Kustomization)
	u.checkPatchList(k, "patchesJson6902", k.PatchesJson6902, scope, rendered)
	scope.isInexact = scope.isInexact || len(k.Transformers) > 0 || slices.ContainsFunc(k.Replacements, mayReplaceMetadata)
}

func (u *unmatchedChecker) checkPatchList(k *kustomization, field string, patches []types.Patch, scope *patchScope, rendered render.Manifests) {
	for i, patch := range patches {
		documents := u.readPatch(path.Dir(k.file), patch)
		if patch.Target != nil { // Without a target, kustomize fails if a patch matches nothing.
			entry := fmt.Sprintf("%s[%d]", field, i)
			u.recordEntry(k, entry, scope.describeMismatch(*patch.Target, rendered))
			if problem := describeSidecarSetting(*patch.Target, documents, rendered); problem != "" {
				u.misdirected = append(u.misdirected, Finding{File: k.file, Line: k.doc.NearestLine(entry), Field: entry, Message: problem})
			}
		}
		scope.applyPatch(patch, documents)
	}
}

// addResource adds the objects of a file or a base to a scope. Unlike a component, a base sees no other objects.
func (u *unmatchedChecker) addResource(name string, scope *patchScope, rendered render.Manifests) {
	if u.readKustomization(name) == nil {
		scope.addDocuments(u.readObjects(name))
		return
	}
	base, isCached := u.scopeByBase[name]
	if !isCached || base.isInexact { // The result for an inexact scope depends on the overlay.
		base = patchScope{}
		u.checkPatches(name, &base, rendered)
		u.scopeByBase[name] = base
	}
	scope.objects = append(scope.objects, base.objects...)
	scope.isInexact = scope.isInexact || base.isInexact
}

func (u *unmatchedChecker) readPatch(dir string, patch types.Patch) []objectDocument {
	if patch.Path != "" {
		return u.readObjects(path.Join(dir, patch.Path))
	}
	id := "\x00" + patch.Patch // No file has such a name.
	if _, isCached := u.objectsByFile[id]; !isCached {
		u.objectsByFile[id] = parseObjects([]byte(patch.Patch))
	}
	return u.objectsByFile[id]
}

func (u *unmatchedChecker) readObjects(file string) []objectDocument {
	if _, isCached := u.objectsByFile[file]; !isCached {
		u.objectsByFile[file] = []objectDocument{{isUnreadable: true}}
		if content, err := fs.ReadFile(u.tree, file); err == nil {
			u.objectsByFile[file] = parseObjects(content)
		}
	}
	return u.objectsByFile[file]
}

// objectDocument holds the parts of a resource or a patch that bear on targets.
type objectDocument struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Name      string `json:"name"`
		Namespace string `json:"namespace"`
		// In a patch, a nil value removes its key.
		Labels      map[string]*string `json:"labels"`
		Annotations map[string]*string `json:"annotations"`
	} `json:"metadata"`
	Items     []objectDocument `json:"items"`
	Directive string           `json:"$patch"`

	// operations is set for a JSON patch.
	operations   []patchOperation
	isUnreadable bool
}

type patchOperation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value"`
}

// parseObjects returns the documents of a file, with the items of a list in place of the list.
func parseObjects(content []byte) (documents []objectDocument) {
	reader := utilyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(textfile.Decode(content))))
	for {
		text, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return documents
		}
		if err != nil {
			return append(documents, objectDocument{isUnreadable: true})
		}
		var document objectDocument
		if strictyaml.UnmarshalLenient(text, &document) != nil {
			document = objectDocument{}
			document.isUnreadable = strictyaml.UnmarshalLenient(text, &document.operations) != nil
		}
		if strings.HasSuffix(document.Kind, "List") {
			documents = append(documents, document.Items...)
		} else {
			documents = append(documents, document)
		}
	}
}

// mayReplaceMetadata reports whether a replacement may write a field by which a target selects. The default field is the name.
func mayReplaceMetadata(replacement types.ReplacementField) bool {
	return replacement.Path != "" || slices.ContainsFunc(replacement.Targets, func(target *types.TargetSelector) bool {
		isOutsideSpec := func(field string) bool { return !strings.HasPrefix(field, "spec.") }
		return target == nil || len(target.FieldPaths) == 0 || slices.ContainsFunc(target.FieldPaths, isOutsideSpec)
	})
}
