//go:build crash

package crash

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/test/integration/crash/tracer"
)

// rig is a node that one worker runs the subject on, again and again from the same beginning.
type rig struct {
	dir        string // without symbolic links
	repository repository
	rehearses  bool // The subject rehearses changes.
	// args, if not nil, is the command to run instead of the subject.
	args []string
	// movesDirectories is true if that command moves directories to another parent.
	movesDirectories bool
}

func newRig(t *testing.T, dir string) *rig {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	return &rig{dir: dir, repository: makeRepository(t)}
}

// node is the disk that is traced: the state folder and the manifest folder.
func (r *rig) node() string      { return filepath.Join(r.dir, "node") }
func (r *rig) state() string     { return filepath.Join(r.node(), "state") }
func (r *rig) manifests() string { return filepath.Join(r.node(), "manifests") }
func (r *rig) volumes() string   { return filepath.Join(r.node(), "volumes") }
func (r *rig) kept() string      { return filepath.Join(r.dir, "kept") }

func (r *rig) clear(t *testing.T) {
	t.Helper()
	if err := os.RemoveAll(r.node()); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(r.manifests(), 0o700); err != nil {
		t.Fatal(err)
	}
}

// keep makes the node as it is now the beginning that restore returns to.
func (r *rig) keep(t *testing.T) {
	t.Helper()
	if err := os.RemoveAll(r.kept()); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(r.kept(), os.DirFS(r.node())); err != nil {
		t.Fatal(err)
	}
}

func (r *rig) restore() error {
	if err := os.RemoveAll(r.node()); err != nil {
		return err
	}
	return os.CopyFS(r.node(), os.DirFS(r.kept()))
}

// sync runs the subject undisturbed, for a preparation that has to succeed.
func (r *rig) sync(t *testing.T) string {
	t.Helper()
	ended, err := r.run(1, nil)
	if err != nil || ended.crash() != "" {
		t.Fatal(err, ended.crash(), ended.output)
	}
	return ended.output
}

// ended is how a run of the subject ended.
type ended struct {
	status unix.WaitStatus
	output string
}

// crash says that the subject did not end by itself, or by a panic.
func (e ended) crash() string {
	if e.status.Exited() && e.status.ExitStatus() <= 1 {
		return ""
	}
	return fmt.Sprintf("the subject crashed (status %#x): %s", e.status, e.output)
}

func hasOutcome(output, outcome string) bool {
	return strings.HasPrefix(output, outcome+": ") || strings.Contains(output, "\n"+outcome+": ")
}

// run runs the subject for a number of syncs; without an observer it is not traced.
func (r *rig) run(syncs int, observer *tracer.Observer) (ended, error) {
	return r.runProgram(tracer.Program{Roots: []string{r.node()}}, syncs, observer)
}

// runReads is run with an observer of what is read, but for the cache of the repository, which is worth nothing.
func (r *rig) runReads(syncs int, observer *tracer.Observer) (ended, error) {
	except := []string{filepath.Join(r.state(), "git"), filepath.Join(r.state(), "git.new")}
	return r.runProgram(tracer.Program{Roots: []string{r.node()}, Except: except, Reads: true}, syncs, observer)
}

func (r *rig) runProgram(program tracer.Program, syncs int, observer *tracer.Observer) (ended, error) {
	output, err := os.Create(filepath.Join(r.dir, "output"))
	if err != nil {
		return ended{}, err
	}
	defer output.Close() //nolint:errcheck // it is read again below
	program.Args = []string{subject, r.repository.Dir, r.state(), r.manifests(), strconv.Itoa(syncs), strconv.FormatBool(r.rehearses)}
	if r.args != nil {
		program.Args = r.args
	}
	program.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=off") // faster: it is short
	program.Output = output
	var status unix.WaitStatus
	if observer == nil {
		status, err = runAlone(program)
	} else {
		status, err = tracer.Run(program, *observer)
	}
	if err != nil {
		return ended{}, err
	}
	text, err := os.ReadFile(output.Name())
	return ended{status, string(text)}, err
}

func runAlone(program tracer.Program) (unix.WaitStatus, error) {
	process, err := os.StartProcess(program.Args[0], program.Args,
		&os.ProcAttr{Env: program.Env, Files: []*os.File{nil, program.Output, program.Output}})
	if err != nil {
		return 0, err
	}
	state, err := process.Wait()
	if err != nil {
		return 0, err
	}
	return unix.WaitStatus(state.Sys().(syscall.WaitStatus)), nil
}
