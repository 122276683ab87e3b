// Package scripts runs bin/perch as a user would: real Git repositories, real folders, no kubelet.
package scripts

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

var update = flag.Bool("update", false, "write anew what the scripts compare output with")

func TestScripts(t *testing.T) {
	bin := buildPerch(t)
	examples := filepath.Join(testutil.FindRoot(), "examples")
	kubeadm := filepath.Join(testutil.FindRoot(), "cmd/perch/internal/repo/scaffold/testdata/kubeadm")
	testscript.Run(t, testscript.Params{
		Dir:           "testdata",
		UpdateScripts: *update,
		Setup: func(env *testscript.Env) error {
			env.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
			env.Setenv("HOME", env.WorkDir)
			env.Setenv("EXAMPLES", examples)
			env.Setenv("KUBEADM", kubeadm)
			env.Setenv("LEGACY", filepath.Join(kubeadm, "../legacy"))
			env.Setenv("SUDO_USER", "ada") // whoever runs the tests
			for _, who := range []string{"AUTHOR", "COMMITTER"} {
				env.Setenv("GIT_"+who+"_NAME", "tester")
				env.Setenv("GIT_"+who+"_EMAIL", "tester@example.com")
				env.Setenv("GIT_"+who+"_DATE", "2026-01-02T03:04:05Z")
			}
			return placeWork(env.WorkDir)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"exits": exits},
	})
}

// buildPerch returns a folder with the program in it.
func buildPerch(*testing.T) string { return filepath.Dir(agenttest.Perch()) }

// placeWork puts the test's folder into its configuration, which wants absolute paths.
func placeWork(dir string) error {
	path := filepath.Join(dir, "perch.yaml")
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return os.WriteFile(path, bytes.ReplaceAll(data, []byte("WORK/"), []byte(dir+"/")), 0o600)
}

// exits runs a command and wants one exit code: `exits 6 perch plan`.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND [ARG...]")
	}
	err := ts.Exec(args[1], args[2:]...)
	code := "0"
	if exit, ok := err.(*exec.ExitError); ok {
		code = strconv.Itoa(exit.ExitCode())
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if code != args[0] {
		ts.Fatalf("%v exits with %s, want %s", args[1:], code, args[0])
	}
}
