package rollout_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// kubeletUpgrade is a node whose kubelet is upgraded to a version that works on other nodes.
type kubeletUpgrade struct {
	rollout.Node
	m          *machine
	containers []string
	runtimeErr error

	maintenance state.Maintenance
	// duringSoak runs in the next soak, and returns its result.
	duringSoak func() error
	soaks      []string
}

func newKubeletUpgrade(t *testing.T) *kubeletUpgrade {
	m, _ := newUpdating(t)
	u := &kubeletUpgrade{Node: m.Node, m: m, containers: []string{"dns-1", "web-1"}, maintenance: state.Maintenance{KeepsPods: true}}
	m.Node = u
	m.Version = "v1.36.3"
	m.judge = func(_ context.Context, want health.DesiredState) error {
		if want.ShortSoak > 0 {
			u.soaks = append(u.soaks, "short")
		} else {
			u.soaks = append(u.soaks, "whole")
		}
		event := u.duringSoak
		if u.duringSoak = nil; event != nil {
			return event()
		}
		return nil
	}
	m.rebuild()
	return u
}

func (u *kubeletUpgrade) ListContainerIDs(context.Context, render.Manifests) ([]string, error) {
	return u.containers, u.runtimeErr
}

func (u *kubeletUpgrade) hold() {
	u.m.t.Helper()
	u.maintenance = state.Maintenance{KeepsPods: u.maintenance.KeepsPods}
	if err := u.m.Rollout.PrepareMaintenance(u.m.t.Context(), &u.maintenance, rollout.Standalone()); err != nil {
		u.m.t.Fatal(err)
	}
	u.m.hold(func(h *state.Holds) { h.Maintenance = &u.maintenance })
}

func (u *kubeletUpgrade) upgrade()          { u.m.Version = "v1.37.3" }
func (u *kubeletUpgrade) restartContainer() { u.containers = []string{"dns-1", "web-2"} }

func (u *kubeletUpgrade) checkRecovered() error {
	isProven := func(_ context.Context, version string) bool { return version != "v1.38.0" }
	return u.m.Rollout.CheckRecovered(u.m.t.Context(), &u.maintenance, isProven, rollout.Standalone())
}

func TestCheckRecovered_SoaksBrieflyOnlyAfterAProvenKubelet(t *testing.T) {
	type step = func(*kubeletUpgrade)
	hold, upgrade, restart := (*kubeletUpgrade).hold, (*kubeletUpgrade).upgrade, (*kubeletUpgrade).restartContainer
	setVersion := func(version string) step { return func(u *kubeletUpgrade) { u.m.Version = version } }
	failRuntime := func(u *kubeletUpgrade) { u.runtimeErr = errors.New("the runtime is unreachable") }
	repairRuntime := func(u *kubeletUpgrade) { u.runtimeErr = nil }
	omitKeepPods := func(u *kubeletUpgrade) { u.maintenance.KeepsPods = false }
	hideContainers := func(u *kubeletUpgrade) { u.containers = nil }
	editManifest := func(u *kubeletUpgrade) { u.m.write("web.yaml", pod("web", "web:2")) }
	restartInSoak := func(u *kubeletUpgrade) {
		u.duringSoak = func() error {
			u.restartContainer()
			return nil
		}
	}
	failSoak := func(u *kubeletUpgrade) {
		u.duringSoak = func() error {
			u.runtimeErr = errors.New("the runtime is unreachable")
			return u.runtimeErr
		}
		if err := u.checkRecovered(); err == nil {
			u.m.t.Error("the node has recovered although its soak has failed")
		}
	}
	recoverOnce := func(u *kubeletUpgrade) { requireNoError(u.m.t, u.checkRecovered()) }
	short, whole, both := []string{"short"}, []string{"whole"}, []string{"short", "whole"}
	for name, test := range map[string]struct {
		steps []step
		want  []string
	}{
		"only the kubelet is new":                    {[]step{hold, upgrade}, short},
		"the hold is repeated after the upgrade":     {[]step{hold, upgrade, hold}, short},
		"no other node has that kubelet":             {[]step{hold, setVersion("v1.38.0")}, whole},
		"the kubelet has its old version":            {[]step{hold}, whole},
		"the old version is unknown":                 {[]step{setVersion(""), hold, upgrade}, whole},
		"the new version is unknown":                 {[]step{hold, setVersion("")}, whole},
		"the hold was not meant to keep the Pods":    {[]step{omitKeepPods, hold, upgrade}, whole},
		"a Pod could not be kept":                    {[]step{editManifest, hold, upgrade}, whole},
		"a container has restarted":                  {[]step{hold, upgrade, restart}, whole},
		"a container has restarted between holds":    {[]step{hold, restart, hold, upgrade}, whole},
		"a container restarts as the soak begins":    {[]step{hold, upgrade, restartInSoak}, both},
		"the runtime did not respond at the hold":    {[]step{failRuntime, hold, repairRuntime, upgrade}, whole},
		"the runtime does not respond at the end":    {[]step{hold, upgrade, failRuntime}, whole},
		"the runtime shows no container of the Pods": {[]step{hideContainers, hold, upgrade}, whole},
		"an earlier soak has passed":                 {[]step{hold, upgrade, recoverOnce}, []string{"short", "short"}},
		"an earlier soak has failed":                 {[]step{hold, upgrade, failSoak, repairRuntime}, both},
	} {
		t.Run(name, func(t *testing.T) {
			u := newKubeletUpgrade(t)
			for _, step := range test.steps {
				step(u)
			}
			if err := u.checkRecovered(); err != nil || !slices.Equal(u.soaks, test.want) {
				t.Errorf("got %v and the soaks %q, want %q", err, u.soaks, test.want)
			}
		})
	}
}
