package etcd

import (
	"errors"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/sync/guard"
)

// members makes a cluster of words like "a:3.7", "b:3.7:2" (follows member 2), "c:learner:3.7", "d:silent", "e:unstarted", "f:3.7:1:alarm:NOSPACE".
// A version without a patch is its first one. The first one is this node's, and the leader.
func members(words string) cluster {
	c := cluster{localID: 1}
	for i, word := range strings.Fields(words) {
		name, rest, _ := strings.Cut(word, ":")
		m := member{id: uint64(i + 1), name: name, hasStarted: true}
		if left, learner := strings.CutPrefix(rest, "learner:"); learner {
			m.isLearner, rest = true, left
		}
		switch rest {
		case "unstarted":
			m.hasStarted = false
		case "silent":
			m.err = errNoResponse
		default:
			v, rest, _ := strings.Cut(rest, ":")
			follows, says, complains := strings.Cut(rest, ":")
			if strings.Count(v, ".") == 1 {
				v += ".1"
			}
			m.status = &etcdserverpb.StatusResponse{Version: v, Leader: 1}
			if follows != "" {
				m.status.Leader = uint64(follows[0] - '0')
			}
			if complains {
				m.status.Errors = []string{strings.ReplaceAll(says, "_", " ")}
			}
		}
		c.members = append(c.members, m)
	}
	return c
}

func TestWhatSpeaksAgainstTakingAMemberDown(t *testing.T) {
	for name, tt := range map[string]struct {
		members, next string
		want          []string // what each objection has in it; with an = before it, what it is of
	}{
		"alone":                                {"a:3.7", "3.7.3", nil},
		"alone, a minor up":                    {"a:3.6.16", "3.7.3", nil},
		"alone, two minors up":                 {"a:3.6", "3.8.0", []string{"more than one minor"}},
		"alone with a learner":                 {"a:3.7 b:learner:3.7", "", []string{"b is still a learner"}},
		"one of two":                           {"a:3.7 b:3.7", "", []string{"=2 members"}},
		"one of two, and the other is down":    {"a:3.7 b:silent", "", []string{"b is not healthy", "=2 members"}},
		"one of three":                         {"a:3.7 b:3.7 c:3.7", "3.7.3", nil},
		"one of three, another is down":        {"a:3.7 b:silent c:3.7", "", []string{"b is not healthy", "stopping this member would leave 1 of 3 members, but a quorum requires 2"}},
		"one of three, another has not begun":  {"a:3.7 b:3.7 c:unstarted", "", []string{"c was added but has not started", "1 of 3"}},
		"one of three, one follows another":    {"a:3.7 b:3.7:3 c:3.7", "", []string{"b follows a different leader (3)"}},
		"one of three, one follows nobody":     {"a:3.7 b:3.7:0 c:3.7", "", []string{"b has no leader", "1 of 3"}},
		"one of three, one complains":          {"a:3.7 b:3.7:1:it_is_broken c:3.7", "", []string{"b reports an error: it is broken"}},
		"this one is a learner itself":         {"a:learner:3.7 b:3.7 c:3.7 d:3.7", "", []string{"a is still a learner"}},
		"this one alone follows nobody":        {"a:3.7:0 b:3.7:2 c:3.7:2", "", nil},
		"one of five, another is down":         {"a:3.7 b:3.7 c:3.7 d:3.7 e:silent", "", []string{"e is not healthy"}},
		"one of five, two are down":            {"a:3.7 b:3.7 c:3.7 d:silent e:silent", "", []string{"d is not healthy", "e is not healthy", "2 of 5"}},
		"one of four, another is down":         {"a:3.7 b:3.7 c:3.7 d:silent", "", []string{"d is not healthy", "2 of 4"}},
		"out of space":                         {"a:3.7 b:3.7 c:3.7:1:memberID:1__alarm:NOSPACE", "", []string{"=alarm NOSPACE"}},
		"out of space, told as older ones do":  {"a:3.7:1:memberID:1_alarm:_NOSPACE b:3.7 c:3.7", "", []string{"=alarm NOSPACE"}},
		"corrupt":                              {"a:3.7:1:alarm:CORRUPT b:3.7:1:alarm:CORRUPT c:3.7", "", []string{"alarm CORRUPT is active"}},
		"an alarm of the future":               {"a:3.7:1:alarm:ELSE b:3.7 c:3.7", "", []string{"alarm ELSE is active"}},
		"two versions":                         {"a:3.6.16 b:3.7 c:3.7", "3.7.3", nil},
		"two versions, back":                   {"a:3.7 b:3.6 c:3.7", "3.6.1", nil},
		"two versions, and a third":            {"a:3.6 b:3.7 c:3.7", "3.8.0", []string{"member a is etcd 3.6.1 and the new version is 3.8.0"}},
		"a version far from the others":        {"a:3.6 b:3.8 c:3.7", "", []string{"member a is etcd 3.6.1 and member b is 3.8.1"}},
		"a major version":                      {"a:3.9 b:3.9 c:3.9", "4.0.0", []string{"the new version is 4.0.0"}},
		"of two, out of space: both are named": {"a:3.7:1:alarm:NOSPACE b:3.7", "", []string{"=alarm NOSPACE", "=2 members"}},
	} {
		t.Run(name, func(t *testing.T) {
			var next *version.Version
			if tt.next != "" {
				next = version.MustParseGeneric(tt.next)
			}
			got := members(tt.members).checkRestart(next)
			if len(got) != len(tt.want) {
				t.Fatalf("got %q", got)
			}
			for i, want := range tt.want {
				if of, overridable := strings.CutPrefix(want, "="); overridable && got[i].Of != of || !overridable && (got[i].Of != "" || !strings.Contains(got[i].Reason, want)) {
					t.Errorf("got %q, want %q", got[i], want)
				}
			}
		})
	}
}

// One that was away for long answers, and follows the leader, before it has caught up.
func TestAMemberThatHasToCatchUpKeepsOthersFromChanging(t *testing.T) {
	for name, tt := range map[string]struct {
		behind uint64
		want   string
	}{
		"as while others write": {maxLagEntries, ""},
		"by more than that":     {maxLagEntries + 1, "b has applied raft index 7999 and must catch up to 9000"},
	} {
		t.Run(name, func(t *testing.T) {
			c := members("a:3.7 b:3.7 c:3.7")
			for _, m := range c.members {
				m.status.RaftIndex, m.status.RaftAppliedIndex = 9000, 9000
			}
			c.members[1].status.RaftAppliedIndex = 9000 - tt.behind
			err := guard.NewError(c.checkRestart(nil))
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%v", err)
			}
		})
	}
}

func TestMembersThatDoNotAgreeSpareNobody(t *testing.T) {
	c := members("a:3.7 b:3.7 c:3.7")
	c.quorumErr = errors.New("request timed out")
	if got := c.checkRestart(nil); len(got) != 1 || !strings.Contains(got[0].Reason, "could not be confirmed by a quorum in time") {
		t.Errorf("got %v", got)
	}
	c = members("a:3.7")
	c.quorumErr = errors.New("request timed out")
	if got := c.checkRestart(nil); len(got) != 0 {
		t.Errorf("alone: got %v", got)
	}
}

func TestAMemberIsApartUntilAQuorumHasIt(t *testing.T) {
	for name, tt := range map[string]struct{ members, want string }{
		"alone":                         {"a:3.7", ""},
		"with all":                      {"a:3.7 b:3.7 c:3.7", ""},
		"with one of two others":        {"a:3.7 b:3.7 c:silent", ""},
		"with none":                     {"a:3.7 b:silent c:silent", "1 of 3 members follow"},
		"the others follow another":     {"a:3.7 b:3.7:2 c:3.7:2", "1 of 3 members follow"},
		"it has no leader":              {"a:3.7:0 b:3.7:2 c:3.7:2", "no leader"},
		"it is a learner":               {"a:learner:3.7 b:3.7", "learner"},
		"it is not known to be started": {"a:unstarted", "not yet listed as started"},
		"it complains":                  {"a:3.7:1:it_is_broken", "it is broken"},
		"it is corrupt":                 {"a:3.7:1:alarm:CORRUPT", "CORRUPT"},
		"it is out of space":            {"a:3.7:1:alarm:NOSPACE", "NOSPACE"},
	} {
		t.Run(name, func(t *testing.T) {
			err := members(tt.members).checkInQuorum()
			if (err != nil) != (tt.want != "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v", err)
			}
		})
	}
	c := members("a:3.7:1:alarm:NOSPACE")
	c.members[0].status.DbSize, c.members[0].status.DbSizeQuota = 100, 200
	if err := c.checkInQuorum(); err != nil {
		t.Errorf("its quota was raised: %v", err)
	}
}
