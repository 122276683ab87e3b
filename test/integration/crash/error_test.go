//go:build crash

package crash

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/test/integration/crash/tracer"
)

// failures are the points at which one call fails, each of a kind.
func (e *expectation) failures(like *rig, errno unix.Errno, kind func(tracer.Call) bool) []point {
	return e.failuresOf(of(kind, e.recording[like].calls), (*rig).run, errno)
}

// of returns the calls of a kind.
func of(kind func(tracer.Call) bool, calls []tracer.Call) []tracer.Call {
	return slices.DeleteFunc(slices.Clone(calls), func(call tracer.Call) bool { return !kind(call) })
}

// readFailures are the points at which one call fails that reads the state or the manifests.
func (e *expectation) readFailures(like *rig, errno unix.Errno) []point {
	return e.failuresOf(e.recording[like].reads, (*rig).runReads, errno)
}

func (e *expectation) failuresOf(calls []tracer.Call, run runner, errno unix.Errno) []point {
	var points []point
	for _, call := range calls {
		points = append(points, point{fmt.Sprintf("%s failed with %s", call, unix.ErrnoName(errno)), func(r *rig) error {
			return e.once(r, run, call.Number, errno)
		}})
	}
	return points
}

// runner is one of a rig's ways to run the subject.
type runner func(r *rig, syncs int, observer *tracer.Observer) (ended, error)

// lasting are points from which on all calls of a kind fail until perch ends: at most so many, spread over the run.
func (e *expectation) lasting(like *rig, errno unix.Errno, kind func(tracer.Call) bool, most int) []point {
	var points []point
	for _, call := range spread(of(kind, e.recording[like].calls), most) {
		points = append(points, point{fmt.Sprintf("from %s on all failed with %s", call, unix.ErrnoName(errno)), func(r *rig) error {
			return e.throughout(r, func(c tracer.Call) bool { return c.Number >= call.Number && kind(c) }, errno)
		}})
	}
	return points
}

// needsRoom is what a full disk refuses: all but taking things away.
func needsRoom(call tracer.Call) bool {
	return !strings.HasPrefix(call.Name, "unlink") && call.Name != "rmdir"
}

// changes is what a disk refuses that has become read-only.
func changes(tracer.Call) bool { return true }

// once runs perch on a disk that refuses one call. The same process then syncs again, as it would after a poll, and has to
// land the change; then perch is started anew.
func (e *expectation) once(r *rig, run runner, number int, errno unix.Errno) error {
	expected, output, err := e.refuse(r, run, 2, func(c tracer.Call) bool { return c.Number == number }, errno)
	if err != nil {
		return err
	}
	if err := errors.Join(e.landed(r), checkRehearsalIsRemoved(r)); err != nil && !hasOutcome(output, "NoSync") {
		return fmt.Errorf("when the same process had synced again: %w; it said %s", err, output)
	}
	return expected.recover(r)
}

// throughout runs perch on a disk that goes on refusing calls until perch ends, and starts it anew on one that does not.
func (e *expectation) throughout(r *rig, refused func(tracer.Call) bool, errno unix.Errno) error {
	expected, _, err := e.refuse(r, (*rig).run, 1, refused, errno)
	if err != nil {
		return err
	}
	return expected.recover(r)
}

// refuse runs perch on a disk that refuses some calls, and returns the expectation from then on and the output.
func (e *expectation) refuse(r *rig, run runner, syncs int, refused func(tracer.Call) bool, errno unix.Errno) (*expectation, string, error) {
	if err := r.restore(); err != nil {
		return nil, "", err
	}
	some := false
	ended, err := run(r, syncs, &tracer.Observer{Enter: func(call tracer.Call) tracer.Action {
		if !refused(call) {
			return tracer.Action{}
		}
		some = true
		return tracer.Action{Fail: errno}
	}})
	if err != nil {
		return nil, "", err
	}
	if crash := ended.crash(); crash != "" {
		return nil, "", errors.New(crash)
	}
	if !some {
		return nil, "", errors.New("no call was refused")
	}
	expected, err := e.afterDiskError(r)
	if err := errors.Join(err, expected.atAnyInstant(r), expected.nothingCondemned(r)); err != nil {
		return nil, "", fmt.Errorf("when it ended: %w; it said %s", err, ended.output)
	}
	return expected, ended.output, nil
}

// landed says whether a change is open, or the node is elsewhere than at its confirmed revision.
func (e *expectation) landed(r *rig) error {
	m, err := readMemory(r.state())
	if err != nil {
		return err
	}
	found, err := readSet(r.manifests())
	if err == nil && (m.InFlight != nil || found.digest() != m.confirmed()) {
		err = fmt.Errorf("the folder has %s; confirmed is %.12s, and in progress %v", found, m.confirmed(), m.InFlight)
	}
	return err
}

// nothingCondemned says whether a revision was blamed for what the disk did.
func (e *expectation) nothingCondemned(r *rig) error {
	m, err := readMemory(r.state())
	if err == nil && !within(m.Rejected, e.memory.Rejected) {
		err = fmt.Errorf("blocked is %v", m.Rejected)
	}
	return err
}

// recover starts perch on a good disk. A revision that was rolled back without blame is backing off for ten minutes; until then
// the node is at its confirmed revision, and afterwards it is where an undisturbed one is.
func (e *expectation) recover(r *rig) error {
	for tries := 0; ; tries++ {
		ended, err := r.run(1, nil)
		if err != nil {
			return err
		}
		if crash := ended.crash(); crash != "" {
			return errors.New(crash)
		}
		m, err := readMemory(r.state())
		if err != nil {
			return err
		}
		if len(m.Deferred) == 0 || tries > 0 {
			if err := e.atTheEnd(r); err != nil {
				return fmt.Errorf("after %d starts with Git: %w; it said %s", tries+1, err, ended.output)
			}
			return nil
		}
		if err := errors.Join(e.atAnyInstant(r), e.landed(r)); err != nil {
			return fmt.Errorf("while a revision backs off: %w; it said %s", err, ended.output)
		}
		if err := letTimePass(r.state()); err != nil {
			return err
		}
	}
}
