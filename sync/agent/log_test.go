package agent

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// Whom a node waits for, and since when, is another text at each look.
func TestANodeThatWaitsForOthersSaysSoSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := logrus.New()
		log.SetOutput(&out)
		var r resultLogger
		waits := func(reason, what string) {
			r.logResult(t.Context(), log, Result{Outcome: lifecycle.Held, Err: &rollout.PreflightError{Wait: state.Wait{Check: what, Reason: reason}}})
			time.Sleep(20 * time.Second)
		}
		said := func(want ...string) {
			t.Helper()
			if got := strings.Count(out.String(), "\n"); got != len(want) {
				t.Errorf("%d lines, want %d:\n%s", got, len(want), out.String())
			}
			for _, text := range want {
				if !strings.Contains(out.String(), text) {
					t.Errorf("%q is missing in\n%s", text, out.String())
				}
			}
			out.Reset()
		}
		waits("node a holds the slot", lifecycle.CheckSlot)
		waits("node b holds the slot", lifecycle.CheckSlot)
		said("node a holds the slot")
		r.forCommit("c2")
		waits("the cluster cannot be asked", lifecycle.CheckSlot)
		r.forCommit("c2")
		waits("node b holds the slot", lifecycle.CheckSlot)
		said("the cluster cannot be asked")
		waits("member c is down", lifecycle.CheckEtcd)
		said("member c is down")
		time.Sleep(waitLogInterval)
		waits("member d is down", lifecycle.CheckEtcd)
		said("member d is down")
		waits("held by ann", lifecycle.CheckHold)
		waits("held by bob", lifecycle.CheckHold)
		said("held by ann", "held by bob")
		waits("node a holds the slot", lifecycle.CheckSlot)
		said("node a holds the slot")
	})
}

// The loop meets the same outage at every poll, and each time from another port or with another temporary file.
func TestTheSameOutageIsLoggedOnce(t *testing.T) {
	for _, c := range []struct {
		what, first, next string
		isNews            bool
	}{
		{"no name server", "lookup git on 10.0.0.2:53: read udp 10.0.0.1:45821->10.0.0.2:53: i/o timeout", "lookup git on 10.0.0.2:53: read udp 10.0.0.1:39002->10.0.0.2:53: i/o timeout", false},
		{"a full disk", "open /var/lib/perch/.state.json8312007193410: no space left on device", "open /var/lib/perch/.state.json5577006791947779410: no space left on device", false},
		{"an old certificate", "certificate has expired: current time 2026-12-24T15:11:42Z is after 2026-12-24T00:00:00Z", "certificate has expired: current time 2026-12-24T15:12:12Z is after 2026-12-24T00:00:00Z", false},
		{"another member", "1 of 3 members answer", "2 of 3 members answer", true},
		{"another line", "pods/etcd.yaml:12: unknown field", "pods/etcd.yaml:14: unknown field", true},
	} {
		var out bytes.Buffer
		log := logrus.New()
		log.SetOutput(&out)
		var r resultLogger
		r.logResult(t.Context(), log, Result{Outcome: lifecycle.Failed, Err: errors.New(c.first)})
		r.logResult(t.Context(), log, Result{Outcome: lifecycle.Failed, Err: errors.New(c.next)})
		if lines := strings.Count(out.String(), "\n"); lines == 2 != c.isNews {
			t.Errorf("%s: %d lines:\n%s", c.what, lines, &out)
		}
	}
}
