package rollout

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// lookAtNormalPods is how soon to check again for a normal Pod.
const lookAtNormalPods = 10 * time.Second

// checkStandIns makes a revision wait that turns a static Pod into a stand-in, until a normal Pod is there. The reverse change waits until the normal Pod is
// gone. Else the kubelet would run two Pods that exclude each other, or none.
func (r *Rollout) checkStandIns(ctx context.Context, p *plan) error {
	next := standInsOf(p.next.Manifests)
	if len(next) > 0 && r.NormalPods == nil {
		return refuses(ForStandIn, fmt.Errorf("revision %s has the stand-in %s, and with health.mode: none nobody looks whether it is needed; set health.mode: full, or leave it out",
			p.next.Short(), next[0]))
	}
	for _, m := range next {
		if err := r.maySitBeside(ctx, p, m); err != nil {
			return err
		}
	}
	for _, change := range p.changes {
		var err error
		ends, comes := change.New == nil, change.Old == nil || isStandIn(*change.Old)
		switch {
		case ends && !comes:
			err = r.awaitNormal(ctx, p, next, *change.Old)
		case !ends && comes && !isStandIn(*change.New):
			err = r.awaitNoNormal(ctx, p, standInsOf(p.from.Manifests), *change.New)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maySitBeside refuses a new stand-in that would be in the way of what is there.
func (r *Rollout) maySitBeside(ctx context.Context, p *plan, m render.Manifest) error {
	if found := p.inPlace.Of(m.File); slices.Contains(p.adopted, m.File) && found != nil && !isStandIn(*found) {
		return refuses(ForStandIn, fmt.Errorf("revision %s makes Pod %s a stand-in, which perch has only found on this node; nothing was changed; "+
			"first push its manifest as it is, and make it a stand-in in a commit after that", p.next.Short(), m))
	}
	rule, _ := standin.Of(m.Pod)
	if len(rule.Folders) == 0 || has(p.from.Manifests, m) {
		return nil
	}
	facts, err := r.NormalPods(ctx, rule, false)
	if err == nil && facts.Shares != "" {
		err = refuses(ForStandIn, fmt.Errorf("revision %s has the stand-in %s, which %s; nothing was changed; give it a folder of its own, or mount that one read-only",
			p.next.Short(), m, sharing(rule, facts)))
	}
	return err
}

func sharing(rule standin.Rule, facts standin.Facts) string {
	return fmt.Sprintf("writes to %s, as the normal Pod with %s does: both run at once for some seconds whenever one takes over", facts.Shares, rule.Selector)
}

// ruleFor returns the rule of the stand-in that matches a static Pod, by file name or by labels.
func ruleFor(standIns render.Manifests, static render.Manifest) (standin.Rule, bool) {
	for _, m := range standIns {
		rule, _ := standin.Of(m.Pod)
		if m.File == static.File || rule.Selects(static.Namespace, static.Pod.Labels) {
			return rule, true
		}
	}
	return standin.Rule{}, false
}

// awaitNormal has a static Pod end for its stand-in only once a normal Pod is there.
func (r *Rollout) awaitNormal(ctx context.Context, p *plan, standIns render.Manifests, ends render.Manifest) error {
	rule, is := ruleFor(standIns, ends)
	if !is {
		return nil
	}
	facts, err := r.NormalPods(ctx, rule, true)
	if err != nil || rule.Back(facts) {
		return err
	}
	state := "has a container"
	if rule.UntilReady {
		state = "is Ready"
	}
	return waitsForNormal(fmt.Sprintf("revision %s waits, since it ends the static Pod %s for a stand-in, and no normal Pod with %s %s on this node; create that Pod in the cluster",
		p.next.Short(), ends, rule.Selector, state))
}

// awaitNoNormal has a static Pod come back only once the normal Pod is gone, unless both can run.
func (r *Rollout) awaitNoNormal(ctx context.Context, p *plan, standIns render.Manifests, comes render.Manifest) error {
	rule, is := ruleFor(standIns, comes)
	if !is || rule.UntilReady || r.NormalPods == nil {
		return nil
	}
	facts, err := r.NormalPods(ctx, rule, false)
	if err != nil || !facts.Kept {
		return err
	}
	return waitsForNormal(fmt.Sprintf("revision %s waits, since it makes %s a static Pod again, and a normal Pod with %s runs on this node; delete that Pod in the cluster, with what makes it",
		p.next.Short(), comes, rule.Selector))
}

func waitsForNormal(why string) error {
	return &No{Waits: state.Waits{For: ForStandIn, Again: time.Now().Add(lookAtNormalPods), Reason: why}}
}
