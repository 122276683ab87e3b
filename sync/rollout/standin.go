package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// This file is about static Pods that stand in for normal ones while there is no API server. They belong to a revision as all its Pods, but rest in the
// revision's folder, and are in staticPodPath only while they are needed.

func isStandIn(m render.Manifest) bool { _, is := standin.Of(m.Pod); return is }

// standInsOf returns the stand-ins of a set.
func standInsOf(set render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return !isStandIn(m) })
}

// inFolder returns the manifests of a set that belong in the folder: all but inactive stand-ins. A static Pod in a stand-in's file is removed. In a
// rollback the stand-in replaces it instead, until the next check: it may be the only Pod that serves.
func inFolder(scan manifestdir.Scan, set render.Manifests, back bool) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		if !isStandIn(m) {
			return false
		}
		found := scan.Of(render.Manifests{m})
		return len(found) == 0 || !back && !isStandIn(found[0])
	})
}

// lookAtNormalPods is how soon to check again for a normal Pod.
const lookAtNormalPods = 10 * time.Second

// standIns makes a revision wait that turns a static Pod into a stand-in, until a normal Pod is there. The reverse change waits until the normal Pod is
// gone. Else the kubelet would run two Pods that exclude each other, or none.
func (r *Rollout) standIns(ctx context.Context, p *plan) error {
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

// standInState is what this process remembers of the stand-ins between checks.
type standInState struct {
	watches map[string]standin.Watch // by file
	pulled  time.Time                // when their images were last seen to be here

	// The remaining fields serve checks during a change; see block.
	check     func(context.Context) time.Time // Options.CheckStandIns
	onChange  func()                          // is called after a stand-in has started or stopped; may be nil
	mutex     sync.Mutex                      // is held during such a check
	isBlocked bool                            // such a check is running
}

// StandIn checks the normal Pods once, and starts or stops their stand-ins. It returns the state of each stand-in. Call it every ten seconds. During a
// change, call it only from Options.CheckStandIns.
func (r *Rollout) StandIn(ctx context.Context) []state.StandIn {
	set := r.toStandIn()
	if len(set) == 0 || r.NormalPods == nil {
		r.standing.watches = nil
		r.standing.pulled = time.Time{}
		return nil
	}
	if r.standing.watches == nil {
		r.standing.watches = map[string]standin.Watch{}
	}
	var all []state.StandIn
	needed := false
	for _, m := range set {
		now, needs, err := r.checkStandIn(ctx, m)
		if err != nil && ctx.Err() == nil {
			now.Problem = err.Error()
		}
		all, needed = append(all, now), needed || needs || err != nil
	}
	if !needed && !r.standing.isBlocked {
		r.keepImages(ctx, set)
	}
	return all
}

// toStandIn returns the stand-ins of the revision that the node is to run. Errors are left to the next change to report.
func (r *Rollout) toStandIn() render.Manifests {
	change := r.inProgress()
	if change == nil {
		own, _ := r.own()
		return standInsOf(own.Manifests)
	}
	if change.Problem() == "" && !r.standing.isBlocked {
		if left, err := r.missing(*change); err != nil || len(left) > 0 { // it goes on; else only a full disk keeps it from being ended
			return nil
		}
	}
	t := &transaction{Transaction: *change}
	if r.read(t) != nil {
		return nil
	}
	if t.RolledBack() {
		return standInsOf(t.from)
	}
	return standInsOf(t.to)
}

// checkStandIn checks one stand-in. Needs is true if no normal Pod is there.
func (r *Rollout) checkStandIn(ctx context.Context, m render.Manifest) (now state.StandIn, needs bool, err error) {
	rule, _ := standin.Of(m.Pod)
	now = state.StandIn{Pod: m.String(), For: rule.Selector.String()}
	scan, err := r.Dir.Scan()
	if err != nil {
		return now, false, err
	}
	found := scan.Of(render.Manifests{m})
	now.Runs = len(found) > 0 && isStandIn(found[0])
	if len(found) > 0 && !now.Runs || r.isHeld(m) {
		return now, false, nil // a static Pod that has not made way yet; or an operator works here by hand
	}
	facts, err := r.NormalPods(ctx, rule, now.Runs)
	if err != nil {
		return now, false, err
	}
	watch := r.standing.watches[m.File]
	action := watch.Next(rule, now.Runs, facts, time.Now())
	r.standing.watches[m.File] = watch
	log := r.Log.WithField("pod", m.String())
	switch action {
	case standin.Start:
		if err = r.start(scan, m); err == nil {
			now.Runs = true
			log.Warnf("started the stand-in: the kubelet is without its API server, and has no Pod with %s", rule.Selector)
		}
	case standin.Stop:
		if err = r.Dir.Carry(manifestdir.Change{Action: manifestdir.Remove, File: m.File, Old: &found[0]}, 0); err == nil {
			now.Runs = false
			log.Infof("stopped the stand-in: a normal Pod with %s is back", rule.Selector)
		}
	case standin.Leave:
	}
	if action != standin.Leave && err == nil && r.standing.onChange != nil {
		r.standing.onChange()
	}
	if facts.Shares != "" { // the normal Pod came after the stand-in, or has changed
		now.Problem = "it " + sharing(rule, facts)
	}
	return now, !facts.Kept, err
}

// start puts a stand-in in place. Neither a full disk nor a lost state keeps it back.
func (r *Rollout) start(scan manifestdir.Scan, m render.Manifest) error {
	one := render.Manifests{m}
	if err := scan.InTheWay(one, one); err != nil {
		return err
	}
	if shadows := scan.Shadows(one); len(shadows) > 0 {
		return errors.New(shadows[0].String() + "; move it out of the folder")
	}
	if err := r.writeVolumes(one); err != nil { // somebody may have removed them, since no Pod mounted them
		return err
	}
	attempt, err := r.newAttempt(scan, 1)
	if err != nil {
		r.Log.WithError(err).Warn("the state cannot be recorded; starting the stand-in all the same")
	}
	return r.Dir.Carry(manifestdir.Change{Action: manifestdir.Add, File: m.File, New: &m}, attempt)
}

// isHeld reports whether the node or this Pod is held for work by hand. A node that is held at a revision keeps that revision's stand-ins working.
func (r *Rollout) isHeld(m render.Manifest) bool {
	holds := r.History.Holds()
	return holds.Node != nil && holds.Node.Revision == "" || len(holds.Among([]string{m.String()})) > 0
}

// The kubelet removes images that nothing uses from a full disk. So perch looks once an hour whether those of the stand-ins are there.
const (
	keepImagesEvery = time.Hour
	keepImagesLimit = 5 * time.Minute // a normal Pod may go meanwhile
)

func (r *Rollout) keepImages(ctx context.Context, set render.Manifests) {
	if time.Since(r.standing.pulled) < keepImagesEvery {
		return
	}
	r.standing.pulled = time.Now()
	ctx, cancel := context.WithTimeout(ctx, keepImagesLimit)
	defer cancel()
	if err := r.Node.Pull(ctx, set); err != nil {
		r.Log.WithError(err).Warn("a stand-in could not start without its registry")
	}
}
