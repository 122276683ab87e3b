package simulator

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
)

var simulateHistories = flag.Uint64("simulate.histories", 3, "how many sequences are played again with a history of one record")

// The history is for display only: its length must not change what any node writes to its manifest directory.
func TestHistory_LengthChangesNoManifest(t *testing.T) {
	lab := newLab(t)
	writes := recordManifestWrites(lab)
	for seed := *simulateFrom; seed < *simulateFrom+*simulateHistories; seed++ {
		begin := startOf(seed)
		events := append(sequence(seed), drawRollbacks(seed)...)
		if broken := lab.playFrom(t, begin, events, false).broken; broken != "" {
			t.Error(lab.shortest(t, seed, events, broken))
		}
		want := writes.take()

		begin.limits.State.Records = 1
		begin.ignoresInvariants = true // Their observers read the history.
		lab.playFrom(t, begin, events, false)
		if got := writes.take(); got != want {
			t.Errorf("seed %d: the manifests with the full history and with one record differ at %s", seed, parting(want, got))
		}
	}
}

// drawRollbacks returns events in which an operator rolls back after several changes. Few ordinary sequences have any.
func drawRollbacks(seed uint64) []event {
	r := rand.New(rand.NewPCG(seed, 2))
	changes := []string{"push", "push something else", "push something else", "revert", "edit a manifest", "put a Pod there by hand"}
	var events []event
	add := func(what string, node int) {
		after := 5*time.Minute + time.Duration(1+r.IntN(999))*time.Millisecond
		events = append(events, event{after: after, what: what, node: node, a: r.IntN(1000), b: r.IntN(1000)})
	}
	for range 2 {
		node := 2 * r.IntN(2) // the nodes are told of a push only if this is even
		for range 2 + r.IntN(3) {
			add(changes[r.IntN(len(changes))], node)
		}
		add("roll back", node)
		add("release", node)
	}
	return events
}

// manifestWrites records the content of each node's manifest directory after every write by its agent.
type manifestWrites struct {
	t      *testing.T
	mutex  sync.Mutex
	byNode map[string][]string
}

// recordManifestWrites extends the lab's disk hook. The lab must play one world at a time.
func recordManifestWrites(l *lab) *manifestWrites {
	writes := &manifestWrites{t: l.t, byNode: map[string][]string{}}
	next := durable.FaultHook
	durable.FaultHook = func(path string) error {
		if filepath.Base(path) == "manifests" { // the directory is synced after each rename or removal
			writes.record(path)
		}
		return next(path)
	}
	l.t.Cleanup(func() { durable.FaultHook = next })
	return writes
}

func (m *manifestWrites) record(dir string) {
	node, _, _ := strings.Cut(filepath.Base(filepath.Dir(dir)), "-")
	entries, err := os.ReadDir(dir)
	if err != nil {
		m.t.Error(err)
	}
	line := node + ":"
	for _, entry := range entries {
		if !isPermanentEntry(entry.Name()) {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			m.t.Error(err)
		}
		line += fmt.Sprintf(" %s=%.4x", entry.Name(), sha256.Sum256(data))
	}
	m.mutex.Lock()
	defer m.mutex.Unlock()
	m.byNode[node] = append(m.byNode[node], line)
}

// take returns one line for each write since the last call, node by node.
func (m *manifestWrites) take() string {
	m.mutex.Lock()
	defer m.mutex.Unlock()
	var lines []string
	for _, node := range slices.Sorted(maps.Keys(m.byNode)) {
		lines = append(lines, m.byNode[node]...)
	}
	clear(m.byNode)
	return strings.Join(lines, "\n")
}
