package scaffold

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/render"
)

var fleets = flag.Int("fleets", 2, "how many random fleets to make and edit")

type object = map[string]any

// Whatever the nodes of a fleet run, each renders its own Pods. An edit of base reaches every node, or is an error.
func TestAnyEditOfBaseReachesAllNodesOrIsAnError(t *testing.T) {
	reached := 0
	for seed := range *fleets {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 1))
			folder, inPlace := newRandomFleet(t, random, growLegacy)
			before := map[string]render.Manifests{}
			for _, node := range slices.Sorted(maps.Keys(inPlace)) {
				before[node] = wantNoChange(t, folder, node, inPlace[node])
			}
			if err := CheckBase(os.DirFS(folder)); err != nil {
				t.Errorf("what has just been made: %v", err)
			}
			for range 4 {
				reached += editBase(t, random, folder, before)
			}
		})
	}
	if reached == 0 {
		t.Error("no edit reached a node")
	}
}

// newRandomFleet imports nodes with random Pods. It returns the repository, and the manifest directory of each node.
func newRandomFleet(t *testing.T, random *rand.Rand, grow func(*testing.T, string, string, render.Manifests) Repository) (string, map[string]string) {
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

// editBase changes one Pod of base, undoes that, and returns how many nodes the change reached: those that have the Pod and render without
// an error.
func editBase(t *testing.T, random *rand.Rand, folder string, before map[string]render.Manifests) (reached int) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(folder, "base", "[av]*.yaml"))
	if len(files) == 0 {
		return 0
	}
	file := files[random.IntN(len(files))]
	old, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var pod object
	if err := yaml.Unmarshal(old, &pod); err != nil {
		t.Fatal(err)
	}
	editRandomly(random, pod)
	text := written(t, pod)
	put(t, folder, "base/"+filepath.Base(file), text)
	defer put(t, folder, "base/"+filepath.Base(file), string(old))
	if CheckBase(os.DirFS(folder)) != nil {
		return 0
	}
	change := changed(old, []byte(text))
	for node, set := range before {
		had := set.Of(filepath.Base(file))
		after, err := render.Overlays(t.Context(), os.DirFS(folder), []string{"overlays/" + node}, node)
		if err != nil || had == nil || had.Overlay == "" {
			continue
		}
		has := after.Of(had.File)
		if has == nil {
			t.Errorf("%s has lost %s", node, had.File)
			continue
		}
		if got := changed(had.Content(), has.Content()); !reflect.DeepEqual(got, change) {
			t.Errorf("base is changed by %v, %s by %v:\n%s", change, node, got, text)
		}
		reached++
	}
	return reached
}

// editRandomly makes a change as people do.
func editRandomly(random *rand.Rand, pod object) {
	metadata, spec := pod["metadata"].(object), pod["spec"].(object)
	containers := spec["containers"].([]any)
	c := containers[random.IntN(len(containers))].(object)
	env, _ := c["env"].([]any)
	args := c["args"].([]any)
	switch random.IntN(16) {
	case 0:
		c["env"] = append(env, object{"name": "NODE_ROLE", "value": "edited"})
	case 1:
		c["env"] = append([]any{object{"name": "MY_NODE", "value": "edited"}}, env...)
	case 2:
		c["args"] = slices.Insert(args, random.IntN(len(args)+1), any("--also=--node=edited"))
	case 3:
		c["image"] = "example.com/edited:1"
	case 4:
		c["workingDir"] = "/edited"
	case 5:
		args[0] = "--node=edited"
	case 6:
		c["env"] = []any{object{"name": "NODE", "value": "edited"}}
	case 7:
		c["resources"] = object{"requests": object{"cpu": "1"}, "limits": object{"example.com/edited": "1"}}
	case 8:
		delete(c, "env")
	case 9:
		i := random.IntN(len(args))
		c["args"] = slices.Delete(args, i, i+1)
	case 10:
		spec["containers"] = slices.Insert(containers, random.IntN(len(containers)+1), any(object{"name": "my-" + c["name"].(string), "image": "example.com/b:1",
			"args": []any{"--node=edited"}, "env": []any{object{"name": "NODE", "value": "edited"}}}))
	case 11:
		metadata["annotations"] = object{"example.com/b": "edited"}
	case 12:
		metadata["labels"] = object{"edited": "true"}
	case 13:
		spec["hostname"] = "edited"
	case 14:
		spec["volumes"] = []any{object{"name": "edited", "emptyDir": object{}}}
		c["volumeMounts"] = []any{object{"name": "edited", "mountPath": "/edited"}}
	case 15:
		spec["hostNetwork"] = true
	}
}

// changed counts how often each value of a Pod was added or removed, by its field, wherever in a list it is. The names of nodes count as
// equal.
func changed(before, after []byte) map[string]int {
	count := map[string]int{}
	for i, text := range [][]byte{before, after} {
		var pod any
		if err := yaml.Unmarshal(text, &pod); err != nil {
			panic(err)
		}
		leaves("", pod, func(leaf string) { count[leaf] += 2*i - 1 })
	}
	maps.DeleteFunc(count, func(_ string, n int) bool { return n == 0 })
	return count
}

var nodeName = regexp.MustCompile(`(/?cp-[0-9](-x)?|PER-NODE)$`)

func leaves(path string, value any, visit func(string)) {
	switch value := value.(type) {
	case object:
		for key, v := range value {
			leaves(path+"."+key, v, visit)
		}
	case []any:
		for _, v := range value {
			leaves(path+"[]", v, visit)
		}
	default:
		visit(path + "=" + nodeName.ReplaceAllString(fmt.Sprint(value), "NODE"))
	}
}

// The usual next edit: a new flag in base, at any place of the list, reaches all nodes.
func TestFlagsCanBeAddedToAndRemovedFromBase(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "fleet")
	for _, node := range nodes() {
		growLegacy(t, folder, node, manifestsIn(t, filepath.Join("testdata/kubeadm/1.37", node), node))
	}
	edit := func(file, old, next string) {
		t.Helper()
		path := filepath.Join(folder, file)
		data, err := os.ReadFile(path)
		if err != nil || strings.Count(string(data), old) != 1 {
			t.Fatalf("%s: %q is there %d times, error %v", file, old, strings.Count(string(data), old), err)
		}
		if err := os.WriteFile(path, []byte(strings.Replace(string(data), old, next, 1)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	edit("base/kube-apiserver.yaml", "    - kube-apiserver\n", "    - kube-apiserver\n    # says more\n    - --v=3\n")
	edit("base/kube-apiserver.yaml", "    - --advertise-address=PER-NODE\n", "    # each node's\n    - --advertise-address=PER-NODE\n    - --event-ttl=2h\n")
	edit("base/etcd.yaml", "    - --watch-progress-notify-interval=5s\n", "    - --watch-progress-notify-interval=5s\n    - --max-txn-ops=256\n")
	for i, node := range nodes() {
		set := rendered(t, folder, node)
		server := set.Of("kube-apiserver.yaml").Pod.Spec.Containers[0].Command
		want := []string{"kube-apiserver", "--v=3", "--advertise-address=192.0.2.1" + string(rune('1'+i)), "--event-ttl=2h"}
		if !slices.Equal(server[:4], want) {
			t.Errorf("%s runs %v, want %v", node, server[:4], want)
		}
		if etcd := set.Of("etcd.yaml").Pod.Spec.Containers[0].Command; etcd[len(etcd)-1] != "--max-txn-ops=256" {
			t.Errorf("%s runs %v", node, etcd)
		}
	}
	// Where a patch uses indices, a new flag before them is an error, and never another Pod.
	edit("base/etcd.yaml", "    - etcd\n", "    - etcd\n    - --logger=zap\n")
	if _, err := render.Overlays(t.Context(), os.DirFS(folder), []string{"overlays/cp-1"}, "cp-1"); err != nil {
		t.Errorf("cp-1 has no patch: %v", err)
	}
	if _, err := render.Overlays(t.Context(), os.DirFS(folder), []string{"overlays/cp-2"}, "cp-2"); err == nil || !strings.Contains(err.Error(), "test") {
		t.Errorf("error %v, want that of the patch's test", err)
	}
}
