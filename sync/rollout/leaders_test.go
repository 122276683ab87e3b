package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
)

const managerLease = "kube-system/kube-controller-manager"

// heldLease returns a Lease that its holder acquired at a given time, and has just renewed.
func heldLease(holder string, since time.Time, isLocal bool) health.Lease {
	return health.Lease{Name: managerLease, Holder: holder, IsLocal: isLocal, AcquiredAt: since, RenewedAt: time.Now(), Duration: 15 * time.Second}
}

// electionScript describes a Lease around the replacement of a controller manager.
type electionScript struct {
	// before returns the Lease before the replacement. By default, another node has held it for an hour.
	before func() (health.Lease, error)
	// after returns the Lease once the manifest was written at a given time. isNew tells which manifest's credential reads it.
	after func(writtenAt time.Time, isNew bool) (health.Lease, error)
	// exitDelay is how long the old container keeps running, and crashInterval is how often the new one restarts.
	exitDelay, crashInterval time.Duration
}

// replaceManager plays a script, and returns the machine, how long the health check took, and the error of the change.
func replaceManager(t *testing.T, script electionScript, want lifecycle.Outcome) (*machine, time.Duration, error) {
	t.Helper()
	m := newMachine(t)
	if err := m.apply(newPacedRevision(t, "c1", []pacedPod{{name: "kube-controller-manager"}}), lifecycle.Confirmed); err != nil {
		t.Fatal(err)
	}
	var writtenAt time.Time
	var took time.Duration
	started := time.Now()
	m.HealthTimeout = 5 * time.Minute
	m.rebuild()
	m.ReadLease = func(_ context.Context, manifest render.Manifest) (health.Lease, error) {
		switch {
		case !writtenAt.IsZero():
			return script.after(writtenAt, len(manifest.Pod.Spec.Containers[0].Args) > 0)
		case script.before != nil:
			return script.before()
		}
		return heldLease("old", started.Add(-time.Hour), false), nil
	}
	m.rebuild()
	countRestarts := func(render.Manifest) int32 {
		if script.crashInterval == 0 {
			return 0
		}
		return int32(time.Since(writtenAt) / script.crashInterval)
	}
	m.judge = func(ctx context.Context, want health.DesiredState) error {
		if want.CheckCluster == nil {
			return nil
		}
		for writtenAt = time.Now(); ; time.Sleep(time.Second) {
			took = time.Since(writtenAt)
			isHealthy := took >= script.exitDelay
			if hasLeaders, err := want.CheckCluster(ctx, isHealthy, countRestarts); err != nil || (hasLeaders && isHealthy) {
				return err
			}
		}
	}
	err := m.apply(newPacedRevision(t, "c2", []pacedPod{{name: "kube-controller-manager", isChanged: true}}), want)
	return m, took, err
}

func TestRollout_LeavesAWorkingLeader(t *testing.T) {
	abandoned := func(at time.Time) health.Lease {
		lease := heldLease("old", at.Add(-time.Hour), true)
		lease.RenewedAt = at
		return lease
	}
	// crashing returns a Lease that a new process takes every 20 seconds, and never renews.
	crashing := func(isLocal bool) func(time.Time, bool) (health.Lease, error) {
		return func(at time.Time, _ bool) (health.Lease, error) {
			term := time.Since(at) / (20 * time.Second)
			lease := heldLease(fmt.Sprint("new-", int(term)), at.Add(term*20*time.Second), isLocal)
			lease.RenewedAt = lease.AcquiredAt
			return lease, nil
		}
	}
	errDenied := errors.New("403 Forbidden")
	for name, test := range map[string]struct {
		script           electionScript
		want             lifecycle.Outcome
		isBlocked        bool
		minWait, maxWait time.Duration
	}{
		"a leader on another node needs one renewal": {
			script: electionScript{after: func(at time.Time, _ bool) (health.Lease, error) {
				return heldLease("old", at.Add(-time.Hour), false), nil
			}},
			want: lifecycle.Confirmed, minWait: time.Second, maxWait: 2 * time.Second,
		},
		"a new leader must keep the Lease for ten seconds": {
			script: electionScript{after: func(at time.Time, _ bool) (health.Lease, error) {
				if time.Since(at) < 15*time.Second {
					return abandoned(at), nil
				}
				return heldLease("new", at.Add(15*time.Second), true), nil
			}},
			want: lifecycle.Confirmed, minWait: 25 * time.Second, maxWait: 26 * time.Second,
		},
		"the renewals of the old container do not count": {
			script: electionScript{exitDelay: 10 * time.Second, after: func(at time.Time, _ bool) (health.Lease, error) {
				return abandoned(at.Add(min(time.Since(at), 10*time.Second))), nil
			}},
			want: lifecycle.RolledBack, minWait: 5 * time.Minute, maxWait: 6 * time.Minute,
		},
		"an instance that leads and exits twice is blocked": {
			script: electionScript{after: crashing(true), crashInterval: 25 * time.Second},
			want:   lifecycle.RolledBack, isBlocked: true, minWait: 40 * time.Second, maxWait: time.Minute,
		},
		"an instance that never gets to lead backs off": {
			script: electionScript{after: crashing(false)},
			want:   lifecycle.RolledBack, minWait: 5 * time.Minute, maxWait: 6 * time.Minute,
		},
		"a long lease duration extends the deadline": {
			script: electionScript{after: func(at time.Time, _ bool) (health.Lease, error) {
				lease := abandoned(at)
				if time.Since(at) >= 10*time.Minute {
					lease = heldLease("new", at.Add(10*time.Minute), true)
				}
				lease.Duration = 10 * time.Minute
				return lease, nil
			}},
			want: lifecycle.Confirmed, minWait: 10 * time.Minute, maxWait: 11 * time.Minute,
		},
		"a new credential that is denied does not skip the check": {
			script: electionScript{after: func(at time.Time, isNew bool) (health.Lease, error) {
				if isNew {
					return health.Lease{Name: managerLease}, errDenied
				}
				return abandoned(at), nil
			}},
			want: lifecycle.RolledBack, minWait: 5 * time.Minute, maxWait: 6 * time.Minute,
		},
		"a Lease that becomes unreadable is skipped after a minute": {
			script: electionScript{after: func(time.Time, bool) (health.Lease, error) { return health.Lease{Name: managerLease}, errDenied }},
			want:   lifecycle.Confirmed, minWait: time.Minute, maxWait: time.Minute,
		},
		"a Lease that was unreadable before is skipped": {
			script: electionScript{before: func() (health.Lease, error) { return health.Lease{}, errDenied }},
			want:   lifecycle.Confirmed,
		},
		"a Lease without a steady holder is skipped, because the change may be the fix": {
			script: electionScript{before: func() (health.Lease, error) { return heldLease("old", time.Now(), false), nil }},
			want:   lifecycle.Confirmed,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, took, err := replaceManager(t, test.script, test.want)
				if took < test.minWait || took > test.maxWait {
					t.Errorf("the health check took %s, want %s to %s", took, test.minWait, test.maxWait)
				}
				if isBlocked := len(m.Store.State().Rejected) > 0; isBlocked != test.isBlocked {
					t.Errorf("the revision is blocked: %t, want %t", isBlocked, test.isBlocked)
				}
				if test.want == lifecycle.RolledBack && !strings.Contains(err.Error(), "Lease "+managerLease) {
					t.Errorf("the error does not name the Lease: %v", err)
				}
			})
		})
	}
}

func TestRollout_WaitsForTheProbeOfAnUnchangedPod(t *testing.T) {
	check := pod("check", "check:1") + "    readinessProbe: {periodSeconds: 20, exec: {command: [login]}}\n"
	newManifests := func(image string) (set render.Manifests) {
		for file, text := range map[string]string{"check.yaml": check, "web.yaml": pod("web", image)} {
			manifest, err := render.Parse(file, []byte(text))
			if err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			set = append(set, manifest)
		}
		set.Sort()
		return set
	}
	m := newMachine(t)
	var minSoak time.Duration
	m.judge = func(_ context.Context, want health.DesiredState) error {
		minSoak = want.MinSoak
		return nil
	}
	for i, want := range []time.Duration{0, 61 * time.Second} {
		next := revision(fmt.Sprint("c", i))
		next.Manifests = newManifests(fmt.Sprint("web:", i))
		next.Digest = next.Manifests.Digest()
		if err := m.apply(next, lifecycle.Confirmed); err != nil || minSoak != want {
			t.Errorf("change %d: the last check soaks for at least %s, want %s: %v", i, minSoak, want, err)
		}
	}
}
