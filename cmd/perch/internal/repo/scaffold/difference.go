package scaffold

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	kjson "sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
)

// operation is one step of a JSON patch (RFC 6902).
type operation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value,omitempty"`
}

// generatePatches returns the JSON patches that turn a Pod of the repository into a running one: the changes, and then the omissions.
func generatePatches(from, to render.Manifest) ([]patchFile, error) {
	if from.Digest == to.Digest {
		return nil, nil
	}
	if isStandIn(from) && !isStandIn(to) {
		return nil, fmt.Errorf("%s: Pod %s is a stand-in in the repository, but a plain static Pod on this node; "+
			"remove the annotation %s in the repository or the manifest on the node, and run init again", to.File, to, podcheck.StandsInFor)
	}
	source, err := sourceDocument(from)
	if err != nil {
		return nil, err
	}
	running, err := restoreReferences(from, to)
	if err != nil {
		return nil, err
	}
	complete := restoreOmissions(from.Pod, source, running)
	patches := []patchFile{
		{operations: difference(source, complete)},
		{operations: difference(complete, running), isOmissions: true},
	}
	return slices.DeleteFunc(patches, func(p patchFile) bool { return len(p.operations) == 0 }), nil
}

// difference returns the operations that turn one document into another. A test precedes each change, so that a later edit of base is an
// error and is not undone for this node.
func difference(from, to map[string]any) []operation {
	var p patcher
	p.value("", from, to)
	return p.operations
}

// decode reads a Pod. It always has annotations: render has kustomize write there where an object is from, so each is patched by itself.
func decode(data []byte) (map[string]any, error) {
	pod, err := fieldsOf(data)
	if metadata, ok := pod["metadata"].(map[string]any); ok && metadata["annotations"] == nil {
		metadata["annotations"] = map[string]any{}
	}
	return pod, err
}

// fieldsOf reads a document as the kubelet does: case counts in names, and whole numbers stay such.
func fieldsOf(data []byte) (fields map[string]any, err error) {
	if data, err = yaml.YAMLToJSON(data); err == nil {
		err = kjson.UnmarshalCaseSensitivePreserveInts(data, &fields)
	}
	return fields, err
}

// patcher collects operations. Each applies to the result of those before it.
type patcher struct{ operations []operation }

// justWritten reports whether an operation before has written the value at this path.
func (p *patcher) justWritten(path string) bool {
	n := len(p.operations)
	return n > 0 && p.operations[n-1].Op == "add" && p.operations[n-1].Path == path
}

func (p *patcher) add(op, path string, value any) {
	p.operations = append(p.operations, operation{op, path, value})
}

func (p *patcher) value(path string, a, b any) {
	if reflect.DeepEqual(a, b) {
		return
	}
	if before, ok := a.(map[string]any); ok {
		if after, ok := b.(map[string]any); ok {
			p.mapping(path, before, after)
			return
		}
	}
	if before, ok := a.([]any); ok {
		if after, ok := b.([]any); ok {
			p.list(path, before, after)
			return
		}
	}
	p.add("test", path, a)
	p.add("replace", path, b)
}

// nothing is what a test finds where a mapping has no such key (gopkg.in/evanphx/json-patch.v4, Patch.test).
var nothing = json.RawMessage("null")

func (p *patcher) mapping(path string, a, b map[string]any) {
	all := maps.Clone(a)
	maps.Copy(all, b)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		at := path + "/" + strings.NewReplacer("~", "~0", "/", "~1").Replace(key)
		before, had := a[key]
		after, has := b[key]
		switch {
		case !has:
			if !refers(map[string]any{key: before}) {
				p.add("test", at, before)
			}
			p.add("remove", at, nil)
		case !had:
			p.add("test", at, nothing)
			p.add("add", at, after)
		default:
			p.value(at, before, after)
		}
	}
}

// list changes as few items as it can. It tests what is there before each change.
func (p *patcher) list(path string, a, b []any) {
	common := commonLengths(a, b)
	at, i, j := 0, 0, 0 // at is where both i and j are, in the list as the operations so far have made it
	for i < len(a) || j < len(b) {
		here := fmt.Sprintf("%s/%d", path, at)
		switch {
		case i < len(a) && j < len(b) && reflect.DeepEqual(a[i], b[j]):
			at, i, j = at+1, i+1, j+1
		case i < len(a) && j < len(b) && common[i+1][j+1] == common[i][j]: // neither is needed elsewhere
			if name := nameOf(a[i]); name != "" && name == nameOf(b[j]) {
				p.add("test", here+"/name", name)
				p.value(here, a[i], b[j])
			} else {
				p.testWhole(here, a[i])
				p.add("replace", here, b[j])
			}
			at, i, j = at+1, i+1, j+1
		case j < len(b) && (i == len(a) || common[i][j+1] >= common[i+1][j]):
			switch before := fmt.Sprintf("%s/%d", path, at-1); {
			case p.justWritten(before):
			case i < len(a):
				p.test(here, a[i])
			case at > 0:
				p.test(before, b[j-1])
			}
			p.add("add", here, b[j])
			at, j = at+1, j+1
		default:
			p.testWhole(here, a[i])
			p.add("remove", here, nil)
			i++
		}
	}
}

// test checks a neighbour. If that has a name, the name is enough.
func (p *patcher) test(path string, item any) {
	if name := nameOf(item); name != "" {
		p.add("test", path+"/name", name)
		return
	}
	p.add("test", path, item)
}

// testWhole checks an item that goes.
func (p *patcher) testWhole(path string, item any) {
	if refers(item) {
		p.test(path, item)
		return
	}
	p.add("test", path, item)
}

var referenceField = regexp.MustCompile(`"(configMap|configMapRef|configMapKeyRef|secret)":\{`)

// refers reports whether a part of a Pod names a ConfigMap or Secret. A patch cannot test that name, which kustomize changes later.
func refers(part any) bool {
	text, err := json.Marshal(part)
	return err == nil && referenceField.Match(text)
}

func nameOf(item any) string {
	fields, _ := item.(map[string]any)
	name, _ := fields["name"].(string)
	return name
}

// commonLengths returns how many items the remainders of two lists have in common, in their order.
func commonLengths(a, b []any) [][]int {
	lengths := make([][]int, len(a)+1)
	for i := range lengths {
		lengths[i] = make([]int, len(b)+1)
	}
	for i := len(a) - 1; i >= 0; i-- {
		for j := len(b) - 1; j >= 0; j-- {
			if reflect.DeepEqual(a[i], b[j]) {
				lengths[i][j] = lengths[i+1][j+1] + 1
			} else {
				lengths[i][j] = max(lengths[i+1][j], lengths[i][j+1])
			}
		}
	}
	return lengths
}
