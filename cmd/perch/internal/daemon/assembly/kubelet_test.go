package assembly

import (
	"path/filepath"
	"testing"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/render/configmap"
)

func TestNode_RehearsalVolumesInheritSELinuxLabel(t *testing.T) {
	const text = agenttest.Header + "source: {url: /fleet}\nnode: {name: cp-1}\nkubelet: {staticPodPath: /manifests}\nhealth: {mode: none}\n"
	c, err := config.Parse(filepath.Join(t.TempDir(), "perch.yaml"), []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{config: c}
	if dir := n.newPodRunner(nil, nil).VolumesDir; filepath.Dir(dir) != configmap.Root {
		t.Errorf("temporary Pods mount %s, which is not in the labeled directory %s", dir, configmap.Root)
	}
}
