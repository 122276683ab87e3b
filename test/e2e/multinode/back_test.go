//go:build e2efleet

package multinode

import (
	"strings"
	"sync"
	"testing"
	"time"
)

// allGoBack has an operator tell all three nodes at the same moment to go back from a change of etcd. Nobody waits for a rollout slot then, and still no two members
// are taken down together.
func (w *world) allGoBack(t *testing.T) {
	before := w.digests()
	w.git.AddFlag("etcd", "--max-snapshots=6")
	w.commit = w.git.Push("an etcd that keeps one more snapshot")
	w.awaitAll(w.commit, 6*time.Minute)
	o := w.Observe()
	var told sync.WaitGroup
	for _, m := range w.Nodes {
		told.Go(func() {
			if err := w.command(limit(t, time.Minute), m, "rollback", "--wait=false", "--reason", "the disks fill up"); err != nil {
				t.Error(err)
			}
		})
	}
	told.Wait()
	w.await(6*time.Minute, "all are back", func() bool { return w.digests() == before })
	o.Stop(t)
	if o.Quorum.Fewest() < 2 {
		t.Errorf("%d etcd members were up at the worst", o.Quorum.Fewest())
	}
	w.git.Edit("etcd", "    - --max-snapshots=6\n", "")
	w.commit = w.git.Push("what they went back to")
	for _, m := range w.Nodes {
		if err := w.command(limit(t, time.Minute), m, "release"); err != nil {
			t.Error(err)
		}
	}
	w.awaitAll(w.commit, 2*time.Minute) // nothing has to be restarted for it
}

// digests are those of the revisions that the nodes run; of a node that changes there is none.
func (w *world) digests() string {
	w.t.Helper()
	var all []string
	for _, m := range w.Nodes {
		r, err := m.Remembers()
		if err != nil {
			w.t.Fatal(err)
		}
		if r.InFlight == nil && r.Confirmed != nil {
			all = append(all, r.Confirmed.Digest)
		}
	}
	return strings.Join(all, " ")
}
