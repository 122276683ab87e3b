//go:build e2e

package backup

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

func TestDefrag_RecoversAFullDatabase(t *testing.T) {
	r := newRig(t, "--quota-backend-bytes=67108864")
	for r.put("/registry/history", randomBytes(1<<20)) == nil {
		time.Sleep(20 * time.Millisecond) // The quota applies to what etcd has committed to its file.
	}
	r.run("etcd defrag --dry-run", 0, "the history is compacted first", "nothing was changed")
	r.run("etcd defrag", 4, "not confirmed")
	r.run("etcd status", 0, "NOSPACE")

	t.Run("it waits for a snapshot", func(t *testing.T) {
		// This client stops reading, so its stream stays open.
		streamCtx, closeStream := context.WithCancel(t.Context())
		defer closeStream()
		stream, err := etcdserverpb.NewMaintenanceClient(r.conn).Snapshot(streamCtx, &etcdserverpb.SnapshotRequest{})
		r.check(err)
		_, err = stream.Recv()
		r.check(err)
		var out testutil.Buffer
		defrag := r.command("etcd", "defrag")
		defrag.Stdin, defrag.Stdout = strings.NewReader("y\n"), &out
		r.check(defrag.Start())
		r.until("the command waits or goes on", func() bool {
			return strings.Contains(out.String(), "Waiting") || strings.Contains(out.String(), "Defragmenting")
		})
		if !strings.Contains(out.String(), "a snapshot of member cp-1 is being taken") {
			t.Errorf("the command has not waited:\n%s", &out)
		}
		closeStream()
		if err := defrag.Wait(); err != nil || r.put("/registry/again", nil) != nil {
			t.Errorf("etcd rejects writes, or the command has failed: %v\n%s", err, &out)
		}
		r.run("etcd defrag --yes", 0)
		r.run("etcd defrag --yes --all", 0, "Defragmenting cp-1")
	})
	t.Run("the alarm stays if the data is in use", func(*testing.T) {
		// Small values leave few free pages behind, so a defragmentation gains almost nothing.
		var count int
		fill := func() {
			for r.put("/registry/"+strconv.Itoa(count), randomBytes(64<<10)) == nil {
				count++
			}
		}
		// A slow reader keeps etcd from reusing pages, so the first rounds may leave enough of them to clear the alarm.
		fill()
		for round := 0; round < 5 && r.command("etcd", "defrag", "--yes").Run() == nil; round++ {
			fill()
		}
		r.run("etcd defrag --yes", 1, "so the alarm stays; delete objects")
		r.run("etcd status", 0, "NOSPACE")
	})
}
