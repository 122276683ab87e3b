package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/standins"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// normalPodRetryInterval is the delay before a waiting revision checks for a regular Pod again.
const normalPodRetryInterval = 10 * time.Second

// standInChecker compares the stand-ins of a change with the regular Pods on the node.
type standInChecker struct{ inspector standins.Inspector }

// checkStandIns delays a revision that turns a static Pod into a stand-in until a regular Pod exists, and delays the
// reverse change until the regular Pod is gone. Otherwise the kubelet would run two conflicting Pods, or neither.
func (s standInChecker) checkStandIns(ctx context.Context, p *plan) error {
	standIns := manifestset.StandIns(p.next.Manifests)
	if len(standIns) > 0 && !standins.IsSupported(s.inspector) {
		return newRefusalError(lifecycle.CheckStandIn, fmt.Errorf("revision %s contains the stand-in %s, but stand-ins do not work with health.mode: none; "+
			"set health.mode: full in the agent configuration, or remove the stand-in", p.next.Short(), standIns[0]))
	}
	for _, m := range standIns {
		if err := s.checkStandInConflicts(ctx, p, m); err != nil {
			return err
		}
	}
	for _, change := range p.changes {
		var err error
		isRemoval := change.New == nil
		hadStaticPod := change.Old != nil && !standin.IsStandIn(change.Old.Pod)
		hasStaticPod := !isRemoval && !standin.IsStandIn(change.New.Pod)
		switch {
		case hadStaticPod && isRemoval:
			err = s.checkNormalPodPresent(ctx, p, standIns, *change.Old)
		case !hadStaticPod && hasStaticPod:
			err = s.checkNormalPodAbsent(ctx, p, manifestset.StandIns(p.from.Manifests), *change.New)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkStandInConflicts refuses a new stand-in that conflicts with an adopted Pod or with its regular Pod.
func (s standInChecker) checkStandInConflicts(ctx context.Context, p *plan, m render.Manifest) error {
	found := p.inPlace.Of(m.File)
	hasStaticPod := found != nil && !standin.IsStandIn(found.Pod)
	if hasStaticPod && slices.Contains(p.adopted, m.File) {
		return newRefusalError(lifecycle.CheckStandIn, fmt.Errorf("revision %s makes Pod %s a stand-in, but perch does not manage that Pod yet; nothing was changed; "+
			"first push its manifest as it is, then make it a stand-in in a later commit", p.next.Short(), m))
	}
	rule, _ := standin.RuleFor(m.Pod)
	if len(rule.DataDirs) == 0 || manifestset.Contains(p.from.Manifests, m) {
		return nil
	}
	facts, err := s.inspector.InspectNormalPods(ctx, rule, false)
	if err == nil && facts.SharedDir != "" {
		err = newRefusalError(lifecycle.CheckStandIn, fmt.Errorf("revision %s contains the stand-in %s, which %s; nothing was changed; "+
			"give it a directory of its own, or mount the shared one read-only", p.next.Short(), m, standins.DescribeSharedDirectory(rule, facts)))
	}
	return err
}

// findStandInRule returns the rule of the stand-in that matches a static Pod by file name or by labels.
func findStandInRule(standIns render.Manifests, static render.Manifest) (standin.Rule, bool) {
	for _, m := range standIns {
		rule, _ := standin.RuleFor(m.Pod)
		if m.File == static.File || rule.Matches(static.Namespace, static.Pod.Labels) {
			return rule, true
		}
	}
	return standin.Rule{}, false
}

// checkNormalPodPresent delays the removal of a static Pod in favor of a stand-in until a regular Pod exists.
func (s standInChecker) checkNormalPodPresent(ctx context.Context, p *plan, standIns render.Manifests, removed render.Manifest) error {
	rule, ok := findStandInRule(standIns, removed)
	if !ok {
		return nil
	}
	facts, err := s.inspector.InspectNormalPods(ctx, rule, true)
	if err != nil || rule.HasRecovered(facts) {
		return err
	}
	condition := "has a container"
	if rule.UntilReady {
		condition = "is Ready"
	}
	return newNormalPodWaitError(fmt.Sprintf("revision %s is waiting because it replaces the static Pod %s with a stand-in, and no regular Pod with %s %s on this node; "+
		"create that Pod in the cluster", p.next.Short(), removed, rule.Selector, condition))
}

// checkNormalPodAbsent delays turning a stand-in back into a static Pod until the regular Pod is gone, unless both can run
// at the same time.
func (s standInChecker) checkNormalPodAbsent(ctx context.Context, p *plan, standIns render.Manifests, added render.Manifest) error {
	if !standins.IsSupported(s.inspector) {
		return nil
	}
	rule, ok := findStandInRule(standIns, added)
	if !ok || rule.UntilReady {
		return nil
	}
	facts, err := s.inspector.InspectNormalPods(ctx, rule, false)
	if err != nil || !facts.Active {
		return err
	}
	return newNormalPodWaitError(fmt.Sprintf("revision %s is waiting because it makes %s a static Pod again, and a regular Pod with %s runs on this node; "+
		"delete that Pod and its controller in the cluster; if that Pod has cut the kubelet off, then reboot this node", p.next.Short(), added, rule.Selector))
}

func newNormalPodWaitError(reason string) error {
	return &PreflightError{Wait: state.Wait{Check: lifecycle.CheckStandIn, RetryAt: time.Now().Add(normalPodRetryInterval), Reason: reason}}
}
