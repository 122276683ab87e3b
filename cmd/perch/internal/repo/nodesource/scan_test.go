package nodesource

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// put writes a file of the folder.
func put(t *testing.T, folder, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestOtherFilesAreSkippedAndNamed(t *testing.T) {
	folder := t.TempDir()
	pod := func(namespace, name string) string {
		return strings.NewReplacer("kube-system", namespace, "name: a,", "name: "+name+",").Replace(podWith(""))
	}
	put(t, folder, "a.yaml", "# by hand\n"+pod("kube-system", "a"))
	put(t, folder, "web.yaml", pod("default", "web"))
	put(t, folder, "hello.yaml", strings.Replace(pod("default", "hello"), ", namespace: default", "", 1))
	put(t, folder, "notes.txt", "etcd was slow on Monday")
	put(t, folder, ".a.yaml.swp", "x")
	put(t, folder, "asked.yaml", pod("kube-system", "asked"))
	if err := os.Mkdir(filepath.Join(folder, "old"), 0o755); err != nil {
		t.Fatal(err)
	}
	elsewhere := t.TempDir()
	put(t, elsewhere, "linked.yaml", pod("kube-system", "linked"))
	if err := os.Symlink(filepath.Join(elsewhere, "linked.yaml"), filepath.Join(folder, "linked.yaml")); err != nil {
		t.Fatal(err)
	}
	found, err := ScanDir(folder, "cp-1", []string{"asked.yaml"})
	if err != nil {
		t.Fatal(err)
	}
	if len(found.Manifests) != 1 || found.Manifests[0].File != "a.yaml" || !slices.Equal(found.CommentedFiles, []string{"a.yaml"}) {
		t.Errorf("found %v, commented %v", found.Manifests, found.CommentedFiles)
	}
	want := map[string]string{
		"web.yaml": "perch stores Pod default/web in default_web.yaml", "notes.txt": "is not a Pod manifest", ".a.yaml.swp": "a dot",
		"hello.yaml": "add namespace: default to its metadata and rename the file", "asked.yaml": "excluded with --leave-out", "old": "not a regular file", "linked.yaml": "not a regular file, so perch cannot manage it",
	}
	for _, left := range found.SkippedFiles {
		if part := want[left.File]; part == "" || !strings.Contains(left.Reason, part) {
			t.Errorf("left out %s: %s, want %q", left.File, left.Reason, part)
		}
		delete(want, left.File)
	}
	if len(want) > 0 {
		t.Errorf("not said: %v", want)
	}
}

func TestAManifestThatPerchWouldNotWriteIsNamedWithFileLineAndField(t *testing.T) {
	for name, test := range map[string]struct {
		files map[string]string
		want  []string
	}{
		"a field that the kubelet does not know": {map[string]string{"a.yaml": podWith("    hostNetwrok: true\n")}, []string{"a.yaml line 8: spec.containers[0].hostNetwrok: unknown field", "--leave-out a.yaml"}},
		"a second document":                      {map[string]string{"a.yaml": podWith("") + "---\n" + podWith("")}, []string{"a.yaml line 9", "second document"}},
		"no namespace":                           {map[string]string{"default_a.yaml": strings.Replace(podWith(""), ", namespace: kube-system", "", 1)}, []string{"default_a.yaml line 3: metadata.namespace"}},
		"a copy beside it":                       {map[string]string{"a.yaml": podWith(""), "a.yaml.bak": podWith("")}, []string{"a.yaml.bak also defines Pod kube-system/a", "move the unwanted file"}},
		"two of them":                            {map[string]string{"a.yaml": podWith("    x: 1\n"), "b.yaml": strings.Replace(podWith("    z: 1\n"), "name: a,", "name: b,", 1)}, []string{"a.yaml line 8: spec.containers[0].x", "b.yaml line 8: spec.containers[0].z"}},
	} {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			for file, text := range test.files {
				put(t, folder, file, text)
			}
			_, err := ScanDir(folder, "cp-1", nil)
			for _, want := range test.want {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("error %v, want %s", err, want)
				}
			}
		})
	}
	if _, err := ScanDir(t.TempDir(), "cp-1", []string{"gone.yaml"}); err == nil || !strings.Contains(err.Error(), "leave out gone.yaml") {
		t.Errorf("error %v, want one about what cannot be left out", err)
	}
}
