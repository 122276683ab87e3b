package notify

import (
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/status"
)

// If an agent dies before it can report a rollback, the next one reports it.
func TestUndeliveredEventsSurviveARestart(t *testing.T) {
	server := receive(t)
	address := server.Listener.Addr().String()
	server.Close()
	dir := t.TempDir()
	target := Config{URL: "http://" + address + "/hook"}
	s := serve(t, dir, target)
	memory := Memory{Confirmed: "d-a", RolledBack: []string{"k"}, Summary: status.Summary{Outcome: "RolledBack", Since: start}}
	e := event(RolledBack, "could not be said")
	s.Publish(memory, []Event{e})
	eventually(t, "a try", func() bool { return s.result(Retried) > 0 })
	// Killed: this is on the disk now.
	var data []byte
	eventually(t, "the file", func() bool {
		data, _ = os.ReadFile(filepath.Join(dir, fileName))
		return strings.Contains(string(data), "could not be said")
	})
	s.stop()
	killed := t.TempDir()
	if err := os.WriteFile(filepath.Join(killed, fileName), data, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, dir := range map[string]string{"stopped": dir, "killed": killed} {
		t.Run(name, func(t *testing.T) {
			server := receive(t)
			s := serve(t, t.TempDir(), Config{URL: server.URL})
			s.stop()
			s.options.Dir = dir
			n := New([]Config{target}, s.options)
			if got := n.targets[0].queue; len(got) != 1 || got[0].ID != e.ID || got[0].Message != e.Message {
				t.Errorf("%+v waits", got)
			}
			if got := n.Memory(); got == nil || !reflect.DeepEqual(*got, memory) {
				t.Errorf("%+v is remembered, want %+v", got, memory)
			}
		})
	}
	again := &receiver{}
	again.Server = restartAt(t, again, address)
	s = serve(t, dir, target)
	eventually(t, "it is said", func() bool { return s.result(Delivered) == 1 })
	if got := again.got()[0]; !strings.Contains(got.body, "could not be said") {
		t.Errorf("got %s", got.body)
	}
	eventually(t, "it is off the disk", func() bool {
		data, err := os.ReadFile(filepath.Join(dir, fileName))
		return err == nil && !strings.Contains(string(data), "could not be said") && strings.Contains(string(data), "d-a")
	})
}

// An operator corrects the URL of a receiver, as the log advises. The queued events go there.
func TestQueuedEventsGoToTheCorrectedURL(t *testing.T) {
	moved := func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/new", http.StatusMovedPermanently) }
	old, fine, mended := receive(t, slices.Repeat([]func(http.ResponseWriter, *http.Request){moved}, 100)...), receive(t), receive(t)
	dir := t.TempDir()
	s := serve(t, dir, Config{URL: fine.URL}, Config{URL: old.URL})
	s.Publish(Memory{}, []Event{event(RolledBack, "while the URL was wrong")})
	eventually(t, "a try", func() bool { return s.result(Retried) > 0 && s.result(Delivered) == 1 })
	s.stop()
	s = serve(t, dir, Config{URL: fine.URL}, Config{URL: mended.URL})
	eventually(t, "it arrives", func() bool { return s.result(Delivered) == 1 })
	if got := mended.got(); len(got) != 1 || !strings.Contains(got[0].body, "while the URL was wrong") || len(fine.got()) != 1 {
		t.Errorf("the mended one got %v, another one %d", got, len(fine.got()))
	}
}

func TestEventsOfARemovedTargetAreDropped(t *testing.T) {
	old, fine := receive(t), receive(t)
	old.Close()
	dir := t.TempDir()
	s := serve(t, dir, Config{URL: fine.URL}, Config{URL: old.URL})
	s.Publish(Memory{}, []Event{event(RolledBack, "nobody hears it")})
	eventually(t, "a try", func() bool { return s.result(Retried) > 0 })
	s.stop()
	for start, want := range []int{1, 0} {
		s = serve(t, dir, Config{URL: fine.URL})
		s.stop()
		if said := strings.Count(s.log.String(), "is no longer configured"); said != want || s.result(Dropped) != want {
			t.Errorf("at start %d it is said %d times, and %d are counted; want %d", start, said, s.result(Dropped), want)
		}
	}
}

// An idle agent must not write to a disk that it shares with etcd.
func TestAnIdleNodeWritesNothing(t *testing.T) {
	s := serve(t, t.TempDir())
	memory := Memory{Confirmed: "d-a", Summary: status.Summary{Outcome: "Confirmed", Since: start}}
	s.Publish(memory, nil)
	path := filepath.Join(s.dir, fileName)
	eventually(t, "the file", func() bool { _, err := os.Stat(path); return err == nil })
	before, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	for range 100 {
		s.Publish(memory, nil)
	}
	time.Sleep(50 * time.Millisecond)
	s.stop()
	if after, err := os.Stat(path); err != nil || !os.SameFile(before, after) {
		t.Errorf("the file was written anew (%v)", err)
	}
	if before.Mode().Perm() != 0o600 {
		t.Errorf("its mode is %v", before.Mode())
	}
	n := New(nil, s.options)
	n.Publish(memory, nil)
	if len(n.dirty) != 0 {
		t.Error("the next agent writes what it has read")
	}
}

func TestADamagedFileStopsNoNotification(t *testing.T) {
	for name, content := range map[string]string{"torn": `{"apiVersion":"perch/v1`, "of a later version": `{"apiVersion":"perch/v2","kind":"Notifications"}`, "garbage": "\x00\x01", "empty": ""} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, fileName), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, "."+fileName+"123"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			server := receive(t)
			s := serve(t, dir, Config{URL: server.URL})
			if s.Memory() != nil || !strings.Contains(s.log.String(), "failed to load notification state") {
				t.Errorf("memory %+v\n%s", s.Memory(), s.log.String())
			}
			s.Publish(Memory{}, []Event{event(RolledBack, "m")})
			eventually(t, "a notification", func() bool { return s.result(Delivered) == 1 })
			s.stop()
			if left, err := filepath.Glob(filepath.Join(dir, ".*")); err != nil || len(left) != 0 {
				t.Errorf("left behind: %v %v", left, err)
			}
		})
	}
}

func TestAWriteErrorIsLoggedOnce(t *testing.T) {
	server := receive(t)
	dir := filepath.Join(t.TempDir(), "gone")
	s := serve(t, dir, Config{URL: server.URL})
	s.Publish(Memory{}, []Event{event(RolledBack, "m")})
	eventually(t, "a notification", func() bool { return s.result(Delivered) == 1 })
	s.Publish(Memory{Stale: true}, []Event{event(Stale, "m")})
	eventually(t, "another", func() bool { return s.result(Delivered) == 2 })
	s.stop()
	if n := strings.Count(s.log.String(), "failed to save notification state"); n != 1 {
		t.Errorf("said %d times:\n%s", n, s.log.String())
	}
}

// The disk was full, and the agent stops before it tries to write again by itself.
func TestWhatCouldNotBeRecordedIsRecordedWhenTheAgentStops(t *testing.T) {
	server := receive(t)
	server.Close()
	dir := filepath.Join(t.TempDir(), "later")
	s := serve(t, dir, Config{URL: server.URL})
	s.Publish(Memory{}, []Event{event(RolledBack, "while the disk was full")})
	eventually(t, "an error", func() bool { return strings.Contains(s.log.String(), "failed to save notification state") })
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	s.stop()
	if data, err := os.ReadFile(filepath.Join(dir, fileName)); !strings.Contains(string(data), "while the disk was full") {
		t.Errorf("%s, %v", data, err)
	}
}
