package monitor_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"
	"github.com/sirupsen/logrus/hooks/test"

	"github.com/perch-gitops/perch/cmd/perch/internal/daemon/monitor"
)

// keeper keeps a file up to date. Its content is the number of writes.
type keeper struct {
	t       *testing.T
	path    string
	log     *test.Hook
	changed chan struct{}
	fails   atomic.Bool
	writes  atomic.Int64
}

// keep is called in a synctest bubble, whose end waits for the keeper.
func keep(t *testing.T, path string) *keeper {
	t.Helper()
	log, hook := test.NewNullLogger()
	log.SetLevel(logrus.DebugLevel)
	k := &keeper{t: t, path: path, log: hook, changed: make(chan struct{})}
	file := &monitor.Textfile{Path: path, Log: log, Write: func(out io.Writer) error {
		if k.fails.Load() {
			return errors.Join(first(fmt.Fprint(out, "half of it")), errors.New("no metrics today"))
		}
		return first(fmt.Fprintln(out, k.writes.Add(1)))
	}}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); file.Run(ctx, k.changed) }()
	t.Cleanup(func() { cancel(); <-ended })
	synctest.Wait()
	return k
}

func first(_ int, err error) error { return err }

func (k *keeper) has(want string) {
	k.t.Helper()
	synctest.Wait()
	if data, err := os.ReadFile(k.path); err != nil || string(data) != want {
		k.t.Errorf("the file has %q (%v), want %q", data, err, want)
	}
	if entries, err := os.ReadDir(filepath.Dir(k.path)); err != nil || len(entries) != 1 {
		k.t.Errorf("beside it lie %v (%v)", entries, err)
	}
}

func TestTheFileIsWrittenAtOnceAndThenAtEachChangeAndEvery15Seconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer syscall.Umask(syscall.Umask(0o077))
		k := keep(t, filepath.Join(t.TempDir(), "perch.prom"))
		k.has("1\n")
		k.changed <- struct{}{}
		k.has("2\n")
		time.Sleep(14 * time.Second)
		k.has("2\n")
		time.Sleep(2 * time.Second)
		k.has("3\n")
		if info, err := os.Stat(k.path); err != nil || info.Mode() != 0o644 {
			t.Errorf("its mode is %s (%v): node_exporter is another user", info.Mode(), err)
		}
	})
}

func TestAnErrorIsReportedOnceAndTheOldFileStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := keep(t, filepath.Join(t.TempDir(), "perch.prom"))
		k.fails.Store(true)
		for range 3 {
			k.changed <- struct{}{}
		}
		k.has("1\n")
		if said := k.log.AllEntries(); len(said) != 1 || !strings.Contains(fmt.Sprint(said[0].Data["error"]), "no metrics today") {
			t.Errorf("%d times said: %v", len(said), said)
		}
		k.fails.Store(false)
		k.changed <- struct{}{}
		k.has("2\n")
		if said := k.log.AllEntries(); len(said) != 2 || said[1].Level != logrus.InfoLevel {
			t.Errorf("that it is over is not said: %v", said)
		}
	})
}

func TestAFolderThatComesLaterIsUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "node_exporter")
		k := keep(t, filepath.Join(dir, "perch.prom"))
		if said := k.log.LastEntry(); said == nil || !strings.Contains(fmt.Sprint(said.Data["error"]), dir) {
			t.Errorf("said is %v", said)
		}
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		time.Sleep(16 * time.Second)
		k.has("1\n")
	})
}

// The folder may belong to node_exporter's user, who must not be able to make root write elsewhere.
func TestALinkInTheFolderIsNotFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, precious := t.TempDir(), filepath.Join(t.TempDir(), "precious")
		if err := os.WriteFile(precious, []byte("as it was"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"perch.prom", ".perch.prom.new"} {
			if err := os.Symlink(precious, filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
		k := keep(t, filepath.Join(dir, "perch.prom"))
		k.has("1\n")
		data, err := os.ReadFile(precious)
		if info, statErr := os.Stat(precious); err != nil || statErr != nil || string(data) != "as it was" || info.Mode() != 0o600 {
			t.Errorf("%q, mode %v, %v, %v", data, info, err, statErr)
		}
	})
}

func TestALinkMadeMeanwhileIsNotFollowed(t *testing.T) {
	dir, precious := t.TempDir(), filepath.Join(t.TempDir(), "precious")
	if err := os.WriteFile(precious, []byte("as it was"), 0o600); err != nil {
		t.Fatal(err)
	}
	log, _ := test.NewNullLogger()
	changed, done := make(chan struct{}), make(chan struct{})
	file := &monitor.Textfile{Path: filepath.Join(dir, "perch.prom"), Log: log, Write: func(out io.Writer) error { return first(fmt.Fprintln(out, "metrics")) }}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { file.Run(ctx, changed) })
	running.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
				os.Symlink(precious, filepath.Join(dir, ".perch.prom.new")) //nolint:errcheck // mostly it is there
			}
		}
	})
	for range 2000 {
		changed <- struct{}{}
	}
	cancel()
	close(done)
	running.Wait()
	if data, err := os.ReadFile(precious); err != nil || string(data) != "as it was" {
		t.Errorf("%q, %v", data, err)
	}
}

// node_exporter reads whenever it is asked.
func TestAReaderNeverFindsAPartialFile(t *testing.T) {
	path, changed, content := filepath.Join(t.TempDir(), "perch.prom"), make(chan struct{}), strings.Repeat("perch_metric 1\n", 10_000)
	log, _ := test.NewNullLogger()
	file := &monitor.Textfile{Path: path, Log: log, Write: func(out io.Writer) error { return first(io.WriteString(out, content)) }}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); file.Run(ctx, changed) }()
	changed <- struct{}{} // the first one is there
	stop := make(chan struct{})
	go func() {
		defer close(stop)
		for range 300 {
			changed <- struct{}{}
		}
	}()
	for reads := 0; ; reads++ {
		select {
		case <-stop:
			cancel()
			<-ended
			if reads < 10 {
				t.Errorf("only %d reads", reads)
			}
			return
		default:
		}
		if data, err := os.ReadFile(path); err != nil || string(data) != content {
			t.Fatalf("%d bytes of %d, %v", len(data), len(content), err)
		}
	}
}
