package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

func newScheduler(t *testing.T, schedule string) *Scheduler {
	t.Helper()
	parsed, err := cron.ParseStandard("CRON_TZ=UTC " + schedule)
	if err != nil {
		t.Fatal(err)
	}
	return &Scheduler{Manager: &Manager{Config: Config{Destinations: []Destination{{Directory: "/share"}}}}, Schedule: parsed}
}

func TestScheduler_StaggersMembers(t *testing.T) {
	for schedule, step := range map[string]time.Duration{RecommendedSchedule: 5 * time.Minute, "*/3 * * * *": time.Minute} {
		for index := range 3 {
			membership := etcd.Membership{Local: uint64(index), Members: []etcd.Member{{ID: 0}, {ID: 1}, {ID: 2}}}
			if got, want := newScheduler(t, schedule).stagger(membership), time.Duration(index)*step; got != want {
				t.Errorf("offset of member %d with %q = %s, want %s", index, schedule, got, want)
			}
		}
	}
}

func TestScheduler_NextAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		midnight := time.Now() // The clock of a bubble starts at midnight in UTC.
		time.Sleep(7 * time.Hour)
		const offset = 5 * time.Minute
		taken := func(at time.Duration) *state.StoredBackup { return &state.StoredBackup{Time: midnight.Add(at)} }
		failed := func(at time.Duration) *state.BackupFailure { return &state.BackupFailure{Time: midnight.Add(at)} }
		for name, test := range map[string]struct {
			local       state.BackupTarget
			since, want time.Duration
		}{
			"the first backup":          {since: 7 * time.Hour, want: 7*time.Hour + offset},
			"the next one":              {local: state.BackupTarget{Last: taken(6*time.Hour + offset)}, want: 12*time.Hour + offset},
			"a restart takes none":      {local: state.BackupTarget{Last: taken(6*time.Hour + offset)}, since: 7 * time.Hour, want: 12*time.Hour + offset},
			"a missed one is caught up": {local: state.BackupTarget{Last: taken(offset)}, since: 7 * time.Hour, want: 7*time.Hour + offset},
			"a failure is retried":      {local: state.BackupTarget{Last: taken(offset), Failure: failed(7 * time.Hour)}, want: 7*time.Hour + retryInterval},
			"a clock that was ahead":    {local: state.BackupTarget{Last: taken(900 * time.Hour), Failure: failed(901 * time.Hour)}, want: offset},
		} {
			if got := newScheduler(t, RecommendedSchedule).nextAttempt(test.local, midnight.Add(test.since), offset).Sub(midnight); got != test.want {
				t.Errorf("%s: due at %s, want %s", name, got, test.want)
			}
		}
	})
}

func TestScheduler_RepeatsCopiesAndDrills(t *testing.T) {
	ago := func(d time.Duration) time.Time { return time.Now().Add(-d) }
	newest := &state.StoredBackup{Name: "new", Time: ago(time.Hour)}
	for name, test := range map[string]struct {
		target state.BackupTarget
		drill  *state.Drill
		want   bool
	}{
		"nothing has been done": {want: true},
		"everything is recent":  {target: state.BackupTarget{Last: newest}, drill: &state.Drill{Backup: "old", Verdict: "Passed", Time: ago(23 * time.Hour)}},
		"everything is old":     {target: state.BackupTarget{Last: &state.StoredBackup{Name: "old"}}, drill: &state.Drill{Backup: "new", Verdict: "Passed", Time: ago(25 * time.Hour)}, want: true},
		"recent failures":       {target: state.BackupTarget{Failure: &state.BackupFailure{Time: ago(time.Minute)}}, drill: &state.Drill{Backup: "old", Verdict: "Failed", Time: ago(time.Minute)}},
		"earlier failures":      {target: state.BackupTarget{Failure: &state.BackupFailure{Time: ago(11 * time.Minute)}}, drill: &state.Drill{Backup: "old", Verdict: "Skipped", Time: ago(2 * time.Hour)}, want: true},
	} {
		record := state.Backups{Local: state.BackupTarget{Last: newest}, Destinations: map[string]state.BackupTarget{"/share": test.target}, Drill: test.drill}
		s := newScheduler(t, "@daily")
		isCopyDue := len(s.findDueTargets(record)) > 0
		if isCopyDue != test.want || s.isDrillDue(record) != test.want {
			t.Errorf("%s: copy is due = %t, drill is due = %t, want %t", name, isCopyDue, s.isDrillDue(record), test.want)
		}
	}
}

func TestScheduler_RepeatsADrillThatABootHasDisturbed(t *testing.T) {
	for name, test := range map[string]struct {
		verdict   string
		afterBoot time.Duration
		want      bool
	}{
		"an inconclusive drill just after a boot is repeated": {"Inconclusive", 15 * time.Second, true},
		"it is repeated after another boot":                   {"Inconclusive", -time.Minute, true},
		"its repetition is not repeated":                      {"Inconclusive", 15*time.Second + startupTimeout, false},
		"a failed drill is not repeated":                      {"Failed", 15 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScheduler(t, RecommendedSchedule)
				s.setActiveSince(time.Now().Add(-test.afterBoot))
				record := state.Backups{
					Local: state.BackupTarget{Last: &state.StoredBackup{Name: "new"}},
					Drill: &state.Drill{Backup: "new", Verdict: test.verdict, Time: time.Now()},
				}
				if s.isDrillDue(record) {
					t.Error("the drill is repeated at once")
				}
				time.Sleep(startupTimeout)
				if got := s.isDrillDue(record); got != test.want {
					t.Errorf("due after five minutes = %t, want %t", got, test.want)
				}
			})
		})
	}
}

func TestScheduler_ReportsAnOverdueBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScheduler(t, RecommendedSchedule)
		s.setActiveSince(time.Now())
		record := &state.Backups{Local: state.BackupTarget{Last: &state.StoredBackup{Time: time.Now()}}}
		time.Sleep(6*time.Hour + state.BackupOverdueDelay)
		if advice := s.Advise(record); len(advice) > 0 {
			t.Errorf("advice = %v, want none yet", advice)
		}
		time.Sleep(time.Minute)
		if advice := s.Advise(record); len(advice) != 1 || !strings.Contains(advice[0].Problem, "overdue") {
			t.Errorf("advice = %v, want an overdue backup", advice)
		}
	})
}

func TestConfig_DoesNotWarnAboutKeysThatAnEtcdHostCannotTest(t *testing.T) {
	for lacksOnlyServer, want := range map[bool]int{true: 0, false: 1} {
		record := &state.Backups{Drill: &state.Drill{Verdict: "Inconclusive", LacksOnlyServer: lacksOnlyServer}}
		if advice := (Config{}).Advise(record); len(advice) != want {
			t.Errorf("with LacksOnlyServer %t, the advice is %v", lacksOnlyServer, advice)
		}
	}
}

func TestScheduler_EndsItsWarningsOnAWorker(t *testing.T) {
	for program, want := range map[string]int{"etcd": 1, "kube-apiserver": 1, "proxy": 0} {
		s := newScheduler(t, RecommendedSchedule)
		s.Manager.ManifestDir = t.TempDir()
		pod := "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: a, image: a, command: [" + program + "]}]}\n"
		if err := os.WriteFile(filepath.Join(s.Manager.ManifestDir, "a.yaml"), []byte(pod), 0o600); err != nil {
			t.Fatal(err)
		}
		if advice := s.Advise(&state.Backups{Omitted: []string{"/data"}}); len(advice) != want {
			t.Errorf("with %s, advice = %v, want %d", program, advice, want)
		}
	}
}
