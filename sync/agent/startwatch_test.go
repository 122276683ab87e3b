package agent_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
)

// bootingNode is a node whose proxy is not ready yet.
type bootingNode struct {
	observedNode
	isReady  atomic.Bool
	restarts atomic.Int32
}

func (n *bootingNode) ObservePods(_ context.Context, installed render.Manifests) (observations []health.PodObservation, _ error) {
	for _, m := range installed {
		observation := health.PodObservation{Manifest: m, Restarts: n.restarts.Load()}
		if m.File == "proxy.yaml" && !n.isReady.Load() {
			observation.Problem = "it is not ready"
		}
		observations = append(observations, observation)
	}
	return observations, nil
}

func (n *bootingNode) Report(ctx context.Context, installed render.Manifests) (report health.Report, _ error) {
	observations, err := n.ObservePods(ctx, installed)
	for _, o := range observations {
		report.Pods = append(report.Pods, health.PodReport{File: o.Manifest.File, Known: true, Ready: o.Problem == "", Restarts: o.Restarts})
	}
	return report, err
}

func TestAgent_RepairsAPodThatWasOnlyStarting(t *testing.T) {
	for name, c := range map[string]struct {
		isChanging, isEditedFirst, staysUnready bool
		restarts                                int32
		want                                    string
	}{
		"on an idle node":            {want: "a:1"},
		"during a change":            {isChanging: true, want: "a:1"},
		"the Pod stays unready":      {staysUnready: true, want: "a:2"},
		"the Pod has crashed":        {restarts: 1, want: "a:2"},
		"the edit has made it ready": {isEditedFirst: true, want: "a:2"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newRepairSite(t)
				booting := &bootingNode{}
				s.forAgent.Node = booting
				s.judge = func(health.DesiredState) error {
					time.Sleep(10 * time.Second)
					return nil
				}
				requestSync := s.runDaemon()
				if c.isChanging {
					s.pushPod("etcd", "a:2", "etcd-1")
					requestSync()
				}
				sleepAndSettle(time.Second)
				if c.isEditedFirst {
					s.editProxy()
				}
				booting.restarts.Store(c.restarts)
				booting.isReady.Store(!c.staysUnready)
				sleepAndSettle(3 * time.Second)
				s.editProxy()
				requestSync()
				sleepAndSettle(2 * time.Minute)
				s.wantProxy(c.want)
			})
		})
	}
}
