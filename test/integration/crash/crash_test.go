//go:build crash

// Package crash is the crash matrix: perch is killed, refused by its disk, and cut from its power at every system call by
// which it changes a disk, one after the other, and each time the node is looked at, perch is started again, and the node
// has to end where an undisturbed one does.
package crash

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/perch-gitops/perch/test/integration/crash/tracer"
)

var subject string // the program that is disturbed

var every = flag.Int("every", 1, "take each n-th point alone; all of them are many minutes")

func TestMain(m *testing.M) {
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if !tracer.Supported {
		fmt.Printf("the crash matrix changes the registers of the program that it traces, and does not know those of %s: run it on amd64\n", runtime.GOARCH)
		return 1
	}
	dir, err := os.MkdirTemp("", "crash-subject-")
	if err != nil {
		fmt.Println(err)
		return 1
	}
	defer os.RemoveAll(dir) //nolint:errcheck // a folder of ours in a folder for such
	if subject, err = build(dir, "subject", "internal"); err != nil {
		fmt.Println("build the subject:", err)
		return 1
	}
	defer report.print()
	return m.Run()
}

// build compiles a program in testdata as a package below parent in the product's module, where it does not lie: this module
// has other dependencies, and the matrix is about the product with its own.
func build(dir, name, parent string) (string, error) {
	product, err := filepath.Abs("../../..")
	if err != nil {
		return "", err
	}
	sources, err := filepath.Glob(filepath.Join(product, "test/integration/crash/testdata", name, "*.go"))
	if err != nil {
		return "", err
	}
	pkg := filepath.Join(parent, "crash"+name)
	place := map[string]string{}
	for _, source := range sources {
		place[filepath.Join(product, pkg, filepath.Base(source))] = source
	}
	overlay, err := json.Marshal(map[string]any{"Replace": place})
	if err != nil {
		return "", err
	}
	file, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, name)
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		return "", err
	}
	command := exec.Command("go", "build", "-overlay", file, "-o", program, "./"+pkg)
	command.Dir, command.Env = product, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := command.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	return program, nil
}

// memoryDisk is a file system in memory: the matrix calls fsync some hundred thousand times, and models what it does.
const memoryDisk = "/dev/shm"

// rigs returns one rig a processor.
func rigs(t *testing.T) []*rig {
	t.Helper()
	dir, err := os.MkdirTemp(memoryDisk, "crash-")
	if err != nil {
		dir = t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) }) //nolint:errcheck // a folder of ours in a folder for such
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		t.Fatal(err)
	}
	var all []*rig
	for i := range max(2, runtime.NumCPU()) {
		all = append(all, newRig(t, filepath.Join(dir, fmt.Sprint(i))))
	}
	return all
}

// moments bounds the points of a disturbance that lasts, or comes again.
const moments, fewMoments = 40, 10

// disturbances are what happens to a node, each at many points.
var disturbances = []struct {
	name   string
	points func(*testing.T, *expectation, *rig) []point
}{
	{"killed", func(_ *testing.T, e *expectation, like *rig) []point { return e.kills(like) }},
	{"killed twice", func(_ *testing.T, e *expectation, like *rig) []point { return e.killsTwice(like, moments) }},
	{"power cut", func(t *testing.T, e *expectation, like *rig) []point { return e.powerCuts(t, like) }},
	{"one call out of space", func(_ *testing.T, e *expectation, like *rig) []point {
		return e.failures(like, unix.ENOSPC, needsRoom)
	}},
	{"one write error", func(_ *testing.T, e *expectation, like *rig) []point { return e.failures(like, unix.EIO, changes) }},
	{"one read error", func(_ *testing.T, e *expectation, like *rig) []point { return e.readFailures(like, unix.EIO) }},
	{"disk full to the end", func(_ *testing.T, e *expectation, like *rig) []point {
		return e.lasting(like, unix.ENOSPC, needsRoom, moments)
	}},
	{"disk read-only to the end", func(_ *testing.T, e *expectation, like *rig) []point {
		return e.lasting(like, unix.EROFS, changes, fewMoments)
	}},
}

func TestTheNodeIsAlwaysOnARecordedWayAndGetsToItsEnd(t *testing.T) {
	rigs := rigs(t)
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			e := expect(t, s, rigs)
			for _, d := range disturbances {
				t.Run(d.name, func(t *testing.T) {
					each(t, s.name, d.name, rigs, some(d.points(t, e, rigs[0])))
				})
			}
		})
	}
}

// some are the points that -every leaves, the last one always among them.
func some(all []point) []point {
	var left []point
	for i := range all {
		if (len(all)-1-i)%*every == 0 {
			left = append(left, all[i])
		}
	}
	return left
}
