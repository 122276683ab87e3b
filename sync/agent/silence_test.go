package agent_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

func TestAServerThatStopsAnsweringDoesNotEndTheAlarm(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.Alarms = agent.Alarms{Age: time.Nanosecond, Unverified: time.Hour}
	s.rebuild()
	if log := s.sync(lifecycle.Confirmed); !strings.Contains(log, "newer commits may be withheld") {
		t.Errorf("log: %s", log)
	}
	s.git(s.bare, "update-ref", "-d", "refs/heads/main")
	if log := s.sync(lifecycle.Failed); strings.Contains(log, "the source is up to date again") {
		t.Errorf("nothing came in: %s", log)
	}
	// Nor does it if the agent starts anew meanwhile.
	s.Agent = s.newProcess()
	s.sync(lifecycle.Failed)
	if alarm := s.Store.LastSync().Alarm; !strings.Contains(alarm, "newer commits may be withheld") {
		t.Errorf("the alarm after a restart is %q", alarm)
	}
}

func TestHealingAtTheStartKeepsWhenACommitWasVerified(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	s.sync(lifecycle.Confirmed)
	stateDir := filepath.Join(filepath.Dir(s.dir), "state")
	before, err := state.ReadLastSync(stateDir)
	if err != nil || before.VerifiedAt.IsZero() {
		t.Fatal(before, err)
	}
	s.git(s.bare, "update-ref", "-d", "refs/heads/main")
	// The agent starts anew, and somebody changes a manifest before its first poll of Git.
	again := s.newProcess()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		again.Run(ctx, agent.PollSchedule{Schedule: cron.Every(time.Hour), Jitter: time.Hour}, nil)
	}()
	time.Sleep(500 * time.Millisecond)
	if err := os.Remove(filepath.Join(s.dir, "etcd.yaml")); err != nil {
		t.Fatal(err)
	}
	for range 1200 {
		if _, err := os.Stat(filepath.Join(s.dir, "etcd.yaml")); err == nil {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	time.Sleep(500 * time.Millisecond)
	cancel()
	<-ended
	after, err := state.ReadLastSync(stateDir)
	if err != nil || !after.VerifiedAt.Equal(before.VerifiedAt) || after.Commit != before.Commit {
		t.Errorf("recorded before: %+v\nand after it was healed: %+v, %v", before, after, err)
	}
}

// The first place is down, and the second is a copy that lags behind: nobody answers, so that less is asked.
func TestALaggingMirrorIsNoAnswer(t *testing.T) {
	s := newSite(t)
	s.push("etcd:1")
	lagging := filepath.Join(t.TempDir(), "lagging.git")
	s.git(t.TempDir(), "clone", "-q", "--bare", s.bare, lagging)
	s.push("etcd:2")
	s.sync(lifecycle.Confirmed)
	source, err := gitsrc.New(gitsrc.Config{URL: s.bare, Mirrors: []gitsrc.Mirror{{URL: lagging}}, Ref: "main", Dir: filepath.Join(filepath.Dir(s.dir), "git")})
	if err != nil {
		t.Fatal(err)
	}
	s.Poller.Source = source
	seen := s.published()
	if err := os.Rename(s.bare, s.bare+".gone"); err != nil {
		t.Fatal(err)
	}
	s.Sync(t.Context()) //nolint:errcheck // it has reported its error
	if seen.PollResult != "failed" {
		t.Errorf("there is no back-off: %+v", seen)
	}
}
