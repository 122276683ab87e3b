package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

// running is an agent at work, and what ends it.
func (s *site) running(t *testing.T, schedule string) func() {
	t.Helper()
	every, err := cron.ParseStandard(schedule)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.Run(ctx, agent.PollSchedule{Schedule: every}, nil)
	}()
	stop := func() { cancel(); <-done }
	t.Cleanup(stop)
	return stop
}

// soon waits for something to become true, and would not wait for the next poll.
func (s *site) soon(what string, is func() bool) {
	s.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !is(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("in vain: %s; the log has\n%s", what, s.log.String())
		}
	}
}

func (s *site) file(name string) string {
	data, err := os.ReadFile(filepath.Join(s.dir, name))
	if err != nil {
		return ""
	}
	return string(data)
}

// edit changes a file as an editor does, at one moment: an agent that runs may put back what is half written.
func (s *site) edit(name, content string) {
	s.t.Helper()
	whole := filepath.Join(s.t.TempDir(), name)
	if err := os.WriteFile(whole, []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
	if err := os.Rename(whole, filepath.Join(s.dir, name)); err != nil {
		s.t.Fatal(err)
	}
}

func TestAChangeByHandIsNoticedAtOnceAndHealedWithoutGit(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.log.Reset()
	good := s.file("etcd.yaml")
	if err := os.Rename(s.bare, s.bare+".away"); err != nil {
		t.Fatal(err)
	}
	s.running(t, "@every 1h")
	s.soon("the first sync is over", func() bool { return strings.Contains(s.log.String(), "fleet.git") })
	s.edit("etcd.yaml", strings.Replace(good, "etcd:1", "etcd:by-hand", 1))
	s.soon("it is said", func() bool {
		return strings.Contains(s.log.String(), "etcd.yaml of Pod kube-system/etcd was modified")
	})
	s.soon("it is healed", func() bool {
		return strings.Contains(s.file("etcd.yaml"), `"etcd:1"`) || strings.Contains(s.file("etcd.yaml"), "image: etcd:1")
	})
	s.soon("it is confirmed", func() bool { return strings.Contains(s.log.String(), "confirmed: the node runs") })
}

func TestAFileThatIsDeletedIsPutBack(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.running(t, "@every 1h")
	s.soon("the first sync is over", func() bool { return s.lastSync().Outcome == "Unchanged" })
	if err := os.Remove(filepath.Join(s.dir, "etcd.yaml")); err != nil {
		t.Fatal(err)
	}
	s.soon("it is back", func() bool { return s.file("etcd.yaml") != "" })
	if !strings.Contains(s.log.String(), "etcd.yaml of Pod kube-system/etcd is missing") {
		t.Error(s.log.String())
	}
}

func (s *site) lastSync() state.LastSync {
	last, err := state.ReadLastSync(filepath.Join(filepath.Dir(s.dir), "state"))
	if err != nil || last == nil {
		return state.LastSync{}
	}
	return *last
}

func TestDriftThatIsOnlyToBeReportedStaysUntilThereIsANewRevision(t *testing.T) {
	s := newSite(t)
	s.ReportDrift = true
	s.rebuild()
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.edit("etcd.yaml", "broken: [")
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "no longer a Pod manifest") {
		t.Error(log)
	}
	if log := s.sync(lifecycle.Unchanged); log != "" {
		t.Errorf("said again: %s", log)
	}
	if drift := s.lastSync().Drift; len(drift) != 1 || s.file("etcd.yaml") != "broken: [" {
		t.Errorf("status has %v, the file %q", drift, s.file("etcd.yaml"))
	}
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	if drift := s.lastSync().Drift; len(drift) != 0 || !strings.Contains(s.file("etcd.yaml"), "etcd:2") {
		t.Errorf("status has %v, the file %q", drift, s.file("etcd.yaml"))
	}
}

func TestWhoMendsANodeByHandAndPushesTheSameDoesNotSeeItUndoneFirst(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	mended := strings.Replace(s.file("etcd.yaml"), "etcd:1", "etcd:2", 1)
	mended = strings.ReplaceAll(mended, "perch/digest", "was/digest")
	s.edit("etcd.yaml", mended)
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	if strings.Contains(s.log.String(), "etcd:1") {
		t.Errorf("the old revision was put back in between: %s", s.log.String())
	}
}

func TestAForeignFileIsMentionedOnceAndLeftAlone(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	s.edit("notes.txt", "do not touch")
	if log := s.sync(lifecycle.Unchanged); !strings.Contains(log, "notes.txt") || !strings.Contains(log, "ignoring an unmanaged file") {
		t.Error(log)
	}
	if log := s.sync(lifecycle.Unchanged); log != "" || s.file("notes.txt") != "do not touch" {
		t.Errorf("logged %q", log)
	}
}

// Another tool that owns the same file must not make its Pod restart at every poll.
func TestDriftThatKeepsComingBackIsHealedLessAndLessOften(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	healed := 0
	for range 20 {
		s.edit("etcd.yaml", "not ours: [")
		s.Sync(t.Context()) //nolint:errcheck // what counts is the file
		if s.file("etcd.yaml") != "not ours: [" {
			healed++
		}
	}
	if healed == 0 || healed > 2 {
		t.Errorf("healed %d times of 20 in a few seconds", healed)
	}
}
