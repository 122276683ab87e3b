package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
)

func TestTheExamplesOfConfigMapsRender(t *testing.T) {
	dir := t.TempDir()
	for _, folder := range []string{"fleet/base", "configmaps"} {
		if err := os.CopyFS(filepath.Join(dir, folder), os.DirFS(folder)); err != nil {
			t.Fatal(err)
		}
	}
	overlay := "resources: [../fleet/base]\ncomponents: [../configmaps/audit]\nimages: [{name: registry.k8s.io/kube-apiserver, newTag: v1.37.2}]\n"
	if err := os.Mkdir(filepath.Join(dir, "overlay"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "overlay/kustomization.yaml"), []byte(overlay), 0o600); err != nil {
		t.Fatal(err)
	}
	manifests, err := render.Overlays(t.Context(), os.DirFS(dir), []string{"overlay", "configmaps/load-balancer"}, "cp-1")
	if err != nil {
		t.Fatal(err)
	}
	for pod, want := range map[string][]string{"kube-apiserver": {"policy.yaml 0644"}, "haproxy": {"haproxy.cfg 0644"}, "keepalived": {"check_apiserver.sh 0555", "check_haproxy.sh 0555", "keepalived.conf 0644"}} {
		m := manifests.Of(pod + ".yaml")
		if m == nil || len(m.Volumes) != 1 {
			t.Errorf("%s mounts no files", pod)
			continue
		}
		var files []string
		for _, file := range m.Volumes[0].Files {
			files = append(files, fmt.Sprintf("%s %#o", file.Path, file.Mode))
		}
		if !slices.Equal(files, want) {
			t.Errorf("%s mounts %q", pod, files)
		}
	}
	if args := manifests.Of("kube-apiserver.yaml").Pod.Spec.Containers[0].Command; !slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--audit-policy-file=") }) {
		t.Errorf("the API server is started without a policy: %q", args)
	}
}
