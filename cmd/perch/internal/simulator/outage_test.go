package simulator

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
)

// runOutage runs a test on a control plane with rollout slots. The invariants do not allow for a change without a slot.
func runOutage(t *testing.T, lab *lab, name string, nodes int, test func(w *world, push, expect func(version string))) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, lab, start{
				nodes: nodes, found: true, runs: "1", keen: true, groups: oneGroup, content: content{"etcd": "1", "kube-apiserver": "1"},
				skipsRehearsals: [3]bool{true, true, true}, usesSlotsAlone: true, ignoresInvariants: true,
			}, true)
			defer w.end()
			w.arrive(w.newest)
			time.Sleep(15 * time.Minute)
			push := func(version string) { w.pushAndSync(content{"etcd": "1", "kube-apiserver": version}, w.nodes...) }
			test(w, push, func(want string) {
				t.Helper()
				if got := w.nodes[0].installedVersion(apiServerFile); got != want {
					t.Fatalf("the API server has version %q, want %q\n%s", got, want, w.told())
				}
			})
		})
	})
}

func (w *world) breakAPIServers() {
	for _, n := range w.nodes {
		n.kubelet.Break(apiServerFile, time.Hour)
	}
}

func TestAgent_FixesTheOnlyAPIServer(t *testing.T) {
	lab := newLab(t)
	runOutage(t, lab, "a commit that arrives during the outage needs no slot after two minutes", 1, func(w *world, push, expect func(string)) {
		w.breakAPIServers()
		push("3")
		time.Sleep(110 * time.Second)
		expect("1")
		for range 150 {
			if time.Sleep(time.Second); w.nodes[0].installedVersion(apiServerFile) == "3" {
				break
			}
		}
		expect("3")
	})
	runOutage(t, lab, "a commit that was already waiting is no fix", 1, func(w *world, push, expect func(string)) {
		w.nodes[0].inject(func(f *faults) { f.cut = true })
		push("3")
		time.Sleep(time.Minute)
		w.breakAPIServers()
		for range 100 {
			time.Sleep(10 * time.Second)
			expect("1")
		}
	})
	runOutage(t, lab, "a node with peers keeps waiting", 3, func(w *world, push, expect func(string)) {
		w.breakAPIServers()
		push("3")
		for range 100 {
			time.Sleep(10 * time.Second)
			expect("1")
		}
	})
}

// installedVersion returns the version of a manifest in the node's directory.
func (n *simNode) installedVersion(file string) string {
	data, _ := os.ReadFile(filepath.Join(n.folder(), file))
	manifest, err := fakes.Parse(file, data)
	if err != nil {
		return err.Error()
	}
	return versionOf(manifest)
}
