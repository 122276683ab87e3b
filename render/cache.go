package render

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"sync"

	"sigs.k8s.io/kustomize/api/resource"
	"sigs.k8s.io/kustomize/kyaml/yaml"
)

// contentCache holds the results of the steps that depend only on their input. Most overlays of a repository include the
// same files, and render some of the same Pods, so the batches of all trees share one. Its zero value caches nothing.
type contentCache struct {
	// builds holds kustomize's output, keyed by a hash of its input. A build that has timed out may still write to it.
	builds *sync.Map
	// checkedFiles holds the results of checkFile for the files that have neither problems nor warnings.
	checkedFiles *memo[[]byte]
	// objectTexts holds the JSON form of kustomize's objects.
	objectTexts *memo[[]byte]
	// podTexts holds the YAML form of unstructured Pods.
	podTexts *memo[[]byte]
	// unresolvedPods holds the Pods that are valid before their ConfigMap references are resolved.
	unresolvedPods *memo[struct{}]
	// manifests holds the results of decodeManifest.
	manifests *memo[Manifest]
}

func newContentCache() contentCache {
	return contentCache{
		builds:         new(sync.Map),
		checkedFiles:   new(memo[[]byte]),
		objectTexts:    new(memo[[]byte]),
		podTexts:       new(memo[[]byte]),
		unresolvedPods: new(memo[struct{}]),
		manifests:      new(memo[Manifest]),
	}
}

// maxMemoBytes limits the total size of the inputs of one memo. It holds about 4,000 different Pods.
const maxMemoBytes = 16 << 20

// memo holds the successful results of a function by its input. They must not be modified. A nil memo holds nothing.
type memo[V any] struct {
	values map[[sha256.Size]byte]V
	bytes  int
}

// get returns the result for an input, and calls compute if it has none. The variant is a further, short input.
func (m *memo[V]) get(variant string, input []byte, compute func() (V, error)) (V, error) {
	if m == nil {
		return compute()
	}
	inputHash := sha256.Sum256(input)
	key := sha256.Sum256(append(inputHash[:], variant...))
	if value, isCached := m.values[key]; isCached {
		return value, nil
	}
	value, err := compute()
	if err != nil {
		return value, err
	}
	if m.bytes += len(input); m.values == nil || m.bytes > maxMemoBytes {
		m.values = map[[sha256.Size]byte]V{}
		m.bytes = len(input)
	}
	m.values[key] = value
	return value, nil
}

// encodeObject returns the JSON form of an object. kustomize gets it by writing the object as YAML and parsing that again
// (kyaml/yaml/rnode.go, MarshalJSON).
func (c contentCache) encodeObject(object *resource.Resource) ([]byte, error) {
	if c.objectTexts == nil || object.YNode() == nil {
		return object.MarshalJSON()
	}
	return c.objectTexts.get("", appendNode(nil, object.YNode()), object.MarshalJSON)
}

// encodePod returns an unstructured Pod as JSON, which identifies it, and as YAML. Like marshal, it cannot fail.
func (c contentCache) encodePod(doc map[string]any) (canonical, text []byte) {
	canonical, err := json.Marshal(doc)
	if err == nil {
		text, err = c.podTexts.get("", canonical, func() ([]byte, error) { return jsonToYAML(canonical) })
	}
	if err != nil {
		panic("render: marshal a decoded document: " + err.Error())
	}
	return canonical, text
}

// appendNode appends everything that affects how a node is written as YAML. Different nodes yield different bytes.
func appendNode(out []byte, n *yaml.Node) []byte {
	for _, number := range []uint64{uint64(n.Kind), uint64(n.Style), uint64(len(n.Content))} {
		out = binary.AppendUvarint(out, number)
	}
	for _, text := range []string{n.Tag, n.Value, n.Anchor, n.HeadComment, n.LineComment, n.FootComment} {
		out = append(binary.AppendUvarint(out, uint64(len(text))), text...)
	}
	for _, child := range n.Content {
		out = appendNode(out, child)
	}
	return out
}
