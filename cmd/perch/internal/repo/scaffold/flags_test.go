package scaffold

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/render"
)

// Importing a fleet takes seconds, so the shard scaffold-variables runs most of the seeds.
var importedFleets = flag.Int("imported-fleets", 1, "number of random fleets to import with node variables")

// The nodes of each fleet differ in their flags, volumes and Pods, and some are imported a second time after a change.
func TestImport_AnyFlagInBaseReachesEveryNode(t *testing.T) {
	for seed := range *importedFleets {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 2))
			f := testFleet{t, filepath.Join(t.TempDir(), "fleet")}
			cluster := clusters[random.IntN(len(clusters))]
			order := nodes()
			random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
			for _, node := range append(order, order[random.IntN(len(order))]) {
				f.adopt(node, varyManifests(t, random, kubeadmFiles(t, cluster, node), node))
			}
			for name, text := range f.files() {
				if strings.HasSuffix(name, "-patch.yaml") && (strings.Contains(text, "op:") || strings.Contains(text, "command")) {
					t.Errorf("%s patches flags or list positions:\n%s", name, text)
				}
			}
			before := map[string]render.Manifests{}
			for _, node := range order {
				before[node] = f.render(node)
			}
			added := insertFlags(f, random)
			for _, node := range order {
				wantAddedFlags(t, node, before[node], f.render(node), added)
			}
		})
	}
}

// varyManifests changes the Pods as the operators of different nodes might have.
func varyManifests(t *testing.T, random *rand.Rand, files map[string]string, node string) map[string]string {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		pod, err := edit.DecodeFields([]byte(files[name]))
		if err != nil {
			t.Fatal(err)
		}
		spec := asMap(pod["spec"])
		container := asMap(asList(spec["containers"])[0])
		command := asList(container["command"])
		for range random.IntN(5) {
			i := 1 + random.IntN(len(command)-1)
			item := command[i]
			switch random.IntN(8) {
			case 0:
				command = slices.Delete(command, i, i+1)
			case 1:
				command = slices.Insert(command, i, any(fmt.Sprintf("--extra-%d=%d", random.IntN(2), random.IntN(2))))
			case 2:
				command[i] = fmt.Sprint(flagName(fmt.Sprint(item)), "=", random.IntN(2))
			case 3:
				command = append(slices.Delete(command, i, i+1), item)
			case 4:
				command = append(command, item)
			case 5:
				command = slices.Insert(command, i, "--separate", any(node))
			case 6:
				spec["volumes"] = append(asList(spec["volumes"]), object{"name": fmt.Sprint("v", random.Uint32()), "emptyDir": object{}})
			case 7:
				container["image"] = fmt.Sprint(imageRepository(fmt.Sprint(container["image"])), ":v1.37.", random.IntN(2))
			}
		}
		container["command"] = command
		files[name] = written(t, pod)
	}
	if random.IntN(4) == 0 {
		delete(files, "kube-scheduler.yaml")
	}
	return files
}

const addedFlagPrefix = "--added-"

// insertFlags adds flags at random positions, and at the end, of each command in the base. It returns the
// flags in their order, by file name.
func insertFlags(f testFleet, random *rand.Rand) map[string][]string {
	f.Helper()
	added := map[string][]string{}
	for _, source := range readSources(os.DirFS(f.directory), baseDir).pods {
		name := path.Base(source.file)
		list := edit.FindValue(edit.FindValue(edit.FindValue(source.document.YNode(), "spec"), "containers").Content[0], "command")
		var items []*kyaml.Node
		for i, item := range list.Content {
			items = append(items, item)
			if random.IntN(2) == 0 || i == len(list.Content)-1 {
				added[name] = append(added[name], fmt.Sprint(addedFlagPrefix, i, "=x"))
				items = append(items, edit.NewStringNode(added[name][len(added[name])-1]))
			}
		}
		list.Content = items
		f.write(source.file, source.document.MustString())
	}
	return added
}

// wantAddedFlags checks that each Pod has gained exactly the added flags.
func wantAddedFlags(t *testing.T, node string, before, after render.Manifests, added map[string][]string) {
	t.Helper()
	if len(before) != len(after) {
		t.Fatalf("%s had %v, and now has %v", node, before, after)
	}
	for _, old := range before {
		pod := after.Of(old.File).Pod.DeepCopy()
		var got, rest []string
		for _, argument := range pod.Spec.Containers[0].Command {
			if strings.HasPrefix(argument, addedFlagPrefix) {
				got = append(got, argument)
			} else {
				rest = append(rest, argument)
			}
		}
		pod.Spec.Containers[0].Command = rest
		if !slices.Equal(got, added[old.File]) || !reflect.DeepEqual(pod, old.Pod) {
			t.Errorf("%s on %s gained %v, want %v and no other change:\n%s", old, node, got, added[old.File], after.Of(old.File).Data)
		}
	}
}
