//go:build crash

package crash

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/test/integration/crash/tracer"
)

// restoreScenario is one command of testdata/restorer on a node that was just created or restored.
type restoreScenario struct {
	name, command, flags string
	// isAfterRestore runs a restore first. If isUnserved is true, that is killed before it starts etcd.
	isAfterRestore, isUnserved bool
	// isAfterUndo then runs an undo, which is killed at the same point.
	isAfterUndo bool
	// wantObjects names the data with which the command ends. Its revision must rise unless isUnserved is true.
	wantObjects string
}

var restoreScenarios = []restoreScenario{
	{name: "restore", command: "restore", flags: "-members=3", wantObjects: "backup"},
	{name: "restore with a WAL directory", command: "restore", flags: "-wal-dir", wantObjects: "backup"},
	{name: "from-member", command: "from-member", flags: "-members=3", wantObjects: "original"},
	{name: "undo before any client", command: "undo", flags: "-wal-dir", isAfterRestore: true, isUnserved: true, wantObjects: "original"},
	{name: "undo of one member", command: "undo", isAfterRestore: true, wantObjects: "original"},
	{name: "undo of three members", command: "undo", flags: "-members=3", isAfterRestore: true, wantObjects: "original"},
	{name: "canceled undo", command: "cancel-undo", flags: "-members=3 -wal-dir", isAfterRestore: true, isAfterUndo: true, wantObjects: "backup"},
}

func TestRestore_SurvivesEveryFault(t *testing.T) {
	restorer, err := build(t.TempDir(), "restorer", "cmd/perch/internal")
	if err != nil {
		t.Fatal(err)
	}
	rigs := rigs(t)
	for _, s := range restoreScenarios {
		t.Run(s.name, func(t *testing.T) {
			m := restoreMatrix{}
			for _, r := range rigs {
				m[r] = s.prepare(t, r, restorer)
			}
			calls := m[rigs[0]].recording.calls
			t.Run("killed", func(t *testing.T) {
				each(t, s.name, "killed", rigs, some(m.listFaults(calls, "killed before", tracer.Action{Kill: true})))
			})
			t.Run("one write error", func(t *testing.T) {
				each(t, s.name, "one write error", rigs, some(m.listFaults(calls, "EIO at", tracer.Action{Fail: unix.EIO})))
			})
			t.Run("power cut", func(t *testing.T) {
				each(t, s.name, "power cut", rigs, some(m.listPowerCuts(t, rigs[0])))
			})
		})
	}
}

// prepare brings a node to the beginning of a scenario, and records the undisturbed command.
func (s restoreScenario) prepare(t *testing.T, r *rig, restorer string) *restoreExpectation {
	t.Helper()
	selectCommand := func(command string) { r.args = append([]string{restorer, r.dir, command}, strings.Fields(s.flags)...) }
	run := func(observer *tracer.Observer, wantKill bool) {
		if ended, err := r.run(1, observer); err != nil || ended.killed() != wantKill || (!wantKill && ended.status != 0) {
			t.Fatalf("%q: %v, status %#x: %s", r.args, err, ended.status, ended.output)
		}
	}
	r.movesDirectories = true
	r.clear(t)
	selectCommand("create")
	run(nil, false)
	if s.isAfterRestore {
		selectCommand("restore")
		run(&tracer.Observer{Enter: func(call tracer.Call) tracer.Action {
			return tracer.Action{Kill: s.isUnserved && r.relative(call).To == "manifests/etcd.yaml"}
		}}, s.isUnserved)
	}
	if s.isAfterUndo {
		selectCommand("undo")
		run(&tracer.Observer{Enter: func(call tracer.Call) tracer.Action {
			return tracer.Action{Kill: r.relative(call).To == "manifests/etcd.yaml"}
		}}, true)
		s.flags += " -peers=restored"
	}
	r.keep(t)
	before, err := readRestoreState(r)
	if err != nil {
		t.Fatal(err)
	}
	selectCommand(s.command)
	e := &restoreExpectation{restoreScenario: s, before: before, recording: record(t, r)}
	if err := e.checkEnd(r); err != nil {
		t.Fatalf("without a fault: %v", err)
	}
	return e
}

// restoreMatrix holds the expectation for each rig, because the IDs of restores depend on the time.
type restoreMatrix map[*rig]*restoreExpectation

func (m restoreMatrix) listFaults(calls []tracer.Call, description string, action tracer.Action) (points []point) {
	for _, call := range calls {
		points = append(points, point{description + " " + call.String(), func(r *rig) error {
			if err := r.restore(); err != nil {
				return err
			}
			var isInjected bool
			ended, err := r.run(1, &tracer.Observer{Enter: func(current tracer.Call) tracer.Action {
				if current.Number != call.Number {
					return tracer.Action{}
				}
				isInjected = true
				return action
			}})
			switch {
			case err != nil || !isInjected:
				return errors.Join(err, fmt.Errorf("the fault was not injected: %s", ended.output))
			case !ended.killed() && ended.crash() != "":
				return errors.New(ended.crash())
			case ended.status == 0: // A success must be true.
				return m[r].checkEnd(r)
			default:
				return m[r].finish(r)
			}
		}})
	}
	return points
}

func (m restoreMatrix) listPowerCuts(t *testing.T, like *rig) (points []point) {
	t.Helper()
	all, _ := cuts(t, like, m[like].recording)
	for _, c := range all {
		points = append(points, point{fmt.Sprintf("power cut before call %d: %s", c.before, c.loss.Name), func(r *rig) error {
			if err := c.materialise(r, m[r].recording); err != nil {
				return err
			}
			return m[r].finish(r)
		}})
	}
	return points
}

// restoreExpectation judges a node during and after the command of a scenario.
type restoreExpectation struct {
	restoreScenario
	before    restoreState
	recording recording
}

// finish checks a node on which the command has ended early, and repeats the command unless it has finished.
func (e *restoreExpectation) finish(r *rig) error {
	current, err := e.checkInstant(r)
	if err != nil {
		return fmt.Errorf("when it stopped: %w", err)
	}
	if current.journal == e.before.journal || current.journal.Phase != "Finished" {
		if ended, err := r.run(1, nil); err != nil || ended.status != 0 {
			return errors.Join(err, fmt.Errorf("the same command has failed: %s", ended.output))
		}
	}
	return e.checkEnd(r)
}

// checkInstant checks what must hold whenever a kubelet might start.
func (e *restoreExpectation) checkInstant(r *rig) (restoreState, error) {
	current, err := readRestoreState(r)
	if err != nil {
		return current, err
	}
	for cluster := range e.before.fileCounts {
		if current.fileCounts[cluster] < filesPerMember {
			return current, fmt.Errorf("only %d files of cluster %d are left", current.fileCounts[cluster], cluster)
		}
	}
	if slices.Contains(current.manifests, "etcd.yaml") && current.inPlace == nil {
		return current, errors.New("the kubelet sees etcd's manifest, but its data is incomplete")
	}
	hasClients := slices.Contains(current.manifests, "kube-apiserver.yaml") && slices.Contains(current.manifests, "etcd.yaml")
	if hasClients && *current.inPlace != *e.before.inPlace && !e.isFinal(*current.inPlace) {
		return current, fmt.Errorf("the API server would serve %+v", *current.inPlace)
	}
	return current, nil
}

func (e *restoreExpectation) isFinal(c memberContent) bool {
	return c.Objects == e.wantObjects && c.FrozenRevision == 0 && (e.isUnserved || c.Revision > e.before.inPlace.Revision)
}

func (e *restoreExpectation) checkEnd(r *rig) error {
	current, err := e.checkInstant(r)
	switch {
	case err != nil:
		return fmt.Errorf("at the end: %w", err)
	case !slices.Equal(current.manifests, []string{"etcd.yaml", "kube-apiserver.yaml"}):
		return fmt.Errorf("at the end, the kubelet sees %q", current.manifests)
	case !e.isFinal(*current.inPlace) || current.journal.Phase != "Finished" || !current.isHeld:
		return fmt.Errorf("it ends with %+v in the phase %q, held = %t", *current.inPlace, current.journal.Phase, current.isHeld)
	default:
		return nil
	}
}
