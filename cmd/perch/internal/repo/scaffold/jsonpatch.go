package scaffold

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/standin"
)

// operation is a JSON patch operation (RFC 6902).
type operation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value,omitempty"`
}

// patchStages holds a Pod before, between and after its two generated patches.
type patchStages struct {
	source   map[string]any
	complete map[string]any // complete is the running Pod together with the items that it lacks.
	running  map[string]any
}

func newPatchStages(from, to render.Manifest) (patchStages, error) {
	if standin.IsStandIn(from.Pod) && !standin.IsStandIn(to.Pod) {
		return patchStages{}, fmt.Errorf("%s: Pod %s is a stand-in in the repository, but a regular static Pod on this node; "+
			"remove the %s annotation from the repository or the manifest from the node, and run init again", to.File, to, podcheck.StandsInForAnnotation)
	}
	source, err := sourceDocument(from)
	if err != nil {
		return patchStages{}, err
	}
	running, err := restoreReferences(from, to)
	if err != nil {
		return patchStages{}, err
	}
	return patchStages{source: source, complete: restoreOmissions(from.Pod, source, running), running: running}, nil
}

// jsonPatches returns the JSON patches between the stages. A test precedes each change, so that a later edit of the base
// causes an error instead of being silently overridden for this node. isAppended may be nil; see patchBuilder.
func (s patchStages) jsonPatches(isAppended func(field string, item any) bool) []patchFile {
	changes := patchBuilder{isAppended: isAppended}
	changes.diffValues("", s.source, s.complete)
	omissions := patchBuilder{isAppended: isAppended}
	omissions.diffValues("", s.complete, s.running)
	patches := []patchFile{{operations: changes.operations}, {operations: omissions.operations, isOmissions: true}}
	return slices.DeleteFunc(patches, func(p patchFile) bool { return len(p.operations) == 0 })
}

// decodePod decodes a Pod and ensures that it has an annotations map. During rendering kustomize records each object's
// origin in that map, so patches must address individual annotations rather than the map as a whole.
func decodePod(data []byte) (map[string]any, error) {
	pod, err := edit.DecodeFields(data)
	if metadata, ok := pod["metadata"].(map[string]any); ok && metadata["annotations"] == nil {
		metadata["annotations"] = map[string]any{}
	}
	return pod, err
}

// patchBuilder accumulates patch operations. Each operation applies to the result of the previous ones.
type patchBuilder struct {
	operations []operation
	// isAppended reports whether a list item comes from another patch rather than from the Pod's own file. Such items at
	// the end of a list are addressed from that end, so that the Pod's file can gain and lose items. kustomize accepts
	// negative indexes (gopkg.in/evanphx/json-patch.v4, SupportNegativeIndices).
	isAppended func(field string, item any) bool
}

// findAppended returns the index from which all items of a list are appended ones.
func (p *patchBuilder) findAppended(path string, list []any) int {
	field := path[strings.LastIndexByte(path, '/')+1:]
	start := len(list)
	for p.isAppended != nil && start > 0 && p.isAppended(field, list[start-1]) {
		start--
	}
	return start
}

// isLastAdded reports whether the most recent operation added the value at path.
func (p *patchBuilder) isLastAdded(path string) bool {
	n := len(p.operations)
	return n > 0 && p.operations[n-1].Op == "add" && p.operations[n-1].Path == path
}

func (p *patchBuilder) add(op, path string, value any) {
	p.operations = append(p.operations, operation{op, path, value})
}

func (p *patchBuilder) diffValues(path string, a, b any) {
	if reflect.DeepEqual(a, b) {
		return
	}
	if before, ok := a.(map[string]any); ok {
		if after, ok := b.(map[string]any); ok {
			p.diffMaps(path, before, after)
			return
		}
	}
	if before, ok := a.([]any); ok {
		if after, ok := b.([]any); ok {
			p.diffLists(path, before, after)
			return
		}
	}
	p.add("test", path, a)
	p.add("replace", path, b)
}

// jsonNull is the value that a test operation sees for a missing key (gopkg.in/evanphx/json-patch.v4, Patch.test).
var jsonNull = json.RawMessage("null")

func (p *patchBuilder) diffMaps(path string, a, b map[string]any) {
	all := maps.Clone(a)
	maps.Copy(all, b)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		keyPath := path + "/" + strings.NewReplacer("~", "~0", "/", "~1").Replace(key)
		before, inA := a[key]
		after, inB := b[key]
		switch {
		case !inB:
			if !hasReference(map[string]any{key: before}) {
				p.add("test", keyPath, before)
			}
			p.add("remove", keyPath, nil)
		case !inA:
			p.add("test", keyPath, jsonNull)
			p.add("add", keyPath, after)
		default:
			p.diffValues(keyPath, before, after)
		}
	}
}

// diffLists adds the operations that turn a into b with as few item changes as possible. A test precedes each change.
func (p *patchBuilder) diffLists(path string, a, b []any) {
	common := edit.ComputeLCSLengths(a, b)
	firstAppended := p.findAppended(path, a)
	// i indexes a and j indexes b. After the operations so far, the patched list is b[:j] followed by a[i:].
	for i, j := 0, 0; i < len(a) || j < len(b); {
		itemPath := fmt.Sprintf("%s/%d", path, j)
		isFromEnd := i >= firstAppended && firstAppended < len(a)
		if isFromEnd {
			itemPath = fmt.Sprintf("%s/%d", path, i-len(a))
		}
		hasBoth := i < len(a) && j < len(b)
		switch {
		case hasBoth && reflect.DeepEqual(a[i], b[j]):
			i++
			j++
		case hasBoth && common[i+1][j+1] == common[i][j]:
			// Neither item is needed for the longest common subsequence, so one replaces the other.
			if name := itemName(a[i]); name != "" && name == itemName(b[j]) {
				p.add("test", itemPath+"/name", name)
				p.diffValues(itemPath, a[i], b[j])
			} else {
				p.testRemovedItem(itemPath, a[i])
				p.add("replace", itemPath, b[j])
			}
			i++
			j++
		case j < len(b) && (i == len(a) || common[i][j+1] >= common[i+1][j]):
			switch previousPath := fmt.Sprintf("%s/%d", path, j-1); {
			case isFromEnd:
				// The index counts the new item too, so -1 appends it.
				itemPath = fmt.Sprintf("%s/%d", path, i-len(a)-1)
			case p.isLastAdded(previousPath):
			case i < len(a):
				p.testNeighbor(itemPath, a[i])
			case j > 0:
				p.testNeighbor(previousPath, b[j-1])
			}
			p.add("add", itemPath, b[j])
			j++
		default:
			p.testRemovedItem(itemPath, a[i])
			p.add("remove", itemPath, nil)
			i++
		}
	}
}

// testNeighbor adds a test for the item next to an insertion. If the item has a name, only the name is tested.
func (p *patchBuilder) testNeighbor(path string, item any) {
	if name := itemName(item); name != "" {
		p.add("test", path+"/name", name)
		return
	}
	p.add("test", path, item)
}

// testRemovedItem adds a test for the whole of an item that is removed or replaced, unless the item has a reference.
func (p *patchBuilder) testRemovedItem(path string, item any) {
	if hasReference(item) {
		p.testNeighbor(path, item)
		return
	}
	p.add("test", path, item)
}

var referenceFieldPattern = regexp.MustCompile(`"(configMap|configMapRef|configMapKeyRef|secret)":\{`)

// hasReference reports whether part of a Pod refers to a ConfigMap or Secret. A patch cannot test the referenced name,
// because kustomize changes it later.
func hasReference(part any) bool {
	text, err := json.Marshal(part)
	return err == nil && referenceFieldPattern.Match(text)
}

func itemName(item any) string {
	fields, _ := item.(map[string]any)
	name, _ := fields["name"].(string)
	return name
}
