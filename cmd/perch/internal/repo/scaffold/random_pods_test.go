package scaffold

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
)

type object = map[string]any

// newRandomFleet imports nodes with random Pods. It returns the repository, and the manifest directory of each node.
func newRandomFleet(t *testing.T, random *rand.Rand) (string, map[string]string) {
	t.Helper()
	folder := filepath.Join(t.TempDir(), "fleet")
	inPlace := map[string]string{}
	for i := range 1 + random.IntN(5) {
		node := fmt.Sprint("cp-", i+1)
		files := map[string]string{}
		for _, pod := range []string{"vip", "vip-web", "a.b", "axb"} {
			if i > 0 && random.IntN(5) == 0 || i == 0 && random.IntN(8) == 0 {
				continue
			}
			files[pod+".yaml"] = randomPod(t, random, pod, node)
		}
		if len(files) == 0 {
			files["vip.yaml"] = randomPod(t, random, "vip", node)
		}
		var manifests render.Manifests
		inPlace[node], manifests = pods(t, node, files)
		grow(t, folder, node, manifests)
	}
	return folder, inPlace
}

func randomPod(t *testing.T, random *rand.Rand, pod, node string) string {
	t.Helper()
	container := func(name string) object {
		c := object{"name": name, "image": "example.com/a:1", "args": []any{"--node=" + node, "--v=2"},
			"env": []any{object{"name": "NODE", "value": node}, object{"name": "A", "value": "1"}}}
		for range random.IntN(3) {
			switch random.IntN(6) {
			case 0:
				delete(c, "env")
			case 1:
				c["args"] = append(c["args"].([]any), fmt.Sprint("--x=", random.IntN(3)))
			case 2:
				c["image"] = fmt.Sprint("example.com/a:", random.IntN(3))
			case 3:
				c["args"] = []any{"--v=2", "--peer=cp-1"}
			case 4:
				c["resources"] = object{"requests": object{"cpu": "100m"}}
			case 5:
				c["workingDir"] = "/" + node
			}
		}
		return c
	}
	spec := object{"containers": []any{container(pod[:1]), container(pod[:1] + "-2")}}
	metadata := object{"name": pod, "namespace": "kube-system"}
	if random.IntN(3) == 0 {
		spec["hostname"] = node + "-x"
	}
	if random.IntN(4) == 0 {
		metadata["annotations"] = object{"example.com/a": fmt.Sprint(random.IntN(2))}
	}
	return written(t, object{"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

func written(t *testing.T, pod object) string {
	t.Helper()
	text, err := yaml.Marshal(pod)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
