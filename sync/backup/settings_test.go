package backup

import (
	"bytes"
	"os"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/state"
)

// startScheduler runs a scheduler on a node that has one backup, and has started without recipients or destinations. It also
// returns settings with the node's recipient.
func startScheduler(t *testing.T, schedule cron.Schedule) (*node, *Scheduler, Config) {
	t.Helper()
	n := newNode(t)
	settings := n.Config
	n.Config = Config{}
	n.clock = nil // The next backup must not be due.
	n.take()
	s := &Scheduler{Manager: n.Manager, Schedule: schedule, SkipsDrills: true}
	t.Cleanup(wait.Go(t.Context(), s.Run))
	return n, s, settings
}

func setCopies(t *testing.T, s *Scheduler, settings Config, destinations ...Destination) {
	t.Helper()
	settings.Destinations = destinations
	if !s.SetCopies(settings) {
		t.Fatal("the settings were not applied")
	}
}

// awaitResult waits for the result of a copy, which must come long before the scheduler's next check.
func awaitResult(t *testing.T, s *Scheduler, d Destination, isFailure bool) {
	t.Helper()
	started := time.Now()
	await(t, "the copy has its result", func() bool {
		result := s.Record().Destinations[d.String()]
		return (result.Failure != nil) == isFailure && (isFailure || result.Last != nil)
	})
	if took := time.Since(started); took > checkInterval/2 {
		t.Errorf("the result has taken %s", took)
	}
}

func TestScheduler_FollowsNewSettings(t *testing.T) {
	for name, schedule := range map[string]cron.Schedule{"with a schedule": cron.Every(24 * time.Hour), "without a schedule": nil} {
		t.Run(name, func(t *testing.T) {
			n, s, settings := startScheduler(t, schedule)
			server := newS3Server(t)
			destination := newGitDestination(t, server.URL+"/bucket", Retention{})
			check(t, os.WriteFile(destination.S3.AccessKeyIDFile, []byte("wrong"), 0o600))
			setCopies(t, s, settings, destination)
			awaitResult(t, s, destination, true)
			if advice := s.Advise(s.Record()); len(advice) != 1 {
				t.Errorf("advice = %v, want the failed copy", advice)
			}

			setCopies(t, s, settings, destination)
			await(t, "the same settings are not tried again", func() bool { return len(s.findDueTargets(*s.Record())) == 0 })
			if targets, _ := s.listTargets(); targets[0].isNew.Load() {
				t.Error("the same settings count as new")
			}

			check(t, os.WriteFile(destination.S3.AccessKeyIDFile, []byte(testKeyID), 0o600))
			setCopies(t, s, settings, destination)
			awaitResult(t, s, destination, false)
			_, err := age.Decrypt(bytes.NewReader(server.readObjects()["bucket/"+s.Record().Local.Last.Name+".age"]), n.identity)
			check(t, err)

			setCopies(t, s, Config{})
			if record := s.Record(); len(record.Destinations) > 0 || !record.Times().Copy.IsZero() {
				t.Errorf("record = %+v, want no destination", record)
			}
			await(t, "the stored record has no destination", func() bool { return len(state.ReadBackups(n.StateDir).Destinations) == 0 })
		})
	}
}

func TestScheduler_CancelsAHangingCopyForNewSettings(t *testing.T) {
	_, s, settings := startScheduler(t, cron.Every(24*time.Hour))
	hanging, requests := newHangingStore(t)
	setCopies(t, s, settings, hanging)
	await(t, "the upload has begun", func() bool { return requests.Load() == 1 })

	// Other settings leave the copy alone.
	other := newGitDestination(t, newS3Server(t).URL+"/bucket", Retention{})
	setCopies(t, s, settings, hanging, other)
	awaitResult(t, s, other, false)
	if requests.Load() != 1 {
		t.Errorf("the store has received %d requests, want 1", requests.Load())
	}

	// With a missing file, the new attempt has a result at once.
	broken := *hanging.S3
	broken.AccessKeyIDFile += ".missing"
	setCopies(t, s, settings, Destination{S3: &broken})
	awaitResult(t, s, hanging, true)
}

func TestScheduler_KeepsItsSettingsOnlyDuringABackup(t *testing.T) {
	n := newNode(t)
	s := &Scheduler{Manager: n.Manager}
	settings := Config{Recipients: n.Config.Recipients, Destinations: []Destination{{Directory: "/share"}}, Retention: keepCount(1)}
	command := &Manager{StateDir: n.StateDir, Log: n.Log}
	backup, err := command.begin(t.Context())
	check(t, err)
	if s.SetCopies(settings) || len(n.config().Destinations) > 0 {
		t.Error("the settings have changed during a backup")
	}
	check(t, backup.lock.Unlock()) // The kernel does this when a process ends.
	if !s.SetCopies(settings) || len(n.config().Destinations) != 1 {
		t.Error("a backup that was killed keeps the settings away")
	}
	if n.config().Retention != n.Config.Retention {
		t.Error("the local retention has changed")
	}

	drill, err := command.lock(t.Context())
	check(t, err)
	defer drill.end()
	drill.record.Running = &state.BackupStep{Drill: "backup"}
	drill.setFailure("/share", "full")
	drill.save()
	if !s.SetCopies(Config{}) || len(s.Record().Destinations) > 0 {
		t.Errorf("a drill keeps the settings away: %+v", s.Record())
	}
}
