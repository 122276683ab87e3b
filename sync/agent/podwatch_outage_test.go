package agent_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAgent_BlamesACommitThatFollowsAnOutage(t *testing.T) {
	for name, tt := range map[string]struct {
		lacksServer bool
		// earlyExits are seen before the outage is.
		earlyExits int32
		ownCrashes int
		relapses   bool
		want       string
	}{
		"the server has only waited for its etcd":          {lacksServer: true, want: "--v=2"},
		"it has also exited as the outage began and ended": {lacksServer: true, earlyExits: 2, ownCrashes: 3, want: "--v=2"},
		"it was down for a reason of its own":              {want: "--v=3"},
		"it has kept crashing after the outage":            {lacksServer: true, ownCrashes: 5, want: "--v=3"},
		"it has been unready again since then":             {lacksServer: true, relapses: true, want: "--v=3"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCrashingSite(t, "Change the API server")
				sleepAndSettle(time.Minute)
				s.set(func(c *crashingState) { c.exits = tt.earlyExits })
				sleepAndSettle(time.Minute)
				s.set(func(c *crashingState) { c.isDown, c.lacksServer = true, tt.lacksServer })
				sleepAndSettle(4 * time.Minute)
				s.set(func(c *crashingState) { c.lacksServer = false })
				s.crash(tt.ownCrashes)
				s.set(func(c *crashingState) { c.isDown = false })
				sleepAndSettle(30 * time.Second)
				if tt.relapses {
					s.set(func(c *crashingState) { c.isDown = true })
					sleepAndSettle(time.Minute)
					s.set(func(c *crashingState) { c.isDown = false })
					sleepAndSettle(30 * time.Second)
				}

				s.pushServer("3", "Change the API server again")
				sleepAndSettle(time.Minute)
				if !strings.Contains(s.file(serverFile), "--v=3") {
					t.Fatalf("the commit was not applied:\n%s", s.log.String())
				}
				s.crash(3)
				if !strings.Contains(s.file(serverFile), tt.want) {
					t.Errorf("the node does not run %s:\n%s", tt.want, s.log.String())
				}
			})
		})
	}
}
