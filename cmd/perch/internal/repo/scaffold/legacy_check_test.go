package scaffold

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestValuesOfBaseThatNodesOverwriteAreErrors(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	text := "    args: [--node=cp-1]\n    env: [{name: NODE, value: cp-1}]\n"
	_, manifests := pods(t, "cp-1", map[string]string{"a.yaml": podWith(text)})
	growLegacy(t, folder, "cp-1", manifests)
	base := filesOf(t, folder)["base/a.yaml"]
	for name, test := range map[string]struct{ old, new, want string }{
		"as it was made":      {"", "", ""},
		"a flag more":         {"    - --node=PER-NODE\n", "    - --my--node=x\n    - --node=PER-NODE # its own\n", ""},
		"another value":       {"value: PER-NODE", "value: x", `base/a.yaml line 12: Pod kube-system/a: node-specific value "name" overwrites this field`},
		"a flag's value":      {"--node=PER-NODE", "--node=x", `base/a.yaml line 9: Pod kube-system/a: node-specific value "name" overwrites this field`},
		"a flag that is gone": {"    - --node=PER-NODE\n", "    - --v=2\n", "Pod kube-system/a no longer has spec.containers.[name=a].args.[=--node=PER-NODE]"},
	} {
		put(t, folder, "base/a.yaml", strings.Replace(base, test.old, test.new, 1))
		err := CheckBase(os.DirFS(folder))
		if test.want == "" && err != nil || test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: error %v, want %q", name, err, test.want)
		}
	}
	// What base's own patches put there is not in its files.
	put(t, folder, "base/kustomization.yaml", "resources: [a.yaml]\npatches: [{path: add-node.yaml}]\n")
	put(t, folder, "base/a.yaml", strings.Replace(base, "    - --node=PER-NODE\n", "    - --v=2\n", 1))
	if err := CheckBase(os.DirFS(folder)); err != nil {
		t.Error(err)
	}
}

// PER-NODE in a new place looks as if each node got its own value there.
func TestAPlaceholderThatNothingFillsIsAnError(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	_, manifests := pods(t, "cp-1", map[string]string{"a.yaml": podWith("    args: [--node=cp-1]\n")})
	growLegacy(t, folder, "cp-1", manifests)
	if err := CheckPods(os.DirFS(folder), rendered(t, folder, "cp-1")); err != nil {
		t.Error(err)
	}
	base := filesOf(t, folder)["base/a.yaml"]
	put(t, folder, "base/a.yaml", strings.Replace(base, "    - --node=PER-NODE\n", "    - --node=PER-NODE\n    - --listen=PER-NODE:80\n", 1))
	err := CheckPods(os.DirFS(folder), rendered(t, folder, "cp-1"))
	if err == nil || !strings.Contains(err.Error(), "Pod kube-system/a: spec.containers[0].args[1]: contains PER-NODE") {
		t.Errorf("error %v", err)
	}
}
