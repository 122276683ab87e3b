//go:build crash

package crash

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/integration/crash/powercut"
)

// losses are what a power cut may take of what was not synced. Two folders may lie on two disks, and even on one of them
// nothing says that the names of one get to the disk before those of the other.
var losses = []powercut.Loss{
	{Name: "all that was not synced is lost", Data: true, In: func(string) bool { return true }},
	{Name: "contents that were not synced are lost", Data: true},
	{Name: "names that were not synced are lost", In: func(string) bool { return true }},
	{Name: "names in the state folder that were not synced are lost", In: inState},
	{Name: "names among the files of ConfigMaps that were not synced are lost", In: func(folder string) bool { return strings.HasPrefix(folder, "volumes") }},
	{Name: "names in etcd's directories that were not synced are lost", In: func(dir string) bool { return strings.HasPrefix(dir, "etcd") }},
	{Name: "names in the manifest folder that were not synced are lost", In: func(folder string) bool { return folder == "manifests" }},
}

func inState(folder string) bool { return folder == "state" || strings.HasPrefix(folder, "state/") }

// cut is a moment at which the power goes, and what that takes.
type cut struct {
	before int // the number of the call that is not made any more
	loss   powercut.Loss
}

// cuts are all moments and losses that leave different disks; seen is how many there are in all.
func cuts(t *testing.T, r *rig, recorded recording) (all []cut, seen int) {
	t.Helper()
	known := map[string]bool{}
	for number := 1; number <= len(recorded.calls)+1; number++ {
		disk, err := recorded.until(r, number)
		if err != nil {
			t.Fatal(err)
		}
		for _, loss := range losses {
			left := disk.After(loss)
			seen++
			if print := fingerprint(left); !known[print] {
				known[print] = true
				all = append(all, cut{number, loss})
			}
		}
	}
	return all, seen
}

func fingerprint(left map[string]string) string {
	var b strings.Builder
	for _, path := range slices.Sorted(maps.Keys(left)) {
		fmt.Fprintf(&b, "%q %q\n", path, left[path])
	}
	return b.String()
}

// until is the disk as it was before a call, with what was not safe by then.
func (recorded recording) until(r *rig, number int) (*powercut.Disk, error) {
	disk, err := powercut.Read(r.kept())
	if err != nil {
		return nil, err
	}
	disk.HasAtomicRenames = r.movesDirectories
	for _, s := range recorded.steps {
		if s.Number >= number {
			continue
		}
		if err := s.apply(disk); err != nil {
			return nil, err
		}
	}
	return disk, nil
}

// materialise makes a rig's node what a power cut leaves of it.
func (c cut) materialise(r *rig, recorded recording) error {
	disk, err := recorded.until(r, c.before)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(r.node()); err != nil {
		return err
	}
	return powercut.Materialise(r.node(), disk.After(c.loss))
}

func (e *expectation) powerCuts(t *testing.T, like *rig) []point {
	t.Helper()
	var points []point
	recorded := e.recording[like]
	all, seen := cuts(t, like, recorded)
	t.Logf("%d moments and losses leave %d different disks", seen, len(all))
	for _, c := range all {
		when := "at the end"
		if c.before <= len(recorded.calls) {
			when = "before " + recorded.calls[c.before-1].String()
		}
		points = append(points, point{fmt.Sprintf("power cut %s: %s", when, c.loss.Name), func(r *rig) error {
			if err := c.materialise(r, e.recording[r]); err != nil {
				return err
			}
			return e.startAgain(r)
		}})
	}
	return points
}

// The power cuts prove nothing if the model of the disk forgives. So it is shown runs in which perch does not sync
// something, and each time it has to find a disk that breaks a promise.
func TestAMissingSyncIsFound(t *testing.T) {
	r := rigs(t)[0]
	e := expect(t, upgrade, []*rig{r})
	if err := e.firstBroken(t, r, e.recording[r]); err != nil {
		t.Errorf("with all its syncs: %v", err)
	}
	for name, forgotten := range forgettable {
		if err := e.firstBroken(t, r, e.recording[r].without(forgotten)); err == nil {
			t.Errorf("no power cut is found to break a promise although perch does not sync %s", name)
		} else {
			t.Logf("without a sync of %s: %v", name, err)
		}
	}
}

// forgettable are the syncs that perch must not leave out.
var forgettable = map[string]func(step) bool{
	"any folder":             func(s step) bool { return s.folder },
	"the state folder":       func(s step) bool { return s.Path == "state" },
	"the manifest folder":    func(s step) bool { return s.Path == "manifests" },
	"the revisions' folder":  func(s step) bool { return s.Path == "state/revisions" },
	"a revision's folder":    func(s step) bool { return s.folder && strings.HasPrefix(s.Path, "state/revisions/") },
	"any file":               func(s step) bool { return !s.folder },
	"manifests":              func(s step) bool { return strings.HasPrefix(s.Path, "manifests/") },
	"state.json":             func(s step) bool { return strings.HasPrefix(s.Path, "state/.state.json") },
	"files of ConfigMaps":    func(s step) bool { return !s.folder && strings.HasPrefix(s.Path, "volumes/") },
	"their folder":           func(s step) bool { return s.Path == "volumes" },
	"a revision's manifests": func(s step) bool { return !s.folder && strings.HasPrefix(s.Path, "state/revisions/") },
}

// without is the recording of a perch that does not make some syncs.
func (recorded recording) without(forgotten func(step) bool) recording {
	recorded.steps = slices.DeleteFunc(slices.Clone(recorded.steps), func(s step) bool { return s.isSync() && forgotten(s) })
	return recorded
}

// firstBroken is the first promise that a power cut breaks, or nil.
func (e *expectation) firstBroken(t *testing.T, r *rig, recorded recording) error {
	t.Helper()
	all, _ := cuts(t, r, recorded)
	for _, c := range all {
		if err := c.materialise(r, recorded); err != nil {
			t.Fatal(err)
		}
		if err := e.atAnyInstant(r); err != nil {
			return fmt.Errorf("power cut before call %d, %s: %w", c.before, c.loss.Name, err)
		}
	}
	return nil
}
