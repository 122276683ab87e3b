package simulator

import (
	"context"
	"errors"
	"flag"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/assembly"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// This file runs backups, automatic defragmentation and the lockout check beside changes. Drills need a real etcd, and are off.

var simulateMaintenance = flag.Int("simulate.maintenance", 3, "number of seeds with backups, defragmentation and commits that lock the kubelet out")

const maintenanceConfiguration = `backup: {schedule: "@every 20m"}
`

const (
	backupStreamDuration = 25 * time.Second
	// maxBackupOverlap is how long a backup may stream after a change has begun. etcd does not shut down meanwhile.
	maxBackupOverlap = time.Second
	// maxFixDuration is the time that a commit may take to reach three nodes beside backups and defragmentation.
	maxFixDuration = 30 * time.Minute
)

// maintenance observes the backups of a world.
type maintenance struct {
	database    []byte
	isStreaming [3]atomic.Bool
}

// maintenanceKey marks the context of the backups, which tells their snapshots from those of a change.
type maintenanceKey struct{}

func (p *process) startMaintenance(ctx context.Context, assembled *assembly.Node) (stop func()) {
	if p.node.world.begin.maintenance == nil {
		return func() {}
	}
	return wait.Go(context.WithValue(ctx, maintenanceKey{}, true), func(ctx context.Context) {
		assembled.MaintainEtcd(ctx, func(*state.EtcdObservation) {})
	})
}

// isMaintenanceWrite reports whether a file belongs to the backups or to the monitor of etcd, which run beside the loop.
func isMaintenanceWrite(path string) bool {
	return strings.HasPrefix(path, "state/backup") || strings.HasPrefix(path, "state/etcd-") || path == "state/defragmentation.json"
}

func (m *maintenance) attach(w *world) {
	w.etcd.Database = m.database
	w.etcd.OnSnapshot = func(ctx context.Context, node int) error {
		if ctx.Value(maintenanceKey{}) == nil {
			return nil
		}
		return m.stream(ctx, w.nodes[node])
	}
}

// stream takes as long as the snapshot of a large database, and checks that it makes way for a change.
func (m *maintenance) stream(ctx context.Context, n *simNode) error {
	m.isStreaming[n.index].Store(true)
	defer m.isStreaming[n.index].Store(false)
	wasChanging := false
	for end := time.Now().Add(backupStreamDuration); time.Now().Before(end); {
		if !wait.Sleep(ctx, maxBackupOverlap+aside) {
			return context.Cause(ctx)
		}
		stored, err := n.stores()
		isChanging := err == nil && stored.InProgress != nil && stored.InProgress.Problem() == ""
		if wasChanging && isChanging {
			n.world.fault("backup: node %s keeps streaming a snapshot during a change", n.name)
		}
		wasChanging = isChanging
	}
	return nil
}

// newDatabase returns the smallest file that counts as a database of etcd.
func newDatabase(t *testing.T) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte("key"))
		return err
	})
	closeErr := db.Close()
	data, readErr := os.ReadFile(path)
	if err := errors.Join(err, closeErr, readErr); err != nil {
		t.Fatal(err)
	}
	return data
}

func TestFleet_MaintainsEtcdBesideChanges(t *testing.T) {
	database := newDatabase(t)
	playSeeds(t, listSeeds(*simulateMaintenance, failedMaintenanceSeeds), "-simulate.maintenance", func(t *testing.T, l *lab, seed uint64) (string, string) {
		return playMaintenance(t, l, seed, &maintenance{database: database})
	})
}

func playMaintenance(t *testing.T, l *lab, seed uint64, m *maintenance) (broken, story string) {
	random := rand.New(rand.NewPCG(seed, 7))
	begin := start{nodes: 3, found: true, runs: "7", keen: true, skipsRehearsals: [3]bool{true, true, true}, maintenance: m}
	begin.content = content{"etcd": "7:defragments", "kube-apiserver": "7", "web": "7"}
	begin.groups = []string{oneFirst, oneGroup}[random.IntN(2)]
	w := newWorld(t, l, begin, true)
	defer w.end()
	w.arrive(w.newest)
	stopWatching := wait.Go(w.ctx, w.watchMembers)
	defer stopWatching()
	push := func(pod, version string) {
		next := maps.Clone(w.content)
		next[pod] = version
		w.pushAndSync(next, w.nodes...)
	}
	fragment := func() {
		for _, n := range w.nodes {
			w.etcd.Fragment(n.index)
		}
		time.Sleep(time.Duration(random.IntN(4*60))*time.Second + apart)
	}

	// The first node begins this change during its backup.
	for deadline := time.Now().Add(time.Hour); !m.isStreaming[0].Load(); time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			w.fault("backup: node %s takes none", w.nodes[0].name)
			return w.broken(), w.told()
		}
	}
	isFragmentedEarly := random.IntN(2) == 0
	push("kube-apiserver", []string{"8:locks", "8:bad"}[seed%2])
	failing := w.newest
	if isFragmentedEarly {
		fragment()
	}
	time.Sleep(time.Duration(5+random.IntN(10)) * time.Minute)
	if !isFragmentedEarly {
		fragment()
	}
	for _, n := range w.nodes {
		if stored, err := n.stores(); err == nil && stored.Confirmed.Commit == failing {
			w.fault("lockout: node %s has confirmed an API server that does not serve its kubelet", n.name)
		}
	}

	push("kube-apiserver", "9")
	pushedAt := time.Now()
	w.do(event{what: "crash", node: random.IntN(len(w.nodes)), a: random.IntN(1000)})
	w.awaitWithoutRetry(w.newest)
	if took := time.Since(pushedAt); took > maxFixDuration {
		w.fault("fix: the commit has taken %s", took)
	}
	time.Sleep(45 * time.Minute)
	w.checkMaintenanceHasRun(pushedAt)
	return w.broken(), w.told()
}

// watchMembers checks that at most one member of etcd is down, until ctx is done.
func (w *world) watchMembers(ctx context.Context) {
	for wait.Sleep(ctx, 2*time.Second+aside) {
		if down := slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool { return n.kubelet.CheckHealth("etcd.yaml") == nil }); len(down) > 1 {
			w.fault("quorum: etcd is down on %d nodes", len(down))
		}
	}
}

// checkMaintenanceHasRun checks that each node has a backup from after a time, and has restarted once to defragment its member.
func (w *world) checkMaintenanceHasRun(since time.Time) {
	for _, n := range w.nodes {
		if record := state.ReadBackups(n.state()); record == nil || !record.Times().Backup.After(since) {
			w.fault("backup: node %s has no recent one: %+v", n.name, record)
		}
		stored, _ := n.stores() // Without a state, there is no restart.
		restarts := slices.DeleteFunc(slices.Clone(stored.Records), func(r state.Record) bool { return r.Outcome != lifecycle.Restarted })
		if len(restarts) != 1 || w.etcd.IsFragmented(n.index) {
			w.fault("defragmentation: node %s has restarted %d times, and is fragmented: %t", n.name, len(restarts), w.etcd.IsFragmented(n.index))
		}
	}
}
