package rollout_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
)

// wantSameVerdict checks that the preview of a revision records nothing, and predicts the outcome of Apply and its reason.
func (m *machine) wantSameVerdict(next state.Revision, want lifecycle.Outcome) {
	m.t.Helper()
	before := readTree(m.t, m.state)
	preview, err := m.Rehearse(m.t.Context(), next)
	requireNoError(m.t, err)
	if after := readTree(m.t, m.state); !reflect.DeepEqual(before, after) {
		m.t.Errorf("the preview has changed the state from %v to %v", before, after)
	}
	got, reason := lifecycle.Confirmed, ""
	if preview.Objection != nil {
		got, reason = lifecycle.Held, preview.Objection.Reason
	} else if failure := preview.Results.Failure(); failure != nil {
		got, reason = lifecycle.Refused, failure.Message
	}
	objection, _ := errors.AsType[*rollout.PreflightError](m.apply(next, want))
	if got != want || (objection != nil && !strings.Contains(objection.Reason, reason)) {
		m.t.Errorf("the preview says %s (%s), but the sync says %s (%v)", got, reason, want, objection)
	}
}

func TestRollout_PreviewsTheVerdictOfTheStartTests(t *testing.T) {
	badScheduler := podEdit{name: schedulerName, behavior: fakes.BehaviorBadContainer}
	withholdSandboxes := func(n *startTestNode) { n.runtime.WithholdSandboxes(time.Hour) }
	for name, test := range map[string]struct {
		edit    podEdit
		prepare func(*startTestNode)
		want    lifecycle.Outcome
	}{
		"a good commit":                      {podEdit{name: schedulerName}, nil, lifecycle.Confirmed},
		"a good commit without a rehearsal":  {podEdit{name: balancerName}, nil, lifecycle.Confirmed},
		"a container that cannot be created": {badScheduler, nil, lifecycle.Refused},
		"the current one cannot be either":   {badScheduler, (*startTestNode).breakInstalledContainers, lifecycle.Held},
		"no sandbox for the rehearsal":       {podEdit{name: schedulerName}, withholdSandboxes, lifecycle.Held},
		"no sandbox, and no rehearsal":       {podEdit{name: balancerName}, withholdSandboxes, lifecycle.Held},
		"no sandbox, but the Pod is unhealthy": {podEdit{name: schedulerName}, func(n *startTestNode) {
			withholdSandboxes(n)
			n.reportUnhealthy(schedulerName + ".yaml")
		}, lifecycle.Confirmed},
		"no sandbox, but rehearsals are off": {podEdit{name: schedulerName}, func(n *startTestNode) {
			withholdSandboxes(n)
			n.SkipRehearsals = true
			n.rebuild()
		}, lifecycle.Confirmed},
	} {
		runOnStartTestNode(t, name, func(n *startTestNode) {
			if test.prepare != nil {
				test.prepare(n)
			}
			n.wantSameVerdict(n.commit("c2", test.edit), test.want)
		})
	}
	runOnBrokenHost(t, "a file on the host is broken", func(h *brokenHost) {
		h.wantSameVerdict(h.newRevision("c2", fakes.HostFileFlag, ""), lifecycle.Held)
	})
	runOnStartTestNode(t, "the rehearsal of another process does not count against the node", func(n *startTestNode) {
		lock, err := n.Dir.LockRehearsal()
		requireNoError(n.t, err)
		defer n.rehearser.Release(lock)
		preview, err := n.Rehearse(n.t.Context(), n.commit("c2", podEdit{name: balancerName}))
		if err != nil || preview.Objection != nil || len(preview.Warnings) != 1 {
			n.t.Errorf("Rehearse() = %+v, %v; want only a warning", preview, err)
		}
	})
	runOnStartTestNode(t, "a node without rehearsals still learns of a bad container", func(n *startTestNode) {
		n.SkipRehearsals = true
		n.rebuild()
		if preview, err := n.Rehearse(n.t.Context(), n.commit("c2", badScheduler)); err != nil || preview.Results.Failure() == nil {
			n.t.Errorf("Rehearse() = %+v, %v; want a failure", preview, err)
		}
	})
}
