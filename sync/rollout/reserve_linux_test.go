package rollout_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// smallDiskNode has its manifests and its state on two small disks.
type smallDiskNode struct {
	*machine
	manifestDisk, stateDisk testutil.SmallDisk
	first, bad              state.Revision
}

func runOnSmallDisks(t *testing.T, name string, test func(*smallDiskNode)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		n := &smallDiskNode{machine: newMachine(t)}
		n.stop()
		n.manifestDisk, n.stateDisk = testutil.MountSmallDisk(t, n.dir), testutil.MountSmallDisk(t, n.state)
		n.start()
		n.first = revision("c1", "db=db:1", "old=old:1", "web=web:1")
		n.bad = revision("c2", "db=db:2", "web=web:bad")
		n.mustApply(n.first, lifecycle.Confirmed)
		test(n)
	})
}

// failAtTheEnd makes the bad revision fail after its last write, and from then on calls disturb at each health check.
func (n *smallDiskNode) failAtTheEnd(disturb func()) {
	hasFailed := false
	n.Ending = func(_ context.Context, _ render.Manifest, write func() error) (bool, error) { return true, write() }
	n.judge = func(ctx context.Context, want health.DesiredState) error {
		if hasFailed = hasFailed || want.IsComplete; !hasFailed {
			return nil
		}
		disturb()
		return unhealthyWith("web:bad")(ctx, want)
	}
}

func (n *smallDiskNode) fillBlocks() {
	n.manifestDisk.FillBlocks(n.t)
	n.stateDisk.FillBlocks(n.t)
}

func (n *smallDiskNode) wantFirstRevision() {
	n.t.Helper()
	for _, manifest := range n.first.Manifests {
		n.wantImage(manifest.File, image(manifest))
	}
	n.wantNoReserve()
}

func (n *smallDiskNode) wantNoReserve() {
	n.t.Helper()
	for _, dir := range []string{n.dir, n.state} {
		entries, err := os.ReadDir(dir)
		if err != nil || slices.ContainsFunc(entries, func(entry os.DirEntry) bool { return durable.IsReserve(entry.Name()) }) {
			n.t.Errorf("%s has %v, want no reserved file: %v", dir, entries, err)
		}
	}
}

func (n *smallDiskNode) remountManifests(flags uintptr) {
	if err := syscall.Mount("", n.dir, "", syscall.MS_REMOUNT|flags, ""); err != nil {
		n.t.Fatal(err)
	}
}

func TestRollback_WritesOnAFullDisk(t *testing.T) {
	testutil.WithOwnMounts(t, func() {
		runOnSmallDisks(t, "a process takes every free block", func(n *smallDiskNode) {
			n.failAtTheEnd(n.fillBlocks)
			n.mustApply(n.bad, lifecycle.RolledBack)
			n.wantFirstRevision()
			n.wantFate(n.bad, fateBlocked)
		})
		runOnSmallDisks(t, "a process takes every free inode", func(n *smallDiskNode) {
			n.failAtTheEnd(func() {
				n.manifestDisk.FillInodes(n.t)
				n.stateDisk.FillInodes(n.t)
			})
			n.mustApply(n.bad, lifecycle.RolledBack)
			n.wantFirstRevision()
		})
		runOnSmallDisks(t, "the disk fills up while no agent runs", func(n *smallDiskNode) {
			n.interruptAt(n.bad, "web:bad")
			n.stop()
			n.fillBlocks()
			n.start()
			n.failAtTheEnd(n.fillBlocks)
			n.wantResume(lifecycle.RolledBack)
			n.wantFirstRevision()
		})
		runOnSmallDisks(t, "the next agent reserves what a power failure has lost", func(n *smallDiskNode) {
			n.interruptAt(n.bad, "web:bad")
			n.stop()
			if err := durable.RemoveReserves(n.dir); err != nil {
				n.t.Fatal(err)
			}
			n.start()
			n.failAtTheEnd(n.fillBlocks)
			n.wantResume(lifecycle.RolledBack)
			n.wantFirstRevision()
		})
		runOnSmallDisks(t, "a pushed revert uses the reserve too", func(n *smallDiskNode) {
			n.interruptAt(n.bad, "web:bad")
			n.manifestDisk.FillBlocks(n.t)
			n.mustApply(n.first, lifecycle.Confirmed)
			n.wantFirstRevision()
		})
		runOnSmallDisks(t, "a change does not use the reserve to go on", func(n *smallDiskNode) {
			n.onceInPlace("db:2", func() { n.manifestDisk.FillBlocks(n.t) })
			n.mustApply(n.bad, lifecycle.RolledBack, "web.yaml", "no space left")
			n.wantFirstRevision()
			n.wantFate(n.bad, fateBackoff)
		})
	})
}

func TestRollout_BeginsOnlyWithAReserve(t *testing.T) {
	testutil.WithOwnMounts(t, func() {
		runOnSmallDisks(t, "a commit that would fit waits for the space of its rollback", func(n *smallDiskNode) {
			spare := filepath.Join(n.dir, ".spare")
			n.write(".spare", strings.Repeat("x", 8<<10))
			n.manifestDisk.FillBlocks(n.t)
			if err := os.Remove(spare); err != nil {
				n.t.Fatal(err)
			}
			next := withPods(revision("c2", "web=web:2"), "db=db:1", "old=old:1")
			n.mustApply(next, lifecycle.Failed, "nothing was changed", "no space left")
			n.wantFirstRevision()

			n.write("web.yaml", pod("web", "edited"))
			n.mustApply(n.first, lifecycle.Confirmed) // A drift repair needs no reserve.
			n.manifestDisk.Free(n.t)
			n.mustApply(next, lifecycle.Confirmed)
			n.wantNoReserve()
		})
		runOnSmallDisks(t, "a new process removes the reserve of a change that has ended", func(n *smallDiskNode) {
			n.stop()
			if err := durable.Reserve(filepath.Join(n.dir, "web.yaml"), 1, 1); err != nil {
				n.t.Fatal(err)
			}
			n.start()
			n.wantResume(lifecycle.Unchanged)
			n.wantNoReserve()
		})
	})
}

func TestRollback_SaysWhatItCouldNotWrite(t *testing.T) {
	testutil.WithOwnMounts(t, func() {
		runOnSmallDisks(t, "the disk becomes read-only", func(n *smallDiskNode) {
			n.failAtTheEnd(func() { n.remountManifests(syscall.MS_RDONLY) })
			_, firstErr := n.Apply(n.t.Context(), n.bad)
			_, resumeErr := n.Resume(n.t.Context())
			reports := []string{
				firstErr.Error(), resumeErr.Error(), n.Store.State().InProgress.Problem(),
				n.apply(n.bad, lifecycle.Degraded).Error(), n.apply(n.first, lifecycle.Degraded).Error(),
			}
			for _, report := range reports {
				for _, want := range []string{"db.yaml and ", "old.yaml and ", "web.yaml, so the failed version still runs", "repair that disk"} {
					if !strings.Contains(report, want) || strings.Contains(report, "restored") {
						n.t.Errorf("the report %q lacks %q, or claims a success", report, want)
					}
				}
			}

			n.remountManifests(0)
			n.judge = unhealthyWith("db:1")
			_, err := n.Resume(n.t.Context())
			wantErrorText(n.t, err, "was restored, but the node is still unhealthy")
			n.judge = unhealthyWith("")
			n.wantResume(lifecycle.RolledBack)
			n.wantFirstRevision()
		})
	})
}
