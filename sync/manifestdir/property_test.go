package manifestdir_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/manifestdir"
)

// Whatever moves where, forward, after a crash, or back: the kubelet refuses nothing that is not written again, and no two Pods
// meet.
func TestEveryPlanCanBeCarriedOutOnAKubelet(t *testing.T) {
	seen, drawn := map[string]int{}, map[holder]render.Manifest{}
	for seed := range uint64(1000) {
		c := newCase(t, seed, drawn)
		k := c.kubelet(t)
		crash := c.random.IntN(6)
		for i, change := range c.plan(t, k) {
			if i == crash {
				seen["crash"]++
				break
			}
			k.carry(change)
			seen[kind(change)]++
		}
		if c.random.IntN(2) == 0 {
			c.set, c.owned = c.owned, c.set
			k.story = append(k.story, "rolled back")
			clear(k.away)
		}
		for _, change := range c.plan(t, k) {
			k.carry(change)
			seen[kind(change)]++
		}
		k.ends(c)
		if len(k.faults) > 0 {
			t.Fatalf("seed %d: %s\n%s", seed, strings.Join(k.faults, "; "), strings.Join(k.story, "\n"))
		}
	}
	for _, what := range []string{"crash", "early", "split", "add", "replace", "remove"} {
		if seen[what] < 20 {
			t.Errorf("only %d times %s: %v", seen[what], what, seen)
		}
	}
}

func kind(change manifestdir.Change) string {
	switch {
	case change.Early:
		return "early"
	case change.Action == manifestdir.Remove && change.New != nil:
		return "split"
	default:
		return string(change.Action)
	}
}

// plan makes the plan twice: it must not depend on chance.
func (c moves) plan(t *testing.T, k *kubelet) []manifestdir.Change {
	t.Helper()
	changes := k.scan().Plan(c.set, c.owned)
	for i, again := range k.scan().Plan(c.set, c.owned) {
		if again.File != changes[i].File || again.Action != changes[i].Action || again.Wave() != changes[i].Wave() {
			t.Errorf("the second plan differs at %d", i)
		}
	}
	return changes
}

// moves is one case: what a node runs, and what it is to run.
type moves struct {
	random     *rand.Rand
	set, owned render.Manifests // owned is in place at first
	foreign    bool
	drawn      map[holder]render.Manifest // spares the tests from parsing one Pod over and over
}

func newCase(t *testing.T, seed uint64, drawn map[holder]render.Manifest) moves {
	t.Helper()
	c := moves{random: rand.New(rand.NewPCG(seed, 0)), drawn: drawn}
	before := c.holders(t)
	after := c.moved(before)
	if c.random.IntN(3) == 0 {
		after = c.holders(t)
	}
	c.owned, c.set, c.foreign = c.manifests(t, before), c.manifests(t, after), c.random.IntN(4) == 0
	return c
}

// holders draws Pods that one kubelet admits, no two of which write to one folder.
func (c moves) holders(t *testing.T) []holder {
	t.Helper()
	names, dirs := c.shuffled("a", "b", "c", "d", "e", "f"), c.shuffled("/d1", "/d2", "/d3")
	var pods []holder
	for _, name := range names[:1+c.random.IntN(5)] {
		h := holder{name: name, wave: 10 * c.random.IntN(3), image: fmt.Sprint(c.random.IntN(2)), readOnly: c.random.IntN(4) == 0}
		if len(dirs) > 0 && c.random.IntN(3) == 0 {
			h.dir, dirs = dirs[0], dirs[1:]
		}
		if c.random.IntN(3) == 0 {
			h.component = c.shuffled("x", "y")[0]
		}
		for range c.random.IntN(3) {
			with := h
			with.ports += fmt.Sprint(" ", c.shuffled("", "", "0.0.0.0:", "10.0.0.1:", "10.0.0.2:", ":::")[0], 1+c.random.IntN(4), c.shuffled("", "/TCP", "/UDP")[0])
			if podcheck.FindConflicts(admitted(c.manifests(t, append(slices.Clone(pods), with)))...) == nil {
				h = with
			}
		}
		pods = append(pods, h)
	}
	return pods
}

func (c moves) shuffled(all ...string) []string {
	c.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// moved passes what some Pods hold on to others, and gives some another name.
func (c moves) moved(pods []holder) []holder {
	after := slices.Clone(pods)
	for i, from := range c.random.Perm(len(pods)) {
		after[i].ports = pods[from].ports
		if c.random.IntN(3) == 0 {
			after[i].name += "2"
		}
	}
	return after
}

func (c moves) manifests(t *testing.T, pods []holder) render.Manifests {
	t.Helper()
	var set render.Manifests
	for _, h := range pods {
		if _, known := c.drawn[h]; !known {
			c.drawn[h] = h.manifest(t)
		}
		set = append(set, c.drawn[h])
	}
	set.Sort()
	return set
}

func admitted(set render.Manifests) []*corev1.Pod {
	var pods []*corev1.Pod
	for _, manifest := range set {
		pods = append(pods, manifest.Pod)
	}
	return pods
}

// kubelet is a model of how static Pods are admitted.
type kubelet struct {
	files   map[string]render.Manifest
	foreign map[string]render.Manifest
	refused map[string]bool
	early   map[string]bool
	away    map[string]bool // removed, and to come back
	may     map[string]bool // files that may be away for a while: those of rings
	faults  []string
	story   []string
}

func (c moves) kubelet(t *testing.T) *kubelet {
	t.Helper()
	k := &kubelet{files: map[string]render.Manifest{}, refused: map[string]bool{}, early: map[string]bool{}, away: map[string]bool{},
		may: c.inRings(), foreign: map[string]render.Manifest{}}
	for _, manifest := range c.owned {
		k.files[manifest.File] = manifest
		k.story = append(k.story, "from "+string(manifest.Data))
	}
	for _, manifest := range c.set {
		k.story = append(k.story, "to "+string(manifest.Data))
	}
	if c.foreign {
		k.foreign["foreign.yaml"] = parse(t, "foreign.yaml", pod("foreign", "x"))
	}
	return k
}

// inRings finds the files whose ports or folders go round in a circle: who waits for itself.
func (c moves) inRings() map[string]bool {
	waits := map[string]map[string]bool{}
	for _, taker := range c.set {
		waits[taker.File] = map[string]bool{}
		for _, holder := range c.owned {
			if now := named(c.set, holder.File); now != nil && holder.File != taker.File && named(c.owned, taker.File) != nil {
				port := podcheck.FindConflicts(holder.Pod, taker.Pod) != nil
				dir := dirOf(holder) != "" && dirOf(holder) == dirOf(taker)
				waits[taker.File][holder.File] = port || dir
			}
		}
	}
	for k := range waits {
		for i := range waits {
			for j := range waits {
				if waits[i][k] && waits[k][j] {
					waits[i][j] = true
				}
			}
		}
	}
	rings := map[string]bool{}
	for file := range waits {
		rings[file] = waits[file][file]
	}
	return rings
}

func named(set render.Manifests, file string) *render.Manifest {
	for i := range set {
		if set[i].File == file {
			return &set[i]
		}
	}
	return nil
}

// dirOf is the folder that a Pod of these tests writes to.
func dirOf(m render.Manifest) string {
	if len(m.Pod.Spec.Volumes) == 0 || m.Pod.Spec.Containers[0].VolumeMounts[0].ReadOnly {
		return ""
	}
	return m.Pod.Spec.Volumes[0].HostPath.Path
}

// scan is what a start of perch would find in the model's folder.
func (k *kubelet) scan() manifestdir.Scan {
	found := maps.Clone(k.foreign)
	for file, manifest := range k.files {
		manifest.Stamp = render.Stamp{Digest: manifest.Digest, Attempt: 1}
		if k.early[file] {
			manifest.Stamp.Attempt = 0
		}
		found[file] = manifest
	}
	return manifestdir.ScanOf(found)
}

func (k *kubelet) fault(format string, args ...any) {
	k.faults = append(k.faults, fmt.Sprintf(format, args...))
}

// carry carries out a change, and what it ends has gone before the next one.
func (k *kubelet) carry(change manifestdir.Change) {
	k.story = append(k.story, fmt.Sprintf("%s %s early=%v", change.Action, change.File, change.Early))
	_, exists := k.files[change.File]
	if _, foreign := k.foreign[change.File]; foreign {
		k.fault("%s is not ours", change.File)
	}
	if exists != (change.Action != manifestdir.Add) {
		k.fault("%s %s, which is there: %v", change.Action, change.File, exists)
	}
	delete(k.files, change.File)
	delete(k.refused, change.File)
	delete(k.early, change.File)
	if change.Action == manifestdir.Remove {
		if len(k.files)+len(k.foreign) == 0 {
			k.fault("the folder is empty without %s", change.File)
		}
		k.away[change.File] = true
		return
	}
	if k.away[change.File] && !k.may[change.File] {
		k.fault("%s was away without need", change.File)
	}
	k.meets(change)
	k.files[change.File] = *change.New
	if change.Early {
		k.early[change.File] = true
	}
}

// meets admits a Pod beside those that run.
func (k *kubelet) meets(change manifestdir.Change) {
	for _, file := range slices.Sorted(maps.Keys(k.files)) {
		other := k.files[file]
		switch {
		case k.refused[file]:
		case podcheck.FindConflicts(other.Pod, change.New.Pod) != nil:
			k.refused[change.File] = true
			if !change.Early {
				k.fault("%s is refused beside %s", change.File, file)
			}
		case dirOf(other) != "" && dirOf(other) == dirOf(*change.New) && !change.Early:
			k.fault("%s and %s write to %s", change.File, file, dirOf(other))
		}
	}
}

// ends checks what the node has come to.
func (k *kubelet) ends(c moves) {
	if got, want := slices.Sorted(maps.Keys(k.files)), len(c.set); len(got) != want {
		k.fault("the folder holds %v", got)
	}
	for _, manifest := range c.set {
		if got, ok := k.files[manifest.File]; !ok || got.Digest != manifest.Digest || k.refused[manifest.File] || k.early[manifest.File] {
			k.fault("%s does not run as it should", manifest.File)
		}
	}
}
