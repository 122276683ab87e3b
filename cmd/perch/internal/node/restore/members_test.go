package restore

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/backup"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/state"
)

func newMembers(names ...string) (members []etcd.Member) {
	for _, name := range names {
		members = append(members, etcd.Member{Name: name, PeerURLs: []string{"https://" + name + ":2380"}, ClientURLs: []string{"https://" + name + ":2379"}})
	}
	return members
}

// wantError checks that an error contains a text, or is nil if that is empty.
func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("error = %v, want %q", err, want)
	}
}

func TestSelectMembers(t *testing.T) {
	for entries, test := range map[string]struct{ want, wantErr string }{
		"b,a":                 {want: "a=https://a:2380,b=https://b:2380"},
		"a,d=https://x:1":     {want: "a=https://a:2380,d=https://x:1"},
		"a=https://a:2380, c": {want: "a=https://a:2380,c=https://c:2380"},
		"b,c":                 {wantErr: "member a is not among the members"},
		"a,d":                 {wantErr: "the peer URL of member d is unknown"},
		"a=https://x:2380":    {wantErr: "but it has https://a:2380"},
		"a,b=192.0.2.1":       {wantErr: "must be NAME or NAME=https://ADDRESS:PORT"},
	} {
		t.Run(entries, func(t *testing.T) {
			members, err := selectMembers(strings.Split(entries, ","), newMembers("a", "b", "c"), "a")
			wantError(t, err, test.wantErr)
			if got := formatMembers(members); got != test.want {
				t.Errorf("members = %s, want %s", got, test.want)
			}
		})
	}
}

func TestRunner_ChecksTheMembersThatAreLeftOut(t *testing.T) {
	off := []string{"b"}
	for name, test := range map[string]struct {
		request Request
		other   etcd.ProbeResult
		want    string
	}{
		"an unreachable one needs a confirmation": {want: "add --confirm-off b"},
		"a confirmed one is accepted":             {request: Request{ConfirmedOff: off}},
		"a running one cannot be confirmed":       {request: Request{ConfirmedOff: off}, other: etcd.ProbeResult{IsRunning: true}, want: "still runs"},
		"a misspelled name is refused":            {request: Request{ConfirmedOff: []string{"b", "x"}}, want: `"x" is not another member`},
		"a quorum is not replaced":                {request: Request{FromMember: true}, other: etcd.ProbeResult{IsRunning: true, HasLeader: true}, want: "still has a quorum"},
		"another cluster's quorum does not count": {request: Request{FromMember: true}, other: etcd.ProbeResult{IsRunning: true, HasLeader: true, ClusterID: restoredCluster}, want: "member b is in another cluster"},
		"newer data is not discarded":             {request: Request{FromMember: true}, other: etcd.ProbeResult{IsRunning: true, Revision: 8}, want: "member b has newer data"},
	} {
		t.Run(name, func(t *testing.T) {
			test.other.Name = "b"
			p := &plan{name: "a", known: newMembers("a", "b"), members: newMembers("a"), probes: []etcd.ProbeResult{{Name: "a", ClusterID: oldCluster}, test.other}}
			p.source.Revision = 7
			wantError(t, (&Runner{request: test.request, confirmedOff: test.request.ConfirmedOff}).checkMembers(t.Context(), p, ""), test.want)
		})
	}
}

func TestRunner_RefusesAClusterWithoutAQuorum(t *testing.T) {
	for off, want := range map[string]string{"c": "", "b,c": "no quorum without b and c; to leave them out, repeat the command with --members a"} {
		members := newMembers("a", "b", "c")
		p := &plan{name: "a", known: members, members: members, probes: []etcd.ProbeResult{{Name: "a"}, {Name: "b"}, {Name: "c"}}}
		wantError(t, (&Runner{confirmedOff: strings.Split(off, ",")}).checkMembers(t.Context(), p, ""), want)
	}
}

func TestRunner_ChoosesOneIDForAllNodes(t *testing.T) {
	// This revision is ahead of the clock, as it is soon after another restore.
	current := time.Now().UnixMilli() + 5*etcd.MinRevisionBump
	newPlan := func(hash string, revision int64, members ...string) *plan {
		return &plan{name: "a", source: backup.Unpacked{Hash: hash}, known: newMembers("a"), members: newMembers(members...), probes: []etcd.ProbeResult{{Revision: revision}}}
	}
	first := newPlan("hash", current, "a", "b")
	check(t, (&Runner{}).chooseID(t.Context(), first, ""))
	if first.journal.Revision < current+etcd.MinRevisionBump {
		t.Errorf("revision = %d, want far more than %d", first.journal.Revision, current)
	}
	for name, test := range map[string]struct {
		plan    *plan
		journal *state.Restore
		want    string
	}{
		"the same input": {plan: newPlan("hash", current+100, "a", "b")},
		"another file":   {plan: newPlan("other", current, "a", "b"), want: "belongs to another snapshot"},
		"other members":  {plan: newPlan("hash", current, "a", "c"), want: "belongs to another snapshot"},
		"newer data":     {plan: newPlan("hash", first.journal.Revision, "a", "b"), want: "does not exceed"},
		"a second time":  {plan: newPlan("hash", 0, "a", "b"), journal: &first.journal, want: "already taken part"},
	} {
		t.Run(name, func(t *testing.T) {
			err := (&Runner{request: Request{Join: first.journal.ID}, journal: test.journal}).chooseID(t.Context(), test.plan, "")
			wantError(t, err, test.want)
			if err == nil && test.plan.journal.Revision != first.journal.Revision {
				t.Errorf("revision = %d, want %d", test.plan.journal.Revision, first.journal.Revision)
			}
		})
	}
	t.Run("a node that has lost everything still exceeds an earlier restore", func(t *testing.T) {
		earlier := time.Now().Add(-time.Hour).UnixMilli()
		wiped := newPlan("hash", 0, "a")
		check(t, (&Runner{}).chooseID(t.Context(), wiped, ""))
		if wiped.journal.Revision <= earlier {
			t.Errorf("revision = %d, want more than %d", wiped.journal.Revision, earlier)
		}
	})
}

func TestCheckClusterIsComplete(t *testing.T) {
	j := state.Restore{ClusterID: restoredCluster, Members: []state.EtcdMember{{Name: "0"}, {Name: "1"}}, LeftOut: []state.EtcdMember{{Name: "2"}}}
	var (
		restored = etcd.ProbeResult{IsRunning: true, ClusterID: restoredCluster, HasLeader: true}
		old      = etcd.ProbeResult{IsRunning: true, ClusterID: oldCluster}
		mute     = etcd.ProbeResult{IsRunning: true}
		silent   = etcd.ProbeResult{}
	)
	for name, test := range map[string]struct {
		probes       []etcd.ProbeResult
		confirmedOff []string
		want         string
	}{
		"all are restored":             {probes: []etcd.ProbeResult{restored, restored, silent}},
		"one still has the old data":   {probes: []etcd.ProbeResult{restored, old, silent}, confirmedOff: []string{"1"}, want: "old cluster still answers on 1"},
		"one that is left out is back": {probes: []etcd.ProbeResult{restored, restored, mute}, want: "old cluster still answers on 2"},
		"one may be cut off":           {probes: []etcd.ProbeResult{restored, silent, silent}, want: "lacks 1"},
		"one is confirmed to be off":   {probes: []etcd.ProbeResult{restored, silent, silent}, confirmedOff: []string{"1"}},
		"a confirmed one runs":         {probes: []etcd.ProbeResult{restored, mute, silent}, confirmedOff: []string{"1"}, want: "lacks 1"},
	} {
		t.Run(name, func(t *testing.T) {
			for i := range test.probes {
				test.probes[i].Name = strconv.Itoa(i)
			}
			wantError(t, checkClusterIsComplete(j, test.probes, test.confirmedOff), test.want)
		})
	}
	t.Run("an undo waits for the restored cluster to stop", func(t *testing.T) {
		j.IsUndo = true
		wantError(t, checkOtherClusterIsSilent(j, []etcd.ProbeResult{silent, restored}), "restored cluster still answers")
		wantError(t, checkOtherClusterIsSilent(j, []etcd.ProbeResult{silent, old}), "")
	})
}

func TestRunner_RefusesDataFromANewerEtcd(t *testing.T) {
	member, err := render.Parse("etcd.yaml", []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec: {containers: [{name: etcd, image: 'etcd:3.6.16-0'}]}"))
	check(t, err)
	for version, want := range map[string]string{"3.5.0": "", "3.6.0": "", "3.7.0": "the data is from etcd 3.7"} {
		p := &plan{member: member}
		p.source.ClusterVersion = version
		wantError(t, checkVersion(p), want)
	}
}
