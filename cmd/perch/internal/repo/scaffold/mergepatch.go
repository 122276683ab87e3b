package scaffold

import (
	"maps"
	"reflect"
	"slices"
)

// mergeKeys holds the field that identifies an item in each list of a Pod that a strategic merge patch merges (the
// patchMergeKey tags in k8s.io/api/core/v1). A patch replaces any other list.
var mergeKeys = map[string]string{
	"containers":       "name",
	"initContainers":   "name",
	"volumes":          "name",
	"env":              "name",
	"imagePullSecrets": "name",
	"volumeMounts":     "mountPath",
	"volumeDevices":    "devicePath",
	"ports":            "containerPort",
	"hostAliases":      "ip",
}

// mergePatches returns the strategic merge patches between the stages. It returns false if one would replace a list of
// flags, because a flag that is later added to the base would not reach the node.
func (s patchStages) mergePatches() ([]patchFile, bool) {
	var b mergeBuilder
	patches := []patchFile{{merge: b.diffMaps(s.source, s.complete)}, {merge: b.diffMaps(s.complete, s.running), isOmissions: true}}
	patches = slices.DeleteFunc(patches, func(p patchFile) bool { return len(p.merge) == 0 })
	for _, p := range patches {
		metadata := map[string]any{"name": asMap(s.source["metadata"])["name"]}
		maps.Copy(metadata, asMap(p.merge["metadata"]))
		maps.Copy(p.merge, map[string]any{"apiVersion": "v1", "kind": "Pod", "metadata": metadata})
	}
	return patches, !b.replacesArguments
}

// mergeBuilder computes strategic merge patches.
type mergeBuilder struct{ replacesArguments bool }

func (b *mergeBuilder) diffMaps(from, to map[string]any) map[string]any {
	all := map[string]any{}
	maps.Copy(all, from)
	maps.Copy(all, to)
	patch := map[string]any{}
	for field := range all {
		before := from[field]
		after := to[field]
		switch {
		case reflect.DeepEqual(before, after):
		case asMap(before) != nil && asMap(after) != nil:
			patch[field] = b.diffMaps(asMap(before), asMap(after))
		case asList(before) != nil && asList(after) != nil && mergeKeys[field] != "":
			patch[field] = b.diffLists(mergeKeys[field], asList(before), asList(after))
		default:
			patch[field] = after
			b.replacesArguments = b.replacesArguments || isArgumentList(field)
		}
	}
	return patch
}

// diffLists returns the items of a patch for a merged list. kustomize puts the items of a patch first, in their order
// (kyaml/yaml/walk, setAssociativeSequenceElements), so the patch also names each item that precedes a changed one.
func (b *mergeBuilder) diffLists(key string, from, to []any) []any {
	find := func(list []any, item any) int {
		return slices.IndexFunc(list, func(other any) bool { return reflect.DeepEqual(asMap(other)[key], asMap(item)[key]) })
	}
	var patch []any
	rest := slices.DeleteFunc(slices.Clone(from), func(item any) bool { return find(to, item) < 0 })
	for i := 0; i < len(to) && !reflect.DeepEqual(rest, to[i:]); i++ {
		at := find(rest, to[i])
		if at < 0 {
			patch = append(patch, to[i])
			continue
		}
		item := b.diffMaps(asMap(rest[at]), asMap(to[i]))
		item[key] = asMap(to[i])[key]
		patch = append(patch, item)
		rest = slices.Delete(rest, at, at+1)
	}
	for _, item := range from {
		if find(to, item) < 0 {
			patch = append(patch, map[string]any{key: asMap(item)[key], "$patch": "delete"})
		}
	}
	return patch
}

// countValues returns the number of scalars in a decoded document.
func countValues(value any) int {
	count := 0
	switch value := value.(type) {
	case map[string]any:
		for _, child := range value {
			count += countValues(child)
		}
	case []any:
		for _, child := range value {
			count += countValues(child)
		}
	default:
		count = 1
	}
	return count
}
