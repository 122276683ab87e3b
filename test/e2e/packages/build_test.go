//go:build package

package packages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/perch-gitops/perch/test/framework/node"
)

// Both are of this tree: what an upgrade has to keep does not depend on what is new.
const olderVersion, newerVersion = "v0.11.1", "v0.12.0"

// built is what the tests install: packages of this machine's architecture, and a program whose loop can be made to hang.
type built struct {
	olderDeb, newerDeb string
	olderRPM, newerRPM string
	hanging            string
}

var (
	workshop string // the folder in which all is built
	build    = sync.OnceValues(buildAll)
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "perch-packages-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	workshop = dir
	code := m.Run()
	if err := os.RemoveAll(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = max(code, 1)
	}
	os.Exit(code)
}

func buildAll() (built, error) {
	module, err := node.ModuleRoot(context.Background())
	if err != nil {
		return built{}, err
	}
	product := filepath.Dir(module)
	b := built{hanging: filepath.Join(workshop, "perch-that-hangs")}
	hanging := exec.Command("go", "build", "-tags", "hang", "-trimpath", "-ldflags", "-s -w", "-o", b.hanging, "./cmd/perch")
	hanging.Dir, hanging.Env = product, append(os.Environ(), "CGO_ENABLED=0")
	commands := []*exec.Cmd{hanging}
	for _, version := range []string{olderVersion, newerVersion} {
		command := exec.Command(filepath.Join(product, "packaging", "build.sh"), filepath.Join(workshop, version)) // as make packages does
		command.Env = append(os.Environ(), "VERSION="+version, "ARCHES="+runtime.GOARCH)
		commands = append(commands, command)
	}
	for _, command := range commands {
		if out, err := command.CombinedOutput(); err != nil {
			return b, fmt.Errorf("%s: %w\n%s", command, err, bytes.TrimSpace(out))
		}
	}
	return b, errors.Join(
		one(&b.olderDeb, olderVersion, "*.deb"), one(&b.newerDeb, newerVersion, "*.deb"),
		one(&b.olderRPM, olderVersion, "*.rpm"), one(&b.newerRPM, newerVersion, "*.rpm"))
}

func one(file *string, version, pattern string) error {
	found, err := filepath.Glob(filepath.Join(workshop, version, pattern))
	if err != nil || len(found) != 1 {
		return fmt.Errorf("version %s has %d %s, want one (%v)", version, len(found), pattern, err)
	}
	*file = found[0]
	return nil
}
