//go:build e2e

package singlenode

import (
	"os"
	"os/exec"
	"path/filepath"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// runInClone runs a script in a clone, and returns its output.
func (r *rig) runInClone(clone *gittest.Repo, script string) string {
	r.Helper()
	bin, err := filepath.Abs(filepath.Dir(binary))
	if err != nil {
		r.Fatal(err)
	}
	command := exec.CommandContext(r.Context(), "bash", "-e", "-o", "pipefail", "-c", script)
	command.Dir = clone.Dir
	command.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"))
	out, err := command.CombinedOutput()
	r.tl.Add("test   %s\n%s", script, out)
	if err != nil {
		r.Fatalf("%s: %v", script, err)
	}
	return string(out)
}

// cloneRepository returns a clone that can push to the node's repository.
func (r *rig) cloneRepository() *gittest.Repo {
	r.Helper()
	r.git.Git("config", "receive.denyCurrentBranch", "ignore")
	clone := &gittest.Repo{T: r.T, Dir: r.TempDir()}
	r.git.Git("clone", "-q", "-c", "user.name=ada", "-c", "user.email=ada@example.com", ".", clone.Dir)
	return clone
}
