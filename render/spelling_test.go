package render

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/api/provider"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	yaml "sigs.k8s.io/yaml/goyaml.v3"

	"github.com/perch-gitops/perch/nodeselect"
)

var spellingSeeds = flag.Uint64("spelling-seeds", 12, "number of random rewrites and edits of each example overlay")

// exampleOverlay is an overlay with the files that it needs.
type exampleOverlay struct {
	dir string
	// fleetFile is the file that defines the variables of exampleNode, if there is one.
	fleetFile string
	tree      fstest.MapFS
	// yamlFiles lists the files that are parsed. Mounted and encrypted files are not among them.
	yamlFiles []string
}

const exampleNode = "edge-1"

func loadExampleOverlays(t *testing.T) []exampleOverlay {
	t.Helper()
	all := treeFile(t, "testdata/spelling.txtar")
	maps.Copy(all, treeFile(t, "testdata/control-plane.txtar"))
	examples := os.DirFS("../examples")
	err := fs.WalkDir(examples, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			all[name] = new(fstest.MapFile)
			all[name].Data, err = fs.ReadFile(examples, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	overlays := []exampleOverlay{
		{dir: "components", fleetFile: "fleet/perch.yaml"},
		{dir: "variables/base", fleetFile: "variables/perch.yaml"},
		{dir: "stand-ins"}, {dir: "configmaps/load-balancer"}, {dir: "overlays/cp"}, {dir: "script"}, {dir: "empty"},
	}
	for i := range overlays {
		o := &overlays[i]
		built, err := renderer{limits: defaultLimits, run: buildObjects}.build(t.Context(), newTreeReader(t.Context(), all, defaultLimits), o.dir)
		if err != nil {
			t.Fatal(err)
		}
		o.tree = fstest.MapFS{}
		for name := range built.walker.src.files {
			o.tree[name] = all[name]
			if !built.walker.copiedFiles[fileVisit{name, roleData}] {
				o.yamlFiles = append(o.yamlFiles, name)
			}
		}
		slices.Sort(o.yamlFiles)
		if o.fleetFile != "" {
			o.tree[o.fleetFile] = all[o.fleetFile]
		}
	}
	return overlays
}

// runWithLoadedSchema builds like the child process, but does not load kustomize's schema again, which takes most of the time.
func runWithLoadedSchema(memory filesys.FileSystem, dir string) (resmap.ResMap, error) {
	objects, err := buildObjects(memory, dir)
	if err != nil {
		return nil, err
	}
	text, err := encodeObjects(objects)
	if err != nil {
		return nil, err
	}
	return resmap.NewFactory(provider.NewDefaultDepProvider().GetResourceFactory()).NewResMapFromBytes(text)
}

// render renders a variant of the overlay's files as the agent does.
func (o exampleOverlay) render(t *testing.T, tree fstest.MapFS) (Manifests, error) {
	vars := nodeselect.Vars{"name": exampleNode}
	if o.fleetFile != "" {
		fleet, err := nodeselect.Parse(tree[o.fleetFile].Data)
		if err != nil {
			return nil, err
		}
		vars = fleet.Variables(nodeselect.Node{Name: exampleNode})
	}
	return renderer{limits: defaultLimits, run: runWithLoadedSchema, vars: vars}.renderOverlays(t.Context(), tree, []string{o.dir}, exampleNode)
}

// describeChanges returns the files of a variant that differ from the overlay's, in txtar format.
func (o exampleOverlay) describeChanges(tree fstest.MapFS) (text string) {
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		if tree[name] != o.tree[name] {
			text += fmt.Sprintf("-- %s --\n%s", name, tree[name].Data)
		}
	}
	return text
}

// buildWithKustomize returns the error of `kustomize build` for files that perch has not processed.
func buildWithKustomize(tree fstest.MapFS, dir string) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("kustomize panicked: %v", r)
		}
	}()
	memory := filesys.MakeFsInMemory()
	for name, file := range tree {
		if err := memory.WriteFile(path.Join(memoryRoot, name), file.Data); err != nil {
			return err
		}
	}
	objects, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(memory, path.Join(memoryRoot, dir))
	if err == nil {
		_, err = objects.AsYaml()
	}
	return err
}

func TestOverlays_IgnoresSpelling(t *testing.T) {
	for i, o := range loadExampleOverlays(t) {
		t.Run("rewriting "+o.dir+" changes no digest and causes no warning", func(t *testing.T) {
			want, err := o.render(t, o.tree)
			if err != nil || len(want.Warnings()) > 0 {
				t.Fatalf("got error %v and warnings %v for the original files", err, want.Warnings())
			}
			for seed := range *spellingSeeds {
				random := rand.New(rand.NewPCG(seed, uint64(i)))
				tree := maps.Clone(o.tree)
				for _, name := range append(slices.Clip(o.yamlFiles), o.fleetFile) {
					if name != "" {
						tree[name] = &fstest.MapFile{Data: newSpeller(t, random).spellFile(parseNodes(t, tree[name].Data))}
					}
				}
				got, err := o.render(t, tree)
				if err != nil || len(got.Warnings()) > 0 {
					t.Fatalf("seed %d: got error %v and warnings %v\n%s", seed, err, got.Warnings(), o.describeChanges(tree))
				}
				for _, m := range want {
					if other := got.Of(m.File); other == nil || other.Digest != m.Digest {
						t.Fatalf("seed %d: got %v, want\n%s\n%s", seed, other, m.Data, o.describeChanges(tree))
					}
				}
			}
		})
	}
}

// editedValues holds YAML that people put in the wrong place. None of it is a URL, which kustomize would fetch.
var editedValues = []string{"null", `""`, "0", "1.5", "true", "yes", `"7"`, "2001-01-01", "text", `"a\nb\n"`, "[]", "{}", "[a]", "{a: b}", `{"1": b}`, "[{name: a}]"}

// editRandomNode replaces, removes, repeats or renames one field or list item.
func editRandomNode(t *testing.T, random *rand.Rand, root *yaml.Node) {
	var parents []*yaml.Node
	for queue := []*yaml.Node{root}; len(queue) > 0; queue = queue[1:] {
		if len(queue[0].Content) > 0 {
			parents = append(parents, queue[0])
			queue = append(queue, queue[0].Content...)
		}
	}
	// Prefer the upper levels, where kustomize itself reads fields.
	parent := parents[random.IntN(1+random.IntN(len(parents)))]
	width := 1
	if parent.Kind == yaml.MappingNode {
		width = 2
	}
	start := random.IntN(len(parent.Content)/width) * width
	switch edit := random.IntN(5); {
	case edit == 0:
		parent.Content = slices.Delete(parent.Content, start, start+width)
	case edit == 1 && width == 1:
		parent.Content = append(parent.Content, parent.Content[start])
	case edit == 1:
		parent.Content[start].Value = pickOne(random, "9000", "on", "other", strings.ToUpper(parent.Content[start].Value))
	default:
		parent.Content[start+width-1] = parseNodes(t, []byte("- "+pickOne(random, editedValues...)))[0].Content[0]
	}
}

func TestOverlays_ExplainsWhatKustomizeAccepts(t *testing.T) {
	for i, o := range loadExampleOverlays(t) {
		t.Run("an edit of "+o.dir+" is rendered, or refused with a file and a cause", func(t *testing.T) {
			for seed := range *spellingSeeds {
				random := rand.New(rand.NewPCG(seed, uint64(i)))
				name := pickOne(random, o.yamlFiles...)
				roots := parseNodes(t, o.tree[name].Data)
				editRandomNode(t, random, pickOne(random, roots...))
				var text []byte
				for _, root := range roots {
					document, err := yaml.Marshal(root)
					if err != nil {
						t.Fatal(err)
					}
					text = slices.Concat(text, []byte("---\n"), document)
				}
				tree := maps.Clone(o.tree)
				tree[name] = &fstest.MapFile{Data: text}
				_, err := o.render(t, tree)
				if err == nil || hasFileAndCause(err, tree) {
					continue
				}
				if buildWithKustomize(tree, o.dir) == nil {
					t.Errorf("seed %d: %v\n%s", seed, err, o.describeChanges(tree))
				}
			}
		})
	}
}

// hasFileAndCause reports whether each problem in err names a file of the tree, or is about the overlay as a whole.
func hasFileAndCause(err error, tree fstest.MapFS) bool {
	problems, isProblems := errors.AsType[Problems](err)
	return isProblems && !slices.ContainsFunc(problems, func(p Problem) bool {
		isAboutOverlay := strings.HasPrefix(p.Message, "renders no")
		return p.Message == "" || tree[p.File] == nil && !isAboutOverlay
	})
}
