package clusterdir_test

import (
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

const (
	fleetFile = "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: o, nodeSelector: {}}]\n"
	pod       = "apiVersion: v1\nkind: Pod\nmetadata: {namespace: default, name: web}\nspec: {containers: [{name: c, image: web}]}\n"
	component = "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\n"
)

func newTree(files map[string]string) fstest.MapFS {
	tree := fstest.MapFS{}
	for name, content := range files {
		tree[name] = &fstest.MapFile{Data: []byte(content)}
	}
	return tree
}

func TestOpen_RendersSharedDirectories(t *testing.T) {
	secret := "secretGenerator: [{name: s, namespace: default, literals: [a=b]}]\n"
	for name, test := range map[string]struct {
		files     map[string]string
		wantError string
	}{
		"a base and a component": {files: map[string]string{"c/a/o/kustomization.yaml": "resources: [../../../base]\ncomponents: [../../shared]"}},
		"a detour":               {files: map[string]string{"c/a/o/kustomization.yaml": "resources: [../../../c/a/../../base]"}},
		"a path out of the repository": {
			files:     map[string]string{"c/a/o/kustomization.yaml": "resources: [../../../../base]"},
			wantError: `o/kustomization.yaml line 1: resources[0]: "../../../../base" is outside the repository`,
		},
		"a file outside the kustomization": {
			files:     map[string]string{"c/a/o/kustomization.yaml": "resources: [../../../base/web.yaml]"},
			wantError: "is outside this kustomization's directory",
		},
		"a mistake in a shared file": {
			files:     map[string]string{"base/web.yaml": pod + "typo: 1\n"},
			wantError: "../../base/web.yaml line 5: ",
		},
		"a plaintext Secret that only another fleet file allows": {
			files:     map[string]string{"perch.yaml": fleetFile + "allowPlainSecrets: true\n", "base/kustomization.yaml": "resources: [web.yaml]\n" + secret},
			wantError: "allowPlainSecrets",
		},
		"a plaintext Secret that its own fleet file allows": {
			files: map[string]string{"c/a/perch.yaml": fleetFile + "allowPlainSecrets: true\n", "base/kustomization.yaml": "resources: [web.yaml]\n" + secret},
		},
	} {
		t.Run(name, func(t *testing.T) {
			tree := newTree(map[string]string{
				"c/a/perch.yaml":              fleetFile,
				"c/a/o/kustomization.yaml":    "resources: [../../../base]",
				"c/shared/kustomization.yaml": component + "commonAnnotations: {a: b}",
				"base/kustomization.yaml":     "resources: [web.yaml]",
				"base/web.yaml":               pod,
			})
			for name, file := range newTree(test.files) {
				tree[name] = file
			}
			manifests, err := render.Overlays(t.Context(), clusterdir.Open(tree, "c/a"), []string{"o"}, "n")
			if test.wantError == "" && (err != nil || len(manifests) != 1) || test.wantError != "" && (err == nil || !strings.Contains(err.Error(), test.wantError)) {
				t.Errorf("got %d manifests and %v, want the error %q", len(manifests), err, test.wantError)
			}
		})
	}
}

// recordingFS records the regular files that are opened.
type recordingFS struct {
	fs.FS
	opened *[]string
}

func (r recordingFS) Open(name string) (fs.File, error) {
	if info, err := fs.Stat(r.FS, name); err == nil && !info.IsDir() {
		*r.opened = append(*r.opened, name)
	}
	return r.FS.Open(name)
}

func TestListInputs_MatchesWhatRenderingReads(t *testing.T) {
	patch := "apiVersion: v1\nkind: Pod\nmetadata: {namespace: default, name: web, labels: {a: b}}\n"
	tree := newTree(map[string]string{
		"c/perch.yaml": fleetFile,
		"c/README.md":  "",
		"c/o/Kustomization": "bases: [../../base]\ncomponents: [../../shared]\npatches: [{path: patch.yaml}]\n" +
			"configMapGenerator: [{name: m, namespace: default, files: [key=data/file], envs: [values.env]}]\ntransformers: [labels.yaml]\n",
		"c/o/patch.yaml":            patch,
		"c/o/data/file":             "a",
		"c/o/data/unused":           "a",
		"c/o/values.env":            "a=b",
		"c/o/labels.yaml":           "apiVersion: builtin\nkind: LabelTransformer\nmetadata: {name: l}\n",
		"shared/kustomization.yaml": component + "patchesStrategicMerge: [merge.yaml]",
		"shared/merge.yaml":         patch,
		"base/kustomization.yml":    "resources: [web.yaml]",
		"base/web.yaml":             pod,
		"base/unused.yaml":          pod,
	})
	opened := []string{"c/perch.yaml"}
	if _, err := render.Overlays(t.Context(), clusterdir.Open(recordingFS{tree, &opened}, "c"), []string{"o"}, "n"); err != nil {
		t.Fatal(err)
	}
	inputs, err := clusterdir.ListInputs(t.Context(), tree, "c")
	if err != nil || !slices.Contains(inputs, "base/kustomization.yaml") {
		t.Fatalf("inputs = %v, %v; want them to include the file that would make base ambiguous", inputs, err)
	}
	slices.Sort(opened)
	if existing := slices.DeleteFunc(inputs, func(name string) bool { return tree[name] == nil }); !slices.Equal(existing, slices.Compact(opened)) {
		t.Errorf("inputs = %v, but rendering reads %v", existing, opened)
	}
}

func TestFind_TellsFleetFilesFromOthers(t *testing.T) {
	dirs, err := clusterdir.Find(newTree(map[string]string{
		"a/perch.yaml":                 fleetFile,
		"b/broken/perch.yaml":          "kind: Fleet\n\toverlays: [",
		"b/typo/perch.yaml":            "{apiVersion: perch/v1alpha1, kind: Flet}",
		".github/workflows/perch.yaml": "name: perch\non: pull_request\n",
		"ansible/perch.yaml":           "apiVersion: perch/v1alpha1\nkind: AgentConfiguration\n",
	}))
	if want := []string{"a", "b/broken", "b/typo"}; err != nil || !slices.Equal(dirs, want) {
		t.Errorf("Find() = %v, %v, want %v", dirs, err, want)
	}
}
