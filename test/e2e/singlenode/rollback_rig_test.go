//go:build e2e

package singlenode

import (
	"os"
	"path/filepath"
	"strings"
	"time"
)

// awaitRollback waits until a commit has been applied, rolled back and blocked. It fails the test if the rehearsal refuses
// the commit, which blocks it too, but without a rollback.
func (r *rig) awaitRollback(timeout time.Duration, commit string) {
	r.Helper()
	r.until(timeout, "the commit is blocked", func() bool { return r.rejected(commit) })
	if rejected := r.status().Rejected; rejected[len(rejected)-1].Rehearsed {
		r.Fatalf("the commit was refused instead of rolled back: %s", rejected[len(rejected)-1].Reason)
	}
}

// awaitFailedRehearsal waits until the rehearsal has refused a commit.
func (r *rig) awaitFailedRehearsal(commit string) {
	r.Helper()
	r.until(5*time.Minute, "the commit is blocked", func() bool { return r.rejected(commit) })
	if rejected := r.status().Rejected; !rejected[len(rejected)-1].Rehearsed {
		r.Fatalf("the commit was rolled back instead of refused: %s", rejected[len(rejected)-1].Reason)
	}
}

// addPrintedOverride appends the override that the running agent prints for a refused commit to the fleet file.
func (r *rig) addPrintedOverride() {
	r.Helper()
	const key = "\noverrides:\n"
	code, out := r.perch("sync", "--wait")
	_, override, found := strings.Cut(out, key)
	if code != 4 || !found {
		r.Fatalf("perch sync --wait exited with %d, want 4 and an override:\n%s", code, out)
	}
	fleetFile, err := os.ReadFile(filepath.Join(r.git.Dir, "perch.yaml"))
	if err != nil {
		r.Fatal(err)
	}
	r.put("perch.yaml", string(fleetFile)+key+override)
}
