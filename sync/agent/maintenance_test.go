package agent_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/sync/agent"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

// fleet publishes a fleet file with a window that opens in five hours.
func (s *site) fleet(more string) {
	s.t.Helper()
	at := time.Now().UTC().Add(5 * time.Hour)
	s.put("perch.yaml", fmt.Sprintf("apiVersion: perch/v1alpha1\nkind: Fleet\noverlays: [{path: pods, nodeSelector: {}}]\n"+
		"windows: [{nodeSelector: {}, schedule: \"%d %d * * *\", duration: 1h}]\n%s", at.Minute(), at.Hour(), more))
}

func TestAnUrgentCommitPassesAWindowIfItsFleetFileAllowsIt(t *testing.T) {
	for _, c := range []struct {
		name, fleet, message string
		want                 lifecycle.Outcome
	}{
		{"urgent and allowed", "allowUrgent: true\n", "etcd:2\n\nPriority: now", lifecycle.Confirmed},
		{"not urgent", "allowUrgent: true\n", "etcd:2\n\nnot Priority: now", lifecycle.Held},
		{"not allowed", "", "etcd:2\n\nPriority: now", lifecycle.Held},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t)
			s.push("etcd:1")
			s.sync(lifecycle.Confirmed)
			s.fleet(c.fleet)
			s.push("etcd:2")
			s.git(s.tree, "commit", "-q", "--allow-empty", "-m", c.message)
			s.git(s.tree, "push", "-q", "origin", "HEAD:main")
			s.sync(c.want)
			last := s.Store.LastSync()
			if waits := last.Wait; (waits != nil) != (c.want == lifecycle.Held) || waits != nil && (waits.Check != lifecycle.CheckWindow || time.Until(waits.Until) < 4*time.Hour) {
				t.Errorf("it waits for %+v", waits)
			}
			if log := s.sync(map[lifecycle.Outcome]lifecycle.Outcome{lifecycle.Confirmed: lifecycle.Unchanged, lifecycle.Held: lifecycle.Held}[c.want]); log != "" {
				t.Errorf("a quiet node logs %s", log)
			}
		})
	}
}

// The next poll may be a day away, when the window has long closed.
func TestAWindowIsNotMissedForAGitServerThatIsDownAsItOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.forAgent.DirWatcher = neverChanges
		s.rebuild()
		s.push("etcd:1")
		s.sync(lifecycle.Confirmed)
		s.fleet("")
		s.push("etcd:2")
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			s.Run(ctx, agent.PollSchedule{Schedule: cron.Every(24 * time.Hour)}, nil)
		}()
		time.Sleep(4 * time.Hour)
		if s.image() != "etcd:1" {
			t.Errorf("before the window opens it runs %s", s.image())
		}
		if err := os.Rename(s.bare, s.bare+".down"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(90 * time.Minute)
		if s.image() != "etcd:2" {
			t.Errorf("in the window it runs %s; the log has\n%s", s.image(), s.log.String())
		}
		stop()
		<-ended
	})
}
