package render

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/resource"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	"github.com/perch-gitops/perch/nodeselect"
)

// Batch renders one tree for many nodes. It returns the same results as Overlays, but builds each overlay only once.
// This works because kustomize's output does not depend on the node, and only two Pod checks do: they use the length of
// the node name and compare the name with spec.nodeName. Nodes share a result only if they also agree on every variable
// that their overlays refer to.
//
// The timeout applies to each overlay instead of to all overlays of a node. A Batch is not safe for concurrent use.
type Batch struct {
	renderer renderer
	tree     fs.FS
	// builtOverlays is keyed by overlay path.
	builtOverlays map[string]builtOverlay
	// results is keyed by resultKey.
	results map[string]nodeResult
	// listings is shared by the readers of all overlays, because one directory may hold hundreds of them.
	listings map[string]map[string]fs.FileMode
	cache    contentCache
}

// nodeResult is the result of rendering for a node. The manifests are shared between nodes.
type nodeResult struct {
	manifests Manifests
	err       error
}

// NewBatch returns a Batch for a tree.
func NewBatch(tree fs.FS) *Batch {
	r := newRenderer()
	if batchRunner != nil {
		r.run = batchRunner.run
	}
	return r.newBatch(tree, newContentCache())
}

func (r renderer) newBatch(tree fs.FS, cache contentCache) *Batch {
	return &Batch{
		renderer:      r,
		tree:          tree,
		builtOverlays: map[string]builtOverlay{},
		results:       map[string]nodeResult{},
		listings:      map[string]map[string]fs.FileMode{},
		cache:         cache,
	}
}

// Beside returns a Batch for another tree, such as an earlier commit. Overlays that are identical in both trees are
// built only once.
func (b *Batch) Beside(tree fs.FS) *Batch { return b.renderer.newBatch(tree, b.cache) }

// Overlays is like the package-level Overlays function, for the batch's tree. The returned Pods are shared between
// nodes and must not be modified.
func (b *Batch) Overlays(ctx context.Context, overlays []string, nodeName string) (Manifests, error) {
	return b.OverlaysWithVariables(ctx, overlays, nodeName, nil)
}

// OverlaysWithVariables is like the package-level OverlaysWithVariables function, for the batch's tree. The returned Pods
// are shared between nodes and must not be modified.
func (b *Batch) OverlaysWithVariables(ctx context.Context, overlays []string, nodeName string, vars nodeselect.Vars) (Manifests, error) {
	var parts []builtOverlay
	for _, overlay := range sortedUnique(overlays) {
		part, err := b.buildOverlay(ctx, overlay)
		if err != nil {
			return nil, fmt.Errorf("render overlay %q: %w", overlay, err)
		}
		parts = append(parts, part)
	}
	key := resultKey(parts, nodeName, vars)
	if cached, ok := b.results[key]; ok {
		return slices.Clone(cached.manifests), cached.err
	}
	var result nodeResult
	if b.exceedsLimits(parts) {
		result.manifests, result.err = b.renderer.withVariables(vars).renderOverlays(ctx, b.tree, overlays, nodeName)
	} else {
		result.manifests, result.err = joinOverlays(parts, nodeName, vars)
	}
	if isCacheable(result.err, nodeName) {
		b.results[key] = result
	}
	return slices.Clone(result.manifests), result.err
}

// buildOverlay builds an overlay or returns the cached result.
func (b *Batch) buildOverlay(ctx context.Context, overlay string) (builtOverlay, error) {
	if cached, ok := b.builtOverlays[overlay]; ok {
		return cached, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, b.renderer.limits.timeout, errRenderTimeout)
	defer cancel()
	r := b.renderer
	r.run = b.runCached
	src := newTreeReader(ctx, b.tree, r.limits)
	src.listings = b.listings
	src.cache = b.cache
	part, err := r.build(ctx, src, overlay)
	if err != nil {
		return part, err
	}
	// Release the copies of the files.
	part.walker.memory = nil
	part.walker.sharedPods = map[sharedPodKey]Manifest{}
	part.variableKeys = sync.OnceValue(part.findVariableKeys)
	b.builtOverlays[overlay] = part
	return part, nil
}

// runCached runs kustomize unless it has already run on identical files.
func (b *Batch) runCached(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
	files, err := readAllFiles(memory)
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%x %x", dir, files)) // fmt prints maps in key order.
	if cached, ok := b.cache.builds.Load(key); ok {
		return cached.(resmap.ResMap), nil
	}
	objects, err := b.renderer.run(memory, dir)
	if err == nil {
		b.cache.builds.Store(key, objects)
	}
	return objects, err
}

// resultKey returns a key that is equal for two nodes only if their results differ in nothing but the node name.
func resultKey(parts []builtOverlay, nodeName string, vars nodeselect.Vars) string {
	var key strings.Builder
	for _, part := range parts {
		key.WriteString(strconv.Quote(part.walker.overlay))
	}
	fmt.Fprintf(&key, " %q %t", nodeNameKey(nodeName, slices.ContainsFunc(parts, builtOverlay.hasNodeName)), vars == nil)
	// The keys of unused variables are included, because the error about an undefined variable lists them.
	for _, name := range slices.Sorted(maps.Keys(vars)) {
		fmt.Fprintf(&key, " %q", name)
		if slices.ContainsFunc(parts, func(part builtOverlay) bool { return part.variableKeys()[name] }) {
			fmt.Fprintf(&key, "=%q", vars[name])
		}
	}
	return key.String()
}

// nodeNameKey returns a key that is equal for two node names only if the Pod checks treat them alike. isCompared is true
// if a Pod sets spec.nodeName.
func nodeNameKey(nodeName string, isCompared bool) string {
	if isCompared || len(validation.IsDNS1123Subdomain(nodeName)) > 0 {
		return "name " + nodeName
	}
	return "length " + strconv.Itoa(len(nodeName))
}

// podNodeKey is like nodeNameKey, for one Pod in the JSON form that encodePod returns.
func podNodeKey(canonical []byte, nodeName string) string {
	return nodeNameKey(nodeName, bytes.Contains(canonical, []byte(`"nodeName"`)))
}

// hasNodeName reports whether any object sets spec.nodeName.
func (b builtOverlay) hasNodeName() bool {
	return b.objects != nil && slices.ContainsFunc(b.objects.Resources(), hasNodeName)
}

func hasNodeName(object *resource.Resource) bool {
	_, err := object.GetFieldValue("spec.nodeName")
	return err == nil
}

// findVariableKeys returns the keys of the variables that the objects refer to. It searches their JSON form, in which
// references need no escaping.
func (b builtOverlay) findVariableKeys() map[string]bool {
	keys := map[string]bool{}
	if b.objects == nil {
		return keys
	}
	for _, object := range b.objects.Resources() {
		text, _ := b.walker.src.cache.encodeObject(object) //nolint:errcheck // Rendering the object reports this error for every node.
		for _, match := range tokenPattern.FindAllSubmatch(text, -1) {
			keys[string(match[1])] = true
		}
	}
	return keys
}

// isCacheable reports whether a result is valid for all nodes with the same key. An error is not cacheable if it
// contains the node name, or if it was not caused by the repository and may therefore be transient.
func isCacheable(err error, nodeName string) bool {
	if err == nil {
		return true
	}
	problems, ok := err.(Problems)
	return ok && !slices.ContainsFunc(problems, func(p Problem) bool { return strings.Contains(p.String(), nodeName) })
}

// exceedsLimits reports whether a node's overlays exceed the limits in total, even though each is within them.
func (b *Batch) exceedsLimits(parts []builtOverlay) bool {
	files := map[string]bool{}
	var size int64
	for _, part := range parts {
		for name, content := range part.walker.src.files {
			if !files[name] {
				files[name] = true
				size += int64(len(content))
			}
		}
	}
	return len(files) > b.renderer.limits.maxFiles || size > b.renderer.limits.maxReadBytes
}

// LocateArgument returns the file and the line that give a container a word of its command and arguments. The manifest must
// come from this batch. The line is 0 if it is unknown.
func (b *Batch) LocateArgument(m Manifest, container, word string) (file string, line int) {
	w := b.builtOverlays[m.Overlay].walker
	if w == nil {
		return m.origin, 0
	}
	field := ""
	for i, c := range m.Pod.Spec.Containers {
		if index := slices.Index(c.Command, word); c.Name == container && index >= 0 {
			field = fmt.Sprintf("spec.containers[%d].command[%d]", i, index)
		} else if index := slices.Index(c.Args, word); c.Name == container && index >= 0 {
			field = fmt.Sprintf("spec.containers[%d].args[%d]", i, index)
		}
	}
	at := w.locate(m.Data, m.Name, field, m.origin)
	if field != "" && word != "" {
		at = w.locateText(word, at)
	}
	return at.file, at.line
}
