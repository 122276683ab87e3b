package cluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// seen is what a kubelet tells of one Pod. What follows an @ is the image to which it was updated in place.
func seen(uid string, ready bool) map[string]corev1.Pod {
	if uid == "" {
		return nil
	}
	status := corev1.ConditionFalse
	if ready {
		status = corev1.ConditionTrue
	}
	uid, image, _ := strings.Cut(uid, "@")
	return map[string]corev1.Pod{"etcd": {
		ObjectMeta: metav1.ObjectMeta{UID: types.UID(uid)},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Image: image}}},
		Status: corev1.PodStatus{Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: status}},
			ContainerStatuses: []corev1.ContainerStatus{{ContainerID: uid + "@" + image}}},
	}}
}

func TestAPodIsChangingUntilAnotherIsReadyAndUnhealthyIfItIsTheSame(t *testing.T) {
	type look struct {
		uid   string
		ready bool
	}
	for name, test := range map[string]struct {
		looks []look
		want  map[Kind]int // seconds
	}{
		"a ready Pod is neither":                   {[]look{{"a", true}, {"a", true}}, nil},
		"the same Pod is unhealthy":                {[]look{{"a", true}, {"a", false}, {"a", false}, {"a", true}}, map[Kind]int{Unhealthy: 2}},
		"no Pod is a change":                       {[]look{{"a", true}, {"", false}, {"b", false}, {"b", true}}, map[Kind]int{Changing: 2}},
		"an unhealthy Pod is then changed":         {[]look{{"a", true}, {"a", false}, {"b", false}, {"b", true}}, map[Kind]int{Unhealthy: 1, Changing: 1}},
		"a change that goes on is not left out":    {[]look{{"a", true}, {"b", false}}, map[Kind]int{Changing: 1}},
		"one back is a change, too":                {[]look{{"a", true}, {"b", false}, {"a", true}}, map[Kind]int{Changing: 1}},
		"the first Pod is changing until ready":    {[]look{{"a", false}, {"a", true}}, map[Kind]int{Changing: 1}},
		"another image in place is a change":       {[]look{{"a@1", true}, {"a@2", false}, {"a@2", true}}, map[Kind]int{Changing: 1}},
		"a Pod swiftly replaced is seen to change": {[]look{{"a", true}, {"b", true}}, map[Kind]int{Changing: 0}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newChanges(&Cluster{began: time.Now()})
				for _, l := range test.looks {
					c.pod("cp-1", "etcd", seen(l.uid, l.ready))
					time.Sleep(time.Second)
				}
				got := map[Kind]int{}
				for _, i := range c.Intervals() {
					if _, twice := got[i.Kind]; twice {
						t.Errorf("two intervals of %s", i.Kind)
					}
					got[i.Kind] += int(i.To.Sub(i.From).Seconds())
				}
				for kind, seconds := range test.want {
					if at, found := got[kind]; !found || at != seconds {
						t.Errorf("%s for %d s, found %t; want %d s", kind, at, found, seconds)
					}
				}
				if len(got) != len(test.want) {
					t.Errorf("got %v, want %v", got, test.want)
				}
			})
		})
	}
}

func TestTwoNodesTogetherAreNoticed(t *testing.T) {
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	interval := func(node string, kind Kind, from, to int) Interval {
		return Interval{node, kind, "etcd", at(from), at(to)}
	}
	for name, test := range map[string]struct {
		done []Interval
		want int
	}{
		"one after the other":         {[]Interval{interval("a", Changing, 0, 5), interval("b", Changing, 5, 9)}, 0},
		"one node, two Pods":          {[]Interval{interval("a", Changing, 0, 5), interval("a", Changing, 1, 9)}, 0},
		"two that overlap":            {[]Interval{interval("a", Changing, 0, 5), interval("b", Changing, 4, 9)}, 1},
		"one inside another":          {[]Interval{interval("b", Changing, 3, 4), interval("a", Changing, 0, 9)}, 1},
		"the other is only unhealthy": {[]Interval{interval("a", Changing, 0, 5), interval("b", Unhealthy, 0, 5)}, 0},
		"all three at the same time":  {[]Interval{interval("a", Changing, 0, 5), interval("b", Changing, 0, 5), interval("c", Changing, 0, 5)}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			c := newChanges(&Cluster{})
			c.done = test.done
			if got := c.Together(Changing); len(got) != test.want {
				t.Errorf("%d pairs, want %d: %v", len(got), test.want, got)
			}
		})
	}
}

func TestQuorumIsLostWhenTwoOfThreeDoNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		q := &Quorum{cluster: &Cluster{}, ups: 3, since: now, fewest: 3, served: now}
		for i := range q.members {
			q.members[i].up = true
		}
		say := func(i int, up, quorum bool) { time.Sleep(time.Second); q.note(i, up, quorum) }
		say(0, false, false)
		say(1, true, true)
		if lost := q.Lost(); len(lost) != 0 || q.Fewest() != 2 {
			t.Errorf("one down: lost %v, %d up at the worst", lost, q.Fewest())
		}
		say(1, false, false)
		say(2, true, false)
		say(0, true, true)
		lost := q.Lost()
		if len(lost) != 1 || lost[0].To.Sub(lost[0].From) != 2*time.Second || q.Fewest() != 1 {
			t.Errorf("two down for 2 s: lost %v, %d up at the worst", lost, q.Fewest())
		}
		if q.Silence() != 3*time.Second {
			t.Errorf("no quorum's answer for %s, want 3 s", q.Silence())
		}
		// Who was off is back, and was asked before that: a quorum's answer through another one proves it.
		time.Sleep(time.Second)
		q.note(2, false, false)
		time.Sleep(askEtcdEvery)
		q.note(0, true, true)
		time.Sleep(time.Second)
		if lost := q.Lost(); len(lost) != 1 {
			t.Errorf("what was heard at different times is taken for one: %v", lost)
		}
	})
}
