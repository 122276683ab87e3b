package render

//lint:file-ignore SA1019 Repositories may use deprecated fields, whose paths must also be checked.

import (
	"fmt"
	"path"
	"strings"

	"sigs.k8s.io/kustomize/api/types"
)

// unsupportedFields maps the kustomization fields that are rejected to the error message for each.
var unsupportedFields = map[string]string{
	"openapi":                     "is not supported: it would change how lists are merged in all later builds",
	"helmCharts":                  "is not supported: perch does not run Helm; commit the rendered Pods instead",
	"helmGlobals":                 "is not supported: perch does not run Helm; commit the rendered Pods instead",
	"helmChartInflationGenerator": "is not supported: perch does not run Helm; commit the rendered Pods instead",
	"generators":                  "is not supported: perch does not run plugins; use configMapGenerator or secretGenerator",
	"validators":                  "is not supported: perch does not run plugins, and validates every Pod itself",
	"buildMetadata":               "is not supported: it would add the kustomize version to every Pod, so upgrading perch would restart them",
}

// supportedFields lists the kustomization fields whose paths are followed or that contain no paths. A field added by a
// later kustomize version is in neither list, and is rejected until it has been reviewed for file references.
var supportedFields = map[string]bool{
	"apiVersion": true, "kind": true, "metadata": true,
	"namePrefix": true, "nameSuffix": true, "namespace": true,
	"commonLabels": true, "labels": true, "commonAnnotations": true,
	"patchesStrategicMerge": true, "patchesJson6902": true, "patches": true,
	"images": true, "imageTags": true, "replacements": true, "replicas": true, "vars": true, "sortOptions": true,
	"resources": true, "components": true, "crds": true, "bases": true,
	"configMapGenerator": true, "secretGenerator": true, "generatorOptions": true,
	"configurations": true, "transformers": true,
}

// fileRole describes what a path in a kustomization may refer to.
type fileRole int

const (
	// roleResource is a file of objects or a kustomization directory.
	roleResource fileRole = iota
	// roleComponent is a directory with a kustomization of kind Component.
	roleComponent
	// roleData is a file with arbitrary content.
	roleData
	// roleYAML is a YAML file that is not a Kubernetes object.
	roleYAML
	// rolePatch is a patch file.
	rolePatch
	// rolePatchOrInline is a patch file or an inline patch.
	rolePatchOrInline
	// roleInlinePatch is an inline patch.
	roleInlinePatch
	// roleTransformer is the configuration of a builtin transformer, either inline or in a file.
	roleTransformer
)

// reference is a kustomization entry that refers to a file or directory.
type reference struct {
	field     string
	value     string
	role      fileRole
	pathField *string
	// keyPrefix is the "KEY=" that precedes the path of a generator file.
	keyPrefix string

	// hasTarget is true for a patch that has a target selector.
	hasTarget bool
}

func (r reference) setPath(file string) { *r.pathField = r.keyPrefix + file }

// referenceList collects the references of a kustomization.
type referenceList []reference

func (refs *referenceList) add(role fileRole, field string, at *string) {
	*refs = append(*refs, reference{field: field, value: *at, role: role, pathField: at})
}

func (refs *referenceList) addAll(role fileRole, field string, paths []string) {
	for i := range paths {
		refs.add(role, fmt.Sprintf("%s[%d]", field, i), &paths[i])
	}
}

func (refs *referenceList) addPatches(field string, patches []types.Patch) {
	for i, p := range patches {
		if p.Path != "" {
			*refs = append(*refs, reference{field: fmt.Sprintf("%s[%d].path", field, i), value: p.Path, role: rolePatch, pathField: &patches[i].Path, hasTarget: p.Target != nil})
		}
	}
}

// addGenerator adds the source files of a generated ConfigMap or Secret.
func (refs *referenceList) addGenerator(field string, s *types.KvPairSources) {
	for i, entry := range s.FileSources {
		key, file, hasKey := strings.Cut(entry, "=")
		if !hasKey {
			key, file = path.Base(entry), entry
		}
		*refs = append(*refs, reference{field: fmt.Sprintf("%s.files[%d]", field, i), value: file, role: roleData, pathField: &s.FileSources[i], keyPrefix: key + "="})
	}
	refs.addAll(roleData, field+".envs", s.EnvSources)
	if s.EnvSource != "" {
		refs.add(roleData, field+".env", &s.EnvSource)
	}
}

// listReferences returns every entry of a kustomization that refers to a file or directory. It is the only function
// that enumerates them, so kustomize never receives a file that is not listed here.
func listReferences(k *types.Kustomization) (refs referenceList) {
	refs.addAll(roleResource, "resources", k.Resources)
	refs.addAll(roleResource, "bases", k.Bases)
	refs.addAll(roleComponent, "components", k.Components)
	refs.addAll(roleYAML, "crds", k.Crds)
	refs.addAll(roleYAML, "configurations", k.Configurations)
	refs.addAll(roleTransformer, "transformers", k.Transformers)
	refs.addPatches("patches", k.Patches)
	refs.addPatches("patchesJson6902", k.PatchesJson6902)
	for i := range k.PatchesStrategicMerge {
		refs.add(rolePatchOrInline, fmt.Sprintf("patchesStrategicMerge[%d]", i), (*string)(&k.PatchesStrategicMerge[i]))
	}
	for i := range k.Replacements {
		if at := &k.Replacements[i].Path; *at != "" {
			refs.add(roleYAML, fmt.Sprintf("replacements[%d].path", i), at)
		}
	}
	for i := range k.ConfigMapGenerator {
		refs.addGenerator(fmt.Sprintf("configMapGenerator[%d]", i), &k.ConfigMapGenerator[i].KvPairSources)
	}
	for i := range k.SecretGenerator {
		refs.addGenerator(fmt.Sprintf("secretGenerator[%d]", i), &k.SecretGenerator[i].KvPairSources)
	}
	return refs
}
