package scaffold

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// firstComponent is what the first release wrote for a Pod with the variable NODE.
const firstComponent = `# ours
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
replacements:
- source: {kind: ConfigMap, name: node-values, fieldPath: data.name}
  targets:
  - select: {kind: Pod, namespace: kube-system, name: a}
    fieldPaths:
    - "spec.containers.[name=a].env.[name=NODE].value"
`

func TestARepositoryOfTheFirstReleaseIsRepaired(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	_, manifests := pods(t, "cp-1", map[string]string{"a.yaml": podWith("    env: [{name: NODE, value: cp-1}]\n")})
	growLegacy(t, folder, "cp-1", manifests)
	put(t, folder, componentFile, firstComponent)
	put(t, folder, "base/a.yaml", podWith("    env:\n    - {name: \"NODE\", value: PER-NODE} # its name\n    - {name: NODE_ROLE, value: master}\n"))
	if err := CheckBase(os.DirFS(folder)); err == nil || !strings.Contains(err.Error(), "base/a.yaml line 10") || !strings.Contains(err.Error(), "perch init --repair") {
		t.Errorf("error %v, want one that names the place and what to do", err)
	}
	if places, err := Repair(folder); places != 1 || err != nil {
		t.Fatalf("changed %d places, error %v", places, err)
	}
	if err := CheckBase(os.DirFS(folder)); err != nil {
		t.Error(err)
	}
	env := rendered(t, folder, "cp-1").Of("a.yaml").Pod.Spec.Containers[0].Env
	if env[0].Value != "cp-1" || env[1].Value != "master" {
		t.Errorf("the node gets %v", env)
	}
	if text := filesOf(t, folder)[componentFile]; !strings.HasPrefix(text, "# ours\n") {
		t.Errorf("the comment is gone:\n%s", text)
	}
	if places, err := Repair(folder); places != 0 || err != nil {
		t.Errorf("once more: changed %d places, error %v", places, err)
	}
}

func TestRepair_KeepsTheDocumentStart(t *testing.T) {
	f := newLegacyFleet(t, "1.37", "cp-1")
	f.write(componentFile, "---\n"+firstComponent)
	if changed, err := Repair(f.directory); changed != 1 || err != nil {
		t.Fatalf("changed %d paths, error %v", changed, err)
	}
	f.wantText(componentFile, "---\n# ours\n")
}
