package rollout_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

var nextInQueue = &rollout.PreflightError{Wait: notNow.Wait, IsNextInQueue: true}

// queueBehindSoak makes a machine the next one in the queue, behind a holder that is soaking.
func (m *machine) queueBehindSoak() *others {
	fleet := m.among()
	fleet.answer = nextInQueue
	m.IsHolderSoaking = func([]string) bool { return true }
	return fleet
}

// answerAfter changes the answer to the requests for a slot after a delay.
func (m *machine) answerAfter(delay time.Duration, answer error) {
	changesAt := time.Now().Add(delay)
	m.AcquireSlot = func(context.Context, state.Revision, bool) error {
		if time.Now().Before(changesAt) {
			return nextInQueue
		}
		return answer
	}
}

// wantOnlySlotWait applies a revision, and checks that it waits for its slot without leaving a trace in the state.
func (m *machine) wantOnlySlotWait(next state.Revision) {
	m.t.Helper()
	if err := m.apply(next, lifecycle.Held); !errors.Is(err, nextInQueue) {
		m.t.Errorf("the error is %v, want the wait for the slot", err)
	}
	stored := m.Store.State()
	isRecorded := stored.Rehearsal != nil && stored.Rehearsal.Digest == next.Digest
	if isRecorded || len(stored.Rejected)+len(stored.Delays) > 0 {
		m.t.Errorf("the early rehearsal has changed the state to %+v", stored)
	}
}

func TestRollout_RehearsesEarlyOnlyBehindASoak(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(rehearsingMachine, *others)
		want    int
	}{
		"the node is next":     {func(rehearsingMachine, *others) {}, 1},
		"the node is not next": {func(_ rehearsingMachine, fleet *others) { fleet.answer = notNow }, 0},
		"the holder does not soak this Pod": {func(m rehearsingMachine, _ *others) {
			m.IsHolderSoaking = func(pods []string) bool { return !slices.Contains(pods, "web") }
		}, 0},
		"a cache has hidden a pause": {func(m rehearsingMachine, fleet *others) {
			m.IsHolderSoaking = func([]string) bool {
				fleet.answer = &rollout.PreflightError{Wait: state.Wait{Check: lifecycle.CheckSlot, RetryAt: time.Now().Add(time.Minute)}}
				return true
			}
		}, 0},
		"the commit is superseded": {func(m rehearsingMachine, _ *others) {
			m.CheckCurrent = func(context.Context, state.Revision) error { return notNow }
		}, 0},
		"the node is held during the poll": {func(m rehearsingMachine, _ *others) {
			m.CheckCurrent = func(context.Context, state.Revision) error {
				m.holdNode()
				return nil
			}
		}, 0},
		"rehearsals are turned off": {func(m rehearsingMachine, _ *others) {
			m.SkipRehearsals = true
			m.rebuild()
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
				tt.prepare(m, m.queueBehindSoak())
				for range 2 {
					m.mustApply(checkedWeb(t, "c2", ""), lifecycle.Held)
				}
				m.requireRehearsals(tt.want)
			})
		})
	}
}

func TestRollout_TakesNoSlotAfterAHoldDuringItsEarlyPoll(t *testing.T) {
	testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
		fleet := m.queueBehindSoak()
		m.IsHolderSoaking = func([]string) bool {
			m.holdNode()
			fleet.asked = nil
			return true
		}
		m.mustApply(checkedWeb(t, "c2", ""), lifecycle.Held)
		fleet.were(t, "")
	})
}

func TestRollout_KeepsItsPlaceInTheQueueWhileGitHangs(t *testing.T) {
	testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
		m.queueBehindSoak()
		var longest time.Duration
		m.CheckCurrent = func(ctx context.Context, _ state.Revision) error {
			startedAt := time.Now()
			wait.Sleep(ctx, 10*time.Minute)
			longest = max(longest, time.Since(startedAt))
			return nil // The agent goes on with the commit that it has.
		}
		m.wantOnlySlotWait(checkedWeb(t, "c2", ""))
		if longest == 0 || longest > 10*time.Second {
			t.Errorf("the longest poll took %s, want a few seconds", longest)
		}
	})
}

func TestRollout_RehearsesAChangeOfTheEncryptionInItsTurn(t *testing.T) {
	for flag, want := range map[string]int{"--v=2": 1, "--encryption-provider-config=/keys.yaml": 0} {
		runOnBrokenHost(t, flag, func(h *brokenHost) {
			h.writeHostFile("{}")
			h.runtime.TakeTemporaryPods()
			h.queueBehindSoak()
			next := h.newRevision("c2", fakes.HostFileFlag+", "+flag, "")
			h.wantOnlySlotWait(next)
			h.wantRehearsals(want)
		})
	}
}

func TestRollout_ReusesOnlyACurrentEarlyRehearsal(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile func(*brokenHost, *others, *state.Revision)
		want      int
	}{
		"the turn follows the soak": {func(*brokenHost, *others, *state.Revision) { time.Sleep(110 * time.Second) }, 0},
		"the result has expired":    {func(*brokenHost, *others, *state.Revision) { time.Sleep(130 * time.Second) }, 1},
		"the rollout was paused": {func(h *brokenHost, fleet *others, next *state.Revision) {
			fleet.answer = notNow
			h.mustApply(*next, lifecycle.Held)
		}, 1},
		"a file on the host has changed": {func(h *brokenHost, _ *others, _ *state.Revision) { h.writeHostFile(" {}") }, 1},
		"another Pod was added": {func(h *brokenHost, _ *others, _ *state.Revision) {
			h.write("other.yaml", pod("other", "other:1"))
		}, 1},
		"another commit has arrived": {func(h *brokenHost, _ *others, next *state.Revision) {
			*next = h.newRevision("c3", fakes.HostFileFlag, "")
		}, 1},
		"an override was withdrawn": {func(_ *brokenHost, _ *others, next *state.Revision) { next.Overrides = nil }, 1},
	} {
		runOnBrokenHost(t, name, func(h *brokenHost) {
			h.writeHostFile("{}")
			h.runtime.TakeTemporaryPods()
			fleet := h.queueBehindSoak()
			next := h.newRevision("c2", fakes.HostFileFlag, "")
			next.Overrides = []nodeselect.Override{guard.RehearsalCheck.OverrideFor(next.ContentID, rehearsal.CheckNewPods)}
			h.wantOnlySlotWait(next)
			h.wantRehearsals(1)

			tt.meanwhile(h, fleet, &next)
			fleet.answer = nil
			h.mustApply(next, lifecycle.Confirmed)
			h.wantRehearsals(tt.want)
			if last := h.Store.State().Rehearsal; last == nil || last.Digest != next.Digest || len(last.Inconclusive) > 0 {
				h.t.Errorf("the recorded rehearsal is %+v, want a pass of %s", last, next.Digest)
			}
		})
	}
}

func TestRollout_RepeatsAFlawedEarlyRehearsalInItsTurn(t *testing.T) {
	t.Run("a failure blocks the commit only then", func(t *testing.T) {
		testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
			fleet := m.queueBehindSoak()
			next := checkedWeb(t, "c2", fakes.BehaviorBadFile)
			m.wantOnlySlotWait(next)
			m.wantOnlySlotWait(next)
			m.requireRehearsals(1)
			fleet.answer = nil
			m.mustApply(next, lifecycle.Refused)
			m.requireRehearsals(1)
		})
	})
	t.Run("a timeout does not let the commit proceed untested", func(t *testing.T) {
		testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
			fleet := m.queueBehindSoak()
			next := checkedWeb(t, "c2", fakes.BehaviorBadFile)
			m.runtime.Impair(fakes.Initializing, time.Minute)
			m.wantOnlySlotWait(next)
			time.Sleep(time.Minute)
			fleet.answer = nil
			m.mustApply(next, lifecycle.Refused)
		})
	})
}

func TestRollout_TakesItsSlotDuringAnEarlyRehearsal(t *testing.T) {
	const releaseAfter = 5 * time.Second
	runOnWaitingNode(t, "the rehearsal continues as that of the turn", func(n *waitingNode) {
		n.nextStart = 20 * time.Second
		n.queueBehindSoak()
		n.answerAfter(releaseAfter, nil)
		started, acquire := time.Now(), n.AcquireSlot
		var acquiredAfter time.Duration
		n.AcquireSlot = func(ctx context.Context, next state.Revision, changesEtcd bool) error {
			err := acquire(ctx, next, changesEtcd)
			if err == nil && acquiredAfter == 0 {
				acquiredAfter = time.Since(started)
			}
			return err
		}
		n.mustApply(n.slowCommit(), lifecycle.Confirmed)
		if n.attempts != 1 || acquiredAfter > releaseAfter+time.Second {
			n.t.Errorf("the slot was acquired after %s, with %d rehearsals; want %s and 1", acquiredAfter, n.attempts, releaseAfter)
		}
	})
	runOnWaitingNode(t, "its timeout is that of the turn too", func(n *waitingNode) {
		n.nextStart = time.Hour
		n.queueBehindSoak()
		n.answerAfter(releaseAfter, nil)
		wantErrorText(n.t, n.apply(n.slowCommit(), lifecycle.Held), "did not finish")
		if n.attempts != 1 {
			n.t.Errorf("got %d rehearsals, want 1", n.attempts)
		}
	})
}

func (n *waitingNode) slowCommit() state.Revision {
	return n.edit("c2", "kube-apiserver", "[kube-apiserver]", "[kube-apiserver, "+slowFlag+"]")
}

func TestRollout_EndsAnEarlyRehearsalForOtherWork(t *testing.T) {
	const eventAfter, rehearsalDuration = 5 * time.Second, 100 * time.Second
	errBlocked, errSuperseded := errors.New("the holder has rolled back"), errors.New("a fix was pushed")
	for name, tt := range map[string]struct {
		arrange  func(n *waitingNode, isDue func() bool)
		outcome  lifecycle.Outcome
		min, max time.Duration
	}{
		"nothing happens": {func(*waitingNode, func() bool) {}, lifecycle.Held, rehearsalDuration, 2 * rehearsalDuration},
		"the rollout is paused": {func(n *waitingNode, _ func() bool) {
			n.answerAfter(eventAfter, notNow)
		}, lifecycle.Held, eventAfter, 2 * eventAfter},
		"the holder blocks the commit": {func(n *waitingNode, _ func() bool) {
			n.answerAfter(eventAfter, errBlocked)
		}, lifecycle.Refused, eventAfter, 2 * eventAfter},
		"a sync is requested": {func(n *waitingNode, isDue func() bool) {
			n.IsSyncRequested = isDue
		}, lifecycle.Held, eventAfter, 2 * eventAfter},
		"the node is held": {func(n *waitingNode, _ func() bool) {
			time.AfterFunc(eventAfter, rehearsingMachine{machine: n.machine}.holdNode)
		}, lifecycle.Held, eventAfter, 2 * eventAfter},
		"a manifest is edited": {func(n *waitingNode, _ func() bool) {
			time.AfterFunc(eventAfter, func() { n.write("other.yaml", pod("other", "other:1")) })
		}, lifecycle.Held, eventAfter, 2 * eventAfter},
		"a fix is pushed": {func(n *waitingNode, isDue func() bool) {
			n.CheckCurrent = func(context.Context, state.Revision) error {
				if isDue() {
					return errSuperseded
				}
				return nil
			}
		}, lifecycle.Failed, 30 * time.Second, 35 * time.Second},
	} {
		runOnWaitingNode(t, name, func(n *waitingNode) {
			stored := n.Store.State()
			stored.RehearsalTimeout = 2 * rehearsalDuration
			requireNoError(n.t, n.Store.Save(stored))
			n.nextStart = rehearsalDuration
			n.queueBehindSoak()
			started := time.Now()
			tt.arrange(n, func() bool { return time.Since(started) >= eventAfter })
			n.mustApply(n.slowCommit(), tt.outcome)
			if took := time.Since(started); took < tt.min || took > tt.max {
				n.t.Errorf("the sync took %s, want %s to %s", took, tt.min, tt.max)
			}
			if scan, err := n.Dir.Scan(); err != nil || scan.HasRehearsal() {
				n.t.Errorf("a temporary Pod is left, or the scan has failed: %v", err)
			}
			n.wantReplaced()
		})
	}
}

func TestRollout_RehearsesTheInterruptionEarly(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile         func(*interruptionHost)
		rehearsals, kills int
	}{
		"the turn follows the soak":  {func(*interruptionHost) { time.Sleep(time.Minute) }, 0, 1},
		"the result has expired":     {func(*interruptionHost) { time.Sleep(3 * time.Minute) }, 1, 1},
		"an older file was restored": {func(h *interruptionHost) { h.setHostFile(" {}", 3*time.Hour) }, 1, 1},
		"the rollout was paused": {func(h *interruptionHost) {
			h.among().answer = notNow
			h.mustApply(h.tuneEtcd(), lifecycle.Held)
		}, 1, 1},
	} {
		runInterruption(t, name, nil, func(h *interruptionHost) {
			h.queueBehindSoak()
			h.wantOnlySlotWait(h.tuneEtcd())
			tt.meanwhile(h)
			h.among()
			h.wantKills(h.tuneEtcd(), tt.rehearsals, tt.kills)
		})
	}
}

func TestRollout_RepeatsAnInconclusiveEarlyStartOfTheServer(t *testing.T) {
	runInterruption(t, "the node is full after the rehearsal of etcd", nil, func(h *interruptionHost) {
		rehearser := h.Rehearser.(*rehearsal.Rehearser)
		h.Rehearser = crowdedRehearser{rehearser}
		h.rebuild()
		fleet := h.queueBehindSoak()
		h.wantOnlySlotWait(h.tuneEtcd())
		rehearser.MaxPods = fakes.MaxPods
		fleet.answer = nil
		h.wantKills(h.tuneEtcd(), 1, 1)
	})
}

// crowdedRehearser has no room for another Pod after the rehearsal of a commit.
type crowdedRehearser struct{ *rehearsal.Rehearser }

func (r crowdedRehearser) Run(ctx context.Context, change rehearsal.Change) (rehearsal.Results, error) {
	defer func() { r.MaxPods = 1 }()
	return r.Rehearser.Run(ctx, change)
}

func TestRollout_KeepsNoEarlyRehearsalThatHasMissedTheCluster(t *testing.T) {
	for hasMissed, want := range map[bool]int{false: 1, true: 2} {
		testWithRehearsals(t, func(t *testing.T, m rehearsingMachine) {
			m.Rehearser = cutOffRehearser{Rehearser: m.Rehearser, hasMissed: hasMissed}
			m.rebuild()
			fleet := m.queueBehindSoak()
			m.wantOnlySlotWait(checkedWeb(t, "c2", ""))
			fleet.answer = nil
			m.mustApply(checkedWeb(t, "c2", ""), lifecycle.Confirmed)
			m.requireRehearsals(want)
		})
	}
}

// cutOffRehearser adds to real results that the cluster did not answer, which takes a real API server to notice.
type cutOffRehearser struct {
	rollout.Rehearser
	hasMissed bool
}

func (r cutOffRehearser) Run(ctx context.Context, change rehearsal.Change) (rehearsal.Results, error) {
	results, err := r.Rehearser.Run(ctx, change)
	for i := range results {
		results[i].HasMissedCluster = r.hasMissed
	}
	return results, err
}
