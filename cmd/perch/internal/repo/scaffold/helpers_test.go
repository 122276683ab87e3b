package scaffold

import (
	"context"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/nodesource"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/standin"
)

// TestMain collects garbage less often. Parsing YAML allocates so much that the default takes a third of the tests' time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	m.Run()
}

// sharedCache serves all tests, most of which start from the same few repositories. They therefore cannot run in parallel.
var sharedCache = newRenderCache()

// withSharedCache returns a tree that is rendered through sharedCache. tree is nil for a new repository.
func withSharedCache(tree fs.FS) layeredFS {
	layer := newLayer(tree)
	layer.cache = sharedCache
	return layer
}

// importOne imports one node. existing is nil for a new repository.
func importOne(ctx context.Context, existing fs.FS, node string, manifests render.Manifests) (Repository, error) {
	results, err := importNodes(ctx, withSharedCache(existing), []Node{{Node: nodeselect.Node{Name: node}, Manifests: manifests}})
	if err != nil {
		return Repository{}, err
	}
	return results[0], nil
}

// importTogether imports nodes, which are given with their files, in the order of their names.
func (f testFleet) importTogether(files map[string]map[string]string) ([]Repository, error) {
	f.Helper()
	var existing fs.FS
	if _, err := os.Stat(f.directory); err == nil {
		existing = os.DirFS(f.directory)
	}
	var all []Node
	for _, name := range slices.Sorted(maps.Keys(files)) {
		_, manifests := pods(f.T, name, files[name])
		all = append(all, Node{Node: nodeselect.Node{Name: name}, Manifests: manifests})
	}
	results, err := importNodes(f.Context(), withSharedCache(existing), all)
	if err != nil {
		return nil, err
	}
	return results, results[0].Write(f.directory)
}

// grow imports a node into the repository in dir, which it creates if necessary.
func grow(t *testing.T, dir, node string, manifests render.Manifests) Repository {
	t.Helper()
	var existing fs.FS
	if _, err := os.Stat(dir); err == nil {
		existing = os.DirFS(dir)
	}
	r, err := importOne(t.Context(), existing, node, manifests)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Write(dir); err != nil {
		t.Fatal(err)
	}
	return r
}

func newTestFleet(t *testing.T, version string, nodes ...string) testFleet {
	t.Helper()
	f := testFleet{t, filepath.Join(t.TempDir(), "fleet")}
	for _, node := range nodes {
		f.adopt(node, kubeadmFiles(t, version, node))
	}
	return f
}

// testFleet is a repository of init for the nodes of a kubeadm cluster.
type testFleet struct {
	*testing.T
	directory string
}

func kubeadmFiles(t *testing.T, version, node string) map[string]string {
	t.Helper()
	return filesOf(t, filepath.Join("testdata/kubeadm", version, node))
}

func (f testFleet) read(name string) string { return filesOf(f.T, f.directory)[name] }

func (f testFleet) write(name, text string) {
	f.Helper()
	if err := os.MkdirAll(filepath.Dir(filepath.Join(f.directory, name)), 0o755); err != nil {
		f.Fatal(err)
	}
	put(f.T, f.directory, name, text)
}

func (f testFleet) extend(name, text string) { f.write(name, f.read(name)+text) }

func (f testFleet) replace(name, old, next string) {
	f.Helper()
	f.write(name, replaceOnce(f.T, f.read(name), old, next))
}

func replaceOnce(t *testing.T, text, old, next string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("%q is not in\n%s", old, text)
	}
	return strings.Replace(text, old, next, 1)
}

func (f testFleet) render(node string) render.Manifests { return rendered(f.T, f.directory, node) }

// installed returns the manifests as the agent writes them.
func (f testFleet) installed(node string) map[string]string {
	files := map[string]string{}
	for _, m := range f.render(node) {
		if !standin.IsStandIn(m.Pod) {
			files[m.File] = string(m.Bytes(1))
		}
	}
	return files
}

// adopt runs init on a node with these manifests. The repository must then render them, and hold no path of the node's volumes.
func (f testFleet) adopt(node string, files map[string]string) Repository {
	f.Helper()
	_, running := pods(f.T, node, files)
	before := f.renderOthers(node)
	r := grow(f.T, f.directory, node, running)
	for other, digest := range before {
		if f.render(other).Digest() != digest {
			f.Errorf("the import of %s changed the Pods of %s", node, other)
		}
	}
	set := f.render(node)
	for _, m := range r.withoutPending(running) {
		if got := set.Of(m.File); got == nil || got.Digest != m.Digest {
			f.Errorf("Pod %s of %s would restart", m, node)
		}
	}
	for name, text := range filesOf(f.T, f.directory) {
		if strings.Contains(text, configmap.Annotation) {
			f.Errorf("%s names perch's private volumes:\n%s", name, text)
		}
	}
	return r
}

func (f testFleet) wantRefusal(node string, files map[string]string, want string) {
	f.Helper()
	_, running := pods(f.T, node, files)
	if _, err := importOne(f.Context(), os.DirFS(f.directory), node, running); err == nil || !strings.Contains(err.Error(), want) {
		f.Errorf("error %v, want %q", err, want)
	}
}

// pods writes manifests into a folder and reads them as init does.
func pods(t *testing.T, node string, files map[string]string) (string, render.Manifests) {
	t.Helper()
	folder := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return folder, manifestsIn(t, folder, node)
}

// manifestsIn reads a folder as init does.
func manifestsIn(t *testing.T, folder, node string) render.Manifests {
	t.Helper()
	found, err := nodesource.ScanDir(folder, node, nil)
	if err != nil {
		t.Fatal(err)
	}
	return found.Manifests
}

// rendered is what a repository on the disk means for a node, by the fleet file.
func rendered(t *testing.T, folder, node string) render.Manifests {
	t.Helper()
	tree := os.DirFS(folder)
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		t.Fatal(err)
	}
	fleet, err := nodeselect.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	overlays, err := fleet.Select(nodeselect.Node{Name: node})
	if err != nil {
		t.Fatal(err)
	}
	set, err := sharedCache.render(t.Context(), tree, overlays, node, fleet.Variables(nodeselect.Node{Name: node}))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// wantNoChange fails if the agent would change a Pod of a node that has these manifests in place, or would not recognise one. It returns
// what the repository has for the node.
func wantNoChange(t *testing.T, folder, node, inPlace string) render.Manifests {
	t.Helper()
	scan, err := manifestdir.New(inPlace).Scan()
	if err != nil {
		t.Fatal(err)
	}
	set := rendered(t, folder, node)
	if want := scan.Pods(); len(set) != len(want) {
		t.Errorf("%s is to run %v, want %v", node, set, want)
	}
	for _, change := range scan.Plan(set, nil) {
		t.Errorf("%s of %s on %s, want no change", change.Action, change.File, node)
	}
	return set
}

func filesOf(t *testing.T, folder string) map[string]string {
	t.Helper()
	files := map[string]string{}
	if err := filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		name, _ := filepath.Rel(folder, path)
		files[filepath.ToSlash(name)] = string(data)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

// renderOthers returns the digests of all listed nodes but one.
func (f testFleet) renderOthers(node string) map[string]string {
	digests := map[string]string{}
	fleet, err := readFleet(os.DirFS(f.directory))
	if err != nil {
		return nil // The repository does not exist yet.
	}
	for _, other := range fleet.Nodes {
		if other.Name != node {
			digests[other.Name] = f.render(other.Name).Digest()
		}
	}
	return digests
}

// put writes a file of the folder.
func put(t *testing.T, folder, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
