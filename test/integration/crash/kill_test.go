//go:build crash

package crash

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/test/integration/crash/tracer"
)

// kills are the points at which perch is killed: before each call.
func (e *expectation) kills(like *rig) []point {
	var points []point
	for _, call := range e.recording[like].calls {
		points = append(points, point{"killed before " + call.String(), func(r *rig) error { return e.kill(r, call.Number) }})
	}
	return points
}

func (e *expectation) kill(r *rig, number int) error {
	if err := r.restore(); err != nil {
		return err
	}
	ended, err := r.killAt(number)
	if err != nil {
		return err
	}
	if !ended.killed() {
		return fmt.Errorf("it was not killed: %s", ended.output)
	}
	return e.startAgain(r)
}

// killsTwice are points at which perch is killed, and the next start is killed at one of the first calls that it makes.
func (e *expectation) killsTwice(like *rig, most int) []point {
	var points []point
	for i, call := range spread(e.recording[like].calls, most) {
		again := 2 + 3*i // further on each time: the next start is over after some dozens
		name := fmt.Sprintf("killed before %s, and the next start before its call %d", call, again)
		points = append(points, point{name, func(r *rig) error { return e.killTwice(r, call.Number, again) }})
	}
	return points
}

func (e *expectation) killTwice(r *rig, number, again int) error {
	if err := r.restore(); err != nil {
		return err
	}
	if _, err := r.killAt(number); err != nil {
		return err
	}
	if err := e.atAnyInstant(r); err != nil {
		return fmt.Errorf("when it stopped: %w", err)
	}
	ended, err := r.killAt(again)
	if err != nil {
		return err
	}
	if crash := ended.crash(); crash != "" && !ended.killed() {
		return errors.New(crash)
	}
	return e.startAgain(r)
}

// killAt runs the subject and kills it before a call, if it comes to that.
func (r *rig) killAt(number int) (ended, error) {
	return r.run(1, &tracer.Observer{Enter: func(call tracer.Call) tracer.Action { return tracer.Action{Kill: call.Number == number} }})
}

func (e ended) killed() bool { return e.status.Signaled() && e.status.Signal() == unix.SIGKILL }

// startAgain looks at a node on which perch stopped suddenly, and starts it again: without Git, then with it.
func (e *expectation) startAgain(r *rig) error {
	if err := errors.Join(e.atAnyInstant(r), checkTemporaryPods(r)); err != nil {
		return fmt.Errorf("when it stopped: %w", err)
	}
	if err := e.startWithoutGit(r); err != nil {
		return fmt.Errorf("after a start without Git: %w", err)
	}
	ended, err := r.run(1, nil)
	if err != nil {
		return err
	}
	if crash := ended.crash(); crash != "" {
		return errors.New(crash)
	}
	if err := e.atTheEnd(r); err != nil {
		return fmt.Errorf("after a start with Git: %w; it said %s", err, ended.output)
	}
	return nil
}

// startWithoutGit starts perch while Git cannot be reached. A recorded change has to end all the same, and where
// there is none nothing new may come.
func (e *expectation) startWithoutGit(r *rig) error {
	before, err := readMemory(r.state())
	if err != nil {
		return err
	}
	found, err := readSet(r.manifests())
	if err != nil {
		return err
	}
	back, err := r.repository.leave()
	if err != nil {
		return err
	}
	ended, err := r.run(1, nil)
	if err := errors.Join(err, back()); err != nil {
		return err
	}
	if crash := ended.crash(); crash != "" {
		return errors.New(crash)
	}
	if before.InFlight != nil {
		err = e.atTheLastRevision(r)
	} else {
		err = e.still(r, found)
	}
	if err = errors.Join(err, checkRehearsalIsRemoved(r)); err != nil {
		return fmt.Errorf("%w; it said %s", err, ended.output)
	}
	return nil
}

// still says whether the folder is as it was, or at the confirmed revision: what somebody edited is put right without Git.
func (e *expectation) still(r *rig, was set) error {
	if err := e.atAnyInstant(r); err != nil {
		return err
	}
	now, err := readSet(r.manifests())
	m, memoryErr := readMemory(r.state())
	if err := errors.Join(err, memoryErr); err != nil {
		return err
	}
	if now.digest() != was.digest() && now.digest() != m.confirmed() {
		return fmt.Errorf("the folder had %s and has %s, though nothing was recorded to be finished", was, now)
	}
	return nil
}
