//go:build e2e

package singlenode

import (
	"path/filepath"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// runInClone runs a script in a clone, and returns its output.
func (r *rig) runInClone(clone *gittest.Repo, script string) string {
	r.Helper()
	out := testutil.In(r, clone.Dir, testutil.Path(filepath.Dir(binary))).Run("bash", "-e", "-o", "pipefail", "-c", script).Want(0)
	r.tl.Add("test   %s\n%s", script, out)
	return out
}

// cloneRepository returns a clone that can push to the node's repository.
func (r *rig) cloneRepository() *gittest.Repo {
	r.Helper()
	r.git.Git("config", "receive.denyCurrentBranch", "ignore")
	clone := &gittest.Repo{T: r.T, Dir: r.TempDir()}
	r.git.Git("clone", "-q", "-c", "user.name=ada", "-c", "user.email=ada@example.com", ".", clone.Dir)
	return clone
}
