package scaffold

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"strings"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// renderCache avoids repeated work during an import, which renders the same overlays before and after each edit. Its
// entries are keyed by content, so one cache serves any number of trees. It is not safe for concurrent use.
type renderCache struct {
	fleetData []byte // fleetData is the last valid fleet file, and fleet is its content.
	fleet     nodeselect.Fleet
	// batches holds one batch for each version of the inputs of a list of overlays.
	batches map[string][]recordedBatch
}

type recordedBatch struct {
	*render.Batch
	inputs *recordingFS
}

func newRenderCache() *renderCache { return &renderCache{batches: map[string][]recordedBatch{}} }

// findCache returns the cache that a tree carries, or an empty one.
func findCache(tree fs.FS) *renderCache {
	if layered, ok := tree.(layeredFS); ok {
		return layered.cache
	}
	return newRenderCache()
}

// parseFleet is like nodeselect.Parse. The result must not be modified.
func (c *renderCache) parseFleet(data []byte) (nodeselect.Fleet, error) {
	if c.fleetData != nil && bytes.Equal(data, c.fleetData) {
		return c.fleet, nil
	}
	fleet, err := nodeselect.Parse(data)
	if err == nil {
		c.fleetData = data
		c.fleet = fleet
	}
	return fleet, err
}

// render is like render.OverlaysWithVariables. The returned Pods must not be modified.
func (c *renderCache) render(ctx context.Context, tree fs.FS, overlays []string, node string, vars nodeselect.Vars) (render.Manifests, error) {
	key := fmt.Sprintf("%q", overlays)
	current := newRecordingFS(tree)
	for _, batch := range c.batches[key] {
		if current.hasInputsOf(batch.inputs) {
			batch.inputs.tree = tree
			return batch.OverlaysWithVariables(ctx, overlays, node, vars)
		}
	}
	inputs := newRecordingFS(tree)
	batch := recordedBatch{Batch: render.NewBatch(inputs), inputs: inputs}
	c.batches[key] = append(c.batches[key], batch)
	return batch.OverlaysWithVariables(ctx, overlays, node, vars)
}

// recordingFS records the content of each file and directory that is read through it.
type recordingFS struct {
	tree     fs.FS
	contents map[inputKey]string
}

type inputKey struct {
	name  string
	isDir bool
}

func newRecordingFS(tree fs.FS) *recordingFS {
	return &recordingFS{tree: tree, contents: map[inputKey]string{}}
}

func (r *recordingFS) Open(name string) (fs.File, error) {
	r.record(inputKey{name: name})
	return r.tree.Open(name)
}

func (r *recordingFS) ReadDir(name string) ([]fs.DirEntry, error) {
	r.record(inputKey{name: name, isDir: true})
	return fs.ReadDir(r.tree, name)
}

// record returns the content of a file, or the names and types of a directory's entries, followed by any error.
func (r *recordingFS) record(key inputKey) string {
	if content, isRecorded := r.contents[key]; isRecorded {
		return content
	}
	var content strings.Builder
	if key.isDir {
		entries, err := fs.ReadDir(r.tree, key.name)
		for _, entry := range entries {
			content.WriteString(entry.Type().String() + entry.Name() + "/")
		}
		fmt.Fprint(&content, err)
	} else {
		data, err := fs.ReadFile(r.tree, key.name)
		content.Write(data)
		fmt.Fprint(&content, err)
	}
	r.contents[key] = content.String()
	return content.String()
}

// hasInputsOf reports whether everything that was read from another tree is the same in this one.
func (r *recordingFS) hasInputsOf(other *recordingFS) bool {
	for key, content := range other.contents {
		if r.record(key) != content {
			return false
		}
	}
	return true
}
