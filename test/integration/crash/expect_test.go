//go:build crash

package crash

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// expectation is what an undisturbed run of a scenario comes to, and so what may be on the disk on the way to it.
type expectation struct {
	scenario  scenario
	first     set // what is in the folder before
	firstBy   string
	last      set // and after
	memory    memory
	contents  map[string]map[string]bool // by file, the digests of all revisions
	stranger  []byte                     // the foreign file
	folders   []string                   // that Pods mount in place of ConfigMaps, after it
	recording map[*rig]recording         // what each rig's run did: their temporary names differ

	// unrehearsed is the expectation without a rehearsal. It is nil unless the rehearsal refuses the commit.
	unrehearsed *expectation
}

// expect prepares a scenario on all rigs and runs it on each, undisturbed.
func expect(t *testing.T, s scenario, rigs []*rig) *expectation {
	t.Helper()
	e := &expectation{scenario: s, contents: map[string]map[string]bool{}, recording: map[*rig]recording{}}
	if s.isRefused {
		unrehearsed := s
		unrehearsed.rehearses = false
		unrehearsed.isRefused = false
		e.unrehearsed = expect(t, unrehearsed, rigs[:1])
	}
	for _, r := range rigs {
		s.prepare(t, r)
		first, err := readSet(r.manifests())
		before, memoryErr := readMemory(r.state())
		if err := errors.Join(err, memoryErr); err != nil {
			t.Fatal(err)
		}
		e.first, e.firstBy = first, before.confirmed()
		e.recording[r] = record(t, r)
		e.learn(t, r)
	}
	if got := len(e.recording[rigs[0]].calls); got != len(e.recording[rigs[len(rigs)-1]].calls) {
		t.Fatalf("two undisturbed runs make a different number of calls")
	}
	if s.rehearses {
		e.requireRehearsal(t, rigs[0])
	}
	return e
}

// learn remembers where the undisturbed run led.
func (e *expectation) learn(t *testing.T, r *rig) {
	t.Helper()
	var errs [4]error
	e.last, errs[0] = readSet(r.manifests())
	e.memory, errs[1] = readMemory(r.state())
	if e.scenario.foreign {
		e.stranger, errs[2] = os.ReadFile(filepath.Join(r.manifests(), foreignFile))
	}
	e.folders, errs[3] = folders(r)
	revisions, err := os.ReadDir(filepath.Join(r.state(), "revisions"))
	if err := errors.Join(append(errs[:], err)...); err != nil {
		t.Fatal(err)
	}
	e.allow(e.first)
	for _, revision := range revisions {
		found, err := readRevision(r.state(), revision.Name())
		if err != nil {
			t.Fatal(err)
		}
		e.allow(found)
	}
	if e.memory.InFlight != nil || e.memory.confirmed() != e.last.digest() {
		t.Fatalf("%s does not end at a confirmed revision when nothing disturbs it", e.scenario.name)
	}
}

func (e *expectation) allow(s set) {
	for file, digest := range s {
		if e.contents[file] == nil {
			e.contents[file] = map[string]bool{}
		}
		e.contents[file][digest] = true
	}
}

// atAnyInstant says which promise the disk breaks as it is now.
func (e *expectation) atAnyInstant(r *rig) error {
	found, err := readSet(r.manifests())
	if err != nil {
		return err
	}
	for file, digest := range found {
		if !e.contents[file][digest] {
			return fmt.Errorf("%s has a content that no revision has", file)
		}
		if err := filesOf(r, file); err != nil {
			return err
		}
	}
	if _, err := folders(r); err != nil {
		return err
	}
	for file := range e.first {
		if _, stays := e.last[file]; stays && found[file] == "" {
			if file == "old.yaml" && e.scenario.commit == "bad" {
				continue // it makes way for the Pod that takes its port, and comes back
			}
			return fmt.Errorf("%s is gone", file)
		}
	}
	if len(found) == 0 && len(e.first) > 0 {
		return errors.New("the folder is empty")
	}
	if e.scenario.foreign {
		if data, err := os.ReadFile(filepath.Join(r.manifests(), foreignFile)); err != nil || !bytes.Equal(data, e.stranger) {
			return fmt.Errorf("the foreign file was touched: %v: %q", err, data)
		}
	}
	return e.onARecordedWay(r, found)
}

// onARecordedWay says whether the node is somewhere that state.json does not tell of, or tells of something that is not there.
func (e *expectation) onARecordedWay(r *rig, found set) error {
	m, err := readMemory(r.state())
	if err != nil {
		return err
	}
	for _, digest := range m.named() {
		if _, err := readRevision(r.state(), digest); err != nil {
			return fmt.Errorf("state.json names a revision that is not there: %w", err)
		}
	}
	untouched := found.digest() == e.first.digest() && m.confirmed() == e.firstBy
	if m.InFlight == nil && found.digest() != m.confirmed() && !untouched {
		return fmt.Errorf("the folder has %s, and no change is recorded that leads there; confirmed is %.12s", found, m.confirmed())
	}
	return nil
}

// atTheEnd says in what a node differs from one that nothing disturbed.
func (e *expectation) atTheEnd(r *rig) error {
	if err := errors.Join(e.atTheLastRevision(r), checkRehearsalIsRemoved(r)); err != nil {
		return err
	}
	m, err := readMemory(r.state())
	if err != nil {
		return err
	}
	if !same(m.Rejected, e.memory.Rejected) || !same(m.Deferred, e.memory.Deferred) {
		return fmt.Errorf("blocked are %v and backing off %v, want %v and %v", m.Rejected, m.Deferred, e.memory.Rejected, e.memory.Deferred)
	}
	if *m.Confirmed != *e.memory.Confirmed && e.memory.Confirmed.Commit != "" {
		return fmt.Errorf("confirmed is %v, want %v", *m.Confirmed, *e.memory.Confirmed)
	}
	left, err := leftovers(r.node())
	if err == nil && len(left) > 0 {
		err = fmt.Errorf("left behind: %v", left)
	}
	if mounted, _ := folders(r); err == nil && !slices.Equal(mounted, e.folders) {
		err = fmt.Errorf("the folders that Pods mount are %.12q, want %.12q", mounted, e.folders)
	}
	return err
}

// atTheLastRevision is what holds as soon as a change is finished.
func (e *expectation) atTheLastRevision(r *rig) error {
	if err := e.atAnyInstant(r); err != nil {
		return err
	}
	found, err := readSet(r.manifests())
	m, memoryErr := readMemory(r.state())
	switch {
	case err != nil || memoryErr != nil:
		return errors.Join(err, memoryErr)
	case m.InFlight != nil:
		return errors.New("a change is still open")
	case found.digest() != e.last.digest():
		return fmt.Errorf("the folder has %s, want %s", found, e.last)
	case m.confirmed() != e.memory.confirmed():
		return fmt.Errorf("confirmed is %.12s, want %.12s", m.confirmed(), e.memory.confirmed())
	}
	return nil
}

func same(a, b []origin) bool { return within(a, b) && within(b, a) }

// within reports whether each revision of one list is in the other.
func within(some, all []origin) bool {
	known := map[string]bool{}
	for _, one := range all {
		known[one.Digest] = true
	}
	for _, one := range some {
		if !known[one.Digest] {
			return false
		}
	}
	return true
}
