package assembly

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/perch-gitops/perch/cmd/perch/internal/config"
	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/metrics"
	"github.com/perch-gitops/perch/internal/faults"
	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/status"
)

func newSharingNode(t *testing.T) (*Node, *logtest.Hook) {
	t.Helper()
	c, err := config.Load(agenttest.WriteConfig(t, t.TempDir(), "source: {url: $DIR/fleet}", "state: {dir: $DIR/state, volumes: $DIR/volumes, statusDir: $DIR/log}"))
	if err != nil {
		t.Fatal(err)
	}
	log, hook := logtest.NewNullLogger()
	n, err := Assemble(c, Options{Log: log, Faults: &faults.Set{}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	hook.Reset()
	return n, hook
}

func startSharing(t *testing.T, n *Node) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var servers sync.WaitGroup
	n.shareStatus(ctx, &servers)
	synctest.Wait()
	return func() {
		cancel()
		servers.Wait()
	}
}

func readStatusFile(n *Node) string {
	data, _ := os.ReadFile(filepath.Join(n.config.State.StatusDir, "status"))
	return string(data)
}

func TestNode_SharesAPrivateStatusFile(t *testing.T) {
	n, _ := newSharingNode(t)
	t.Cleanup(n.Listen(t.Context(), metrics.New("v1"), make(chan struct{}, 1)))
	testutil.Await(t, time.Minute, "the file is written", func() bool { return strings.Contains(readStatusFile(n), `"agent":true`) })
	for name, want := range map[string]os.FileMode{".": os.ModeDir | 0o700, "status": 0o600} {
		if info, err := os.Stat(filepath.Join(n.config.State.StatusDir, name)); err != nil || info.Mode() != want {
			t.Errorf("%s: got %v, %v; want mode %s", name, info, err, want)
		}
	}
}

func TestNode_KeepsTheStatusFileFreshUntilItStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newSharingNode(t)
		stop := startSharing(t, n)
		time.Sleep(5*time.Minute + 30*time.Second)
		idle := readStatusFile(n)
		if snapshot, err := status.DecodeSnapshot([]byte(idle), time.Now()); err != nil || snapshot.IsStale() {
			t.Errorf("the file of an idle agent is %s old: %v", snapshot.Age, err)
		}
		n.Agent.PublishProgress()
		synctest.Wait()
		if readStatusFile(n) == idle {
			t.Error("a step of a change has not updated the file")
		}
		stop()
		if readStatusFile(n) != "" {
			t.Error("the file outlasts the agent")
		}
	})
}

func TestNode_WorksWithoutTheStatusFile(t *testing.T) {
	t.Run("a failure is logged once and is no warning", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n, log := newSharingNode(t)
			n.config.State.StatusDir = n.config.Path
			defer startSharing(t, n)()
			time.Sleep(time.Hour)
			if len(log.AllEntries()) != 1 || len(n.options.Faults.List()) > 0 {
				t.Errorf("log = %v, faults = %v", log.AllEntries(), n.options.Faults.List())
			}
		})
	})
	t.Run("a hung writer blocks neither a change nor the shutdown", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n, _ := newSharingNode(t)
			release := make(chan health.Report)
			n.reportLocally = func(context.Context, render.Manifests) (health.Report, error) { return <-release, nil }
			stop := startSharing(t, n)
			n.Agent.PublishProgress()
			n.Agent.PublishProgress()
			stop()
			release <- health.Report{}
			synctest.Wait()
		})
	})
	t.Run("none is not the name of a directory", func(t *testing.T) {
		t.Chdir(t.TempDir())
		synctest.Test(t, func(t *testing.T) {
			n, log := newSharingNode(t)
			n.config.State.StatusDir = config.StatusDirNone
			defer startSharing(t, n)()
			if readStatusFile(n) != "" || len(log.AllEntries()) > 0 {
				t.Errorf("the agent has tried to write the file: %v", log.AllEntries())
			}
		})
	})
}

func TestReplaceSnapshot_IgnoresPlantedFiles(t *testing.T) {
	for kind, plant := range map[string]func(target, name string) error{
		"symbolic link":               os.Symlink,
		"hard link":                   os.Link,
		"FIFO":                        func(_, name string) error { return syscall.Mkfifo(name, 0o600) },
		"link to a sibling directory": func(_, name string) error { return os.Symlink("other", name) },
	} {
		for _, name := range []string{"perch", "perch/status", "perch/.status.new"} {
			logs := t.TempDir()
			target := logs + "/other/status"
			planted := filepath.Join(logs, name)
			err := errors.Join(os.Mkdir(logs+"/other", 0o700), os.WriteFile(target, []byte("kept"), 0o600), os.MkdirAll(filepath.Dir(planted), 0o700), plant(target, planted))
			if err != nil {
				t.Fatal(err)
			}
			for _, data := range [][]byte{[]byte("new"), nil} {
				err := replaceSnapshot(logs+"/perch", data)
				if content, _ := os.ReadFile(target); string(content) != "kept" || (err != nil) != (name == "perch") {
					t.Errorf("%s at %s: the target has %q, and the error is %v", kind, name, content, err)
				}
			}
		}
	}
}

func TestReplaceSnapshot_DeletesAFileThatItCannotUpdate(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(replaceSnapshot(dir, []byte("old")), os.MkdirAll(dir+"/.status.new/obstacle", 0o700)); err != nil {
		t.Fatal(err)
	}
	err := replaceSnapshot(dir, []byte("new"))
	if _, statErr := os.Stat(dir + "/status"); err == nil || statErr == nil {
		t.Errorf("write: %v, stat: %v; want both to fail", err, statErr)
	}
}
