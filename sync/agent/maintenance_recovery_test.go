package agent_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/control"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// upgradingKubelet has a new version from upgradeAt on, is initializing until readyAt, and keeps its container.
type upgradingKubelet struct {
	rollout.Node
	upgradeAt, readyAt time.Time
}

func (k upgradingKubelet) KubeletVersion(context.Context) (string, error) {
	if time.Now().Before(k.upgradeAt) {
		return "v1.36.3", nil
	}
	return "v1.37.3", nil
}

func (k upgradingKubelet) CheckReachable(context.Context, render.Manifests) error {
	if now := time.Now(); now.After(k.upgradeAt) && now.Before(k.readyAt) {
		return health.ErrKubeletInitializing
	}
	return nil
}

func (upgradingKubelet) ListContainerIDs(context.Context, render.Manifests) ([]string, error) {
	return []string{"etcd-1"}, nil
}

func TestAgent_RecoversSoonAfterANewKubelet(t *testing.T) {
	for name, test := range map[string]struct {
		// firstResult ends the first soak.
		firstResult error
		// want holds whether each soak was short.
		want []bool
	}{
		"a kubelet that is still initializing gets a short soak": {want: []bool{true}},
		"a failed soak is followed by a whole one":               {errors.New("the kubelet is unreachable"), []bool{true, false}},
		"that holds if it fails with the previous problem":       {health.ErrKubeletInitializing, []bool{true, false}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t)
				upgradeAt := time.Now().Add(time.Minute)
				s.forRollout.Node = upgradingKubelet{Node: updating{s.forRollout.Node}, upgradeAt: upgradeAt, readyAt: upgradeAt.Add(1500 * time.Millisecond)}
				s.forRollout.Mirrors = rollout.NoMirrors{}
				s.others()
				s.push("etcd:1")
				s.sync(lifecycle.Confirmed)
				var mutex sync.Mutex
				var soaks []bool
				s.judge = func(want health.DesiredState) error {
					mutex.Lock()
					defer mutex.Unlock()
					if soaks = append(soaks, want.ShortSoak > 0); len(soaks) == 1 {
						return test.firstResult
					}
					return nil
				}
				requestSync := s.runDaemon()
				request := control.MaintenanceRequest{Reason: "upgrade", KeepsPods: true}
				if _, err := s.Requests.AwaitMaintenance(t.Context(), request, requestSync, func(string) {}); err != nil {
					t.Fatal(err)
				}
				sleepAndSettle(time.Until(upgradeAt) + time.Millisecond)
				s.hold((*state.Holds).ReleaseNode)
				requestSync()
				sleepAndSettle(4 * time.Second)
				mutex.Lock()
				defer mutex.Unlock()
				if maintenance := s.Store.Holds().Maintenance; maintenance != nil || !slices.Equal(soaks, test.want) {
					t.Errorf("got the maintenance %+v and the short soaks %v, want none and %v", maintenance, soaks, test.want)
				}
			})
		})
	}
}
