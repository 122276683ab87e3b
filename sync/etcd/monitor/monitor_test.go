package monitor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

func TestAdviseOnUsage_WarnsFromFourFifthsOfTheQuota(t *testing.T) {
	for size, want := range map[int64]int{799: 0, 800: 1} {
		if advice := AdviseOnUsage(state.EtcdUsage{SizeBytes: size, QuotaBytes: 1000}); len(advice) != want {
			t.Errorf("advice at %d of 1000 = %v, want %d", size, advice, want)
		}
	}
}

func newMember(t *testing.T, flag string) render.Manifest {
	t.Helper()
	member, err := render.Parse("etcd.yaml", fmt.Appendf(nil,
		"apiVersion: v1\nkind: Pod\nmetadata: {name: etcd, namespace: kube-system}\nspec: {containers: [{name: etcd, image: 'etcd:3.5.30', command: [etcd, %q]}]}", flag))
	if err != nil {
		t.Fatal(err)
	}
	return member
}

func newFragmented() state.EtcdObservation {
	return state.EtcdObservation{EtcdUsage: state.EtcdUsage{SizeBytes: 200 << 20, InUseBytes: 100 << 20}, Others: make([]state.EtcdMember, 2)}
}

const defragmentationFlag = "--experimental-bootstrap-defrag-threshold-megabytes=32"

func TestDecideOnRestart(t *testing.T) {
	member := newMember(t, defragmentationFlag)
	now := time.Now()
	ago := func(d time.Duration, hasShrunk bool, digest string) *state.Defragmentation {
		return &state.Defragmentation{Time: now.Add(-d), HasShrunk: hasShrunk, Digest: digest}
	}
	const restart = "restart"
	for name, test := range map[string]struct {
		edit func(*state.EtcdObservation)
		flag string
		last *state.Defragmentation
		want string
	}{
		"a fragmented database":   {want: restart},
		"a small database":        {edit: func(o *state.EtcdObservation) { o.SizeBytes, o.InUseBytes = 99<<20, 0 }},
		"a database in use":       {edit: func(o *state.EtcdObservation) { o.InUseBytes = 120 << 20 }},
		"the only member":         {edit: func(o *state.EtcdObservation) { o.Others = nil }},
		"one of two members":      {edit: func(o *state.EtcdObservation) { o.Others = o.Others[:1] }},
		"a full database":         {edit: func(o *state.EtcdObservation) { o.Alarms = []string{"NOSPACE"} }},
		"no flag":                 {flag: "--name=a", want: "add " + defragmentationFlag},
		"a higher threshold":      {flag: "--experimental-bootstrap-defrag-threshold-megabytes=101"},
		"a restart on this day":   {last: ago(23*time.Hour, true, member.Digest)},
		"a restart the day after": {last: ago(25*time.Hour, true, member.Digest), want: restart},
		"a restart just now":      {last: ago(time.Minute, false, member.Digest)},
		"a useless restart":       {last: ago(900*time.Hour, false, member.Digest), want: "did not shrink"},
		"a new manifest":          {last: ago(25*time.Hour, false, "other"), want: restart},
	} {
		t.Run(name, func(t *testing.T) {
			observation, manifest := newFragmented(), member
			if test.edit != nil {
				test.edit(&observation)
			}
			if test.flag != "" {
				manifest = newMember(t, test.flag)
			}
			var got string
			switch plan := decideOnRestart(manifest, observation, test.last, now); {
			case plan.pod == "kube-system/etcd":
				got = restart
			case plan.obstacle != nil:
				got = plan.obstacle.String()
			}
			if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
				t.Errorf("decision = %q, want %q", got, test.want)
			}
		})
	}
}

func TestMonitor_RemembersARestartAcrossProcesses(t *testing.T) {
	member, dir := newMember(t, defragmentationFlag), t.TempDir()
	first := &Monitor{StateDir: dir}
	if first.plan = first.planDefragmentation(member, newFragmented()); first.PodToDefragment() == "" {
		t.Fatal("no restart is planned")
	}
	if err := first.RecordRestart(); err != nil || first.PodToDefragment() != "" {
		t.Fatalf("the restart is still planned, error = %v", err)
	}
	if plan := (&Monitor{StateDir: dir}).planDefragmentation(member, newFragmented()); plan.pod != "" {
		t.Error("the next process would restart the member again")
	}
}

func TestAdvise_NamesAMemberThatStaysLost(t *testing.T) {
	longAgo := time.Now().Add(-lostMemberDelay)
	probes := []etcd.ProbeResult{{Name: "dead"}, {Name: "restarting"}, {Name: "recovered", ClusterID: 1}, {}}
	lost := findLostMembers(map[string]time.Time{"dead": longAgo, "recovered": longAgo, "removed": longAgo}, probes)
	if advice := Advise(&state.EtcdObservation{Lost: lost}); len(lost) != 2 || len(advice) != 1 || !strings.Contains(advice[0].Problem, "dead") {
		t.Errorf("the lost members are %v, and the advice is %v", lost, advice)
	}
}
