package simulator

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/state"
)

// boots is a power cut, after which something may be done to what is on the disk before the machine starts again.
func (n *simNode) boots(stored func()) {
	n.mutex.Lock()
	n.die()
	stored()
	n.mutex.Unlock()
	n.kubelet.Reboot()
}

// forgets leaves of the state what the first release stores.
func (n *simNode) forgets() {
	if os.Remove(filepath.Join(n.state(), "own.json")) != nil {
		return
	}
	n.unsure = pods
	for pod := range n.found { // The first release owns every manifest that it has written.
		if text, _ := os.ReadFile(filepath.Join(n.folder(), pod+".yaml")); bytes.Contains(text, []byte("perch/digest")) {
			delete(n.found, pod)
		}
	}
}

var times = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`)

// jumps has the clock go forward: all that was stored is older by as much. Back, if it is negative.
func (n *simNode) jumps(by time.Duration) {
	n.memory = newMemory()
	n.pardoned[""] = time.Now().Add(24 * 365 * time.Hour) // whose times those are nobody can tell any more
	err := filepath.WalkDir(n.state(), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := os.Remove(path); err != nil { // the next one is another file
			return err
		}
		return os.WriteFile(path, times.ReplaceAllFunc(content, func(at []byte) []byte {
			if then, err := time.Parse(time.RFC3339Nano, string(at)); err == nil && !then.IsZero() {
				return []byte(then.Add(-by).Format(time.RFC3339Nano))
			}
			return at
		}), 0o600)
	})
	if err != nil {
		n.world.t.Error(err)
	}
}

// dates gives the revisions that the disk has dated by the real clock the simulated time: which of them is pruned first goes by that.
func (n *simNode) dates() {
	folder, now := filepath.Join(n.state(), "revisions"), time.Now()
	revisions, _ := os.ReadDir(folder) // there may be none yet
	for _, revision := range revisions {
		if info, err := revision.Info(); err == nil && info.ModTime().After(now) {
			if err := os.Chtimes(filepath.Join(folder, revision.Name()), now, now); err != nil {
				n.world.t.Error(err)
			}
		}
	}
}

// ages has the disk keep as many revisions as it may, from long ago.
func (n *simNode) ages() {
	store, err := state.Open(n.state())
	if err != nil {
		n.world.t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // only the lock is given back
	for i := range 10 {
		old := n.world.begin.content.on(n.name).with(event{a: 2})
		old["web"], old[withFiles] = fmt.Sprint("0.", i), fmt.Sprint("0.", i)
		commit := fmt.Sprintf("%040d", i)
		n.world.commits.Store(commit, old)
		revision := state.Revision{Origin: state.Origin{Commit: commit, Subject: "long ago", Time: time.Now().Add(time.Duration(i-2000) * time.Hour)}}
		for _, pod := range slices.Sorted(maps.Keys(old)) {
			text := manifestOf(pod, old[pod])
			if pod == standInPod {
				text = standInManifestOf(old[pod])
			}
			manifest, err := fakes.Parse(pod+".yaml", []byte(text))
			if pod == withFiles {
				manifest, err = mountedOf(old[pod])
			}
			if err != nil {
				n.world.t.Fatal(err)
			}
			revision.Manifests = append(revision.Manifests, manifest)
		}
		revision.Digest = revision.Manifests.Digest()
		if err := store.Stage(revision); err != nil {
			n.world.t.Fatal(err)
		}
	}
}

// firstRelease is the folder with what that has stored, and storedAt when it did.
const firstRelease = "../../../../sync/state/testdata/format-1"

var storedAt = time.Date(2026, 12, 18, 17, 0, 0, 0, time.UTC)

// inherits has the node run what the first release has left there: an operator holds it at a revision, and one of its Pods besides.
func (n *simNode) inherits() {
	if err := os.CopyFS(n.state(), os.DirFS(firstRelease)); err != nil {
		n.world.t.Fatal(err)
	}
	n.jumps(time.Until(storedAt))
	n.memory = newMemory()
	n.unsure = pods
	store, err := state.OpenReadOnly(n.state())
	if err != nil {
		n.world.t.Fatal(err)
	}
	stored := store.State()
	revision, err := store.Load(stored.Confirmed.Digest)
	if err != nil {
		n.world.t.Fatal(err)
	}
	for _, manifest := range revision.Manifests {
		n.write(manifest.File, string(manifest.Bytes(stored.Attempt)))
	}
}
