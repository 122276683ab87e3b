package scripts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// programsDir holds the programs that several tests share, because each link takes seconds.
var programsDir string

var (
	// buildHanging returns a directory with a perch whose loop hangs when it is told to.
	buildHanging = buildOnce("hanging", "-tags", "hang", "./cmd/perch")
	// buildFakeKubelet returns a directory with the simulated kubelet.
	buildFakeKubelet = buildOnce("kubelet", "-C", "test", "./demo/fakekubelet")
)

func TestMain(m *testing.M) {
	var err error
	if programsDir, err = os.MkdirTemp("", "perch-programs-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(programsDir) //nolint:errcheck // The tests have their result.
	m.Run()
}

// buildOnce returns a function that runs go build at its first call, and returns the directory with the result.
func buildOnce(name, flag, value, pkg string) func(*testing.T) string {
	build := sync.OnceValue(func() error {
		command := exec.Command("go", "build", flag, value, "-o", filepath.Join(programsDir, name)+"/", pkg)
		command.Dir = testutil.FindRoot()
		command.Env = append(os.Environ(), "CGO_ENABLED=0")
		if output, err := command.CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w\n%s", pkg, err, output)
		}
		return nil
	})
	return func(t *testing.T) string {
		t.Helper()
		if err := build(); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(programsDir, name)
	}
}
