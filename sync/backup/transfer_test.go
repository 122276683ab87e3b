package backup

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/backup/store"
)

// constantSchedule makes a backup due at once. The scheduler sleeps for at least a second.
type constantSchedule struct{}

func (constantSchedule) Next(t time.Time) time.Time { return t.Add(time.Millisecond) }

// newHangingStore returns a destination that never responds, and the number of its requests.
func newHangingStore(t *testing.T) (Destination, *atomic.Int32) {
	t.Helper()
	requests := new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		requests.Add(1)
		<-t.Context().Done()
	}))
	t.Cleanup(server.Close)
	key := filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(key, []byte("example"), 0o600))
	return Destination{S3: &store.S3{URL: server.URL + "/bucket", Region: "test", AccessKeyIDFile: key, SecretAccessKeyFile: key}}, requests
}

func await(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for !isTrue() {
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func TestScheduler_GoesOnWhileAStoreHangs(t *testing.T) {
	share := t.TempDir()
	n := newSharingNode(t, share, 100)
	hanging, requests := newHangingStore(t)
	n.Config.Destinations = []Destination{hanging, {Directory: share}}
	stop := wait.Go(t.Context(), (&Scheduler{Manager: n.Manager, Schedule: constantSchedule{}, SkipsDrills: true}).Run)
	await(t, "the other destination has three copies", func() bool {
		copies, err := filepath.Glob(share + "/cp-1_*")
		return err == nil && len(copies) >= 3
	})
	stop()
	if requests.Load() != 1 {
		t.Errorf("the store has received %d requests, want one at a time", requests.Load())
	}
	o, err := n.lock(t.Context())
	check(t, err)
	o.end()
	n.wantWarning("failed", false) // A shutdown is neither a failure nor a crash.
}

func TestManager_BacksUpAndVerifiesDuringACopy(t *testing.T) {
	n := newNode(t)
	hanging, requests := newHangingStore(t)
	n.Config.Destinations = []Destination{hanging}
	_, err := n.Take(t.Context())
	check(t, err)
	defer wait.Go(t.Context(), func(ctx context.Context) { _, _ = n.Copy(ctx, n.Config.Destinations) })()
	await(t, "the upload has begun", func() bool { return requests.Load() > 0 })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = n.Take(ctx)
	check(t, err)
	_, err = n.Verify(ctx, "", nil)
	check(t, err)
	n.wantWarning("was killed", false)
}

func TestManager_PrunesAfterACopyThatANewerBackupHasOvertaken(t *testing.T) {
	share := t.TempDir()
	n := newSharingNode(t, share, 1)
	n.take()
	_, err := n.Take(t.Context())
	check(t, err)
	slow, err := n.startTransfer(t.Context(), n.Config.Destinations[0], false)
	check(t, err)
	newest, err := n.Take(t.Context())
	check(t, err)
	_, err = slow.run(t.Context())
	check(t, err)
	wantHours(t, share, 2)
	if last := n.Record().Local.Last; last.Name != newest.Name {
		t.Errorf("the record has gone back to %s", last.Name)
	}
	n.take()
	wantHours(t, share, 4)
}

func TestManager_ReportsACopyWhoseProcessWasKilled(t *testing.T) {
	n := newSharingNode(t, t.TempDir(), 1)
	_, err := n.Take(t.Context())
	check(t, err)
	killed, err := n.startTransfer(t.Context(), n.Config.Destinations[0], false)
	check(t, err)
	check(t, killed.source.File.Close())
	check(t, killed.claim.lock.Unlock()) // The kernel does this when a process ends.
	_, err = n.Take(t.Context())
	check(t, err)
	if failure := n.Record().Destinations[n.Config.Destinations[0].String()].Failure; failure == nil || !strings.Contains(failure.Message, "was killed") {
		t.Errorf("failure = %+v, want the kill", failure)
	}
}
