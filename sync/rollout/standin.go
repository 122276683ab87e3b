package rollout

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// A stand-in is a static Pod that replaces a regular Pod while the API server is unavailable. It is part of a revision
// like any other Pod, but its manifest is in the manifest directory only while it is needed.
//
// The confirmed revision lists the stand-ins, and the manifest directory shows which of them run. Starting or stopping one
// is therefore a single rename or unlink, which is safe in a crash and needs neither Git nor the API server.

// standInState holds the state of the stand-ins between checks.
type standInState struct {
	watches map[string]standin.Tracker // watches is keyed by file name.

	// The remaining fields are used for checks during a change; see runBlocking.
	check          func(context.Context) time.Time // check is Options.CheckStandIns.
	onChange       func()                          // onChange, if set, is called after a stand-in has started or stopped.
	isDuringChange bool                            // isDuringChange is true while check is running.
}

// runCheck runs the stand-in check on behalf of a blocked change. It returns the time of the next check, or zero if
// there are no stand-ins.
func (s *standInState) runCheck(ctx context.Context) time.Time {
	if s.check == nil {
		return time.Time{}
	}
	s.isDuringChange = true
	defer func() { s.isDuringChange = false }()
	return s.check(ctx)
}

// StandInManager starts and stops stand-ins.
type StandInManager struct {
	*standInState
	dir        *manifestdir.Dir
	store      *state.Store
	log        logrus.FieldLogger
	volumes    VolumeManager
	normalPods func(ctx context.Context, rule standin.Rule, replaced bool) (standin.Observation, error)
	ledger     ledger
	// isRestoring is true if a restore of etcd owns the state, which must then not be written.
	isRestoring bool
}

// StandInManager returns the component that starts and stops stand-ins.
func (r *Rollout) StandInManager() StandInManager {
	return StandInManager{
		standInState: &r.standInState,
		dir:          r.Dir,
		store:        r.Store,
		log:          r.Log,
		volumes:      r.VolumeManager(),
		normalPods:   r.NormalPods,
		ledger:       r.ledger(),
	}
}

// SyncStandIns checks the regular Pods once, starts or stops their stand-ins, and returns the state of each stand-in.
// Call it every ten seconds. During a change, call it only from Options.CheckStandIns.
func (s StandInManager) SyncStandIns(ctx context.Context) []state.StandIn {
	return s.syncAll(ctx, s.desiredStandIns())
}

// SyncStandInsDuringRestore is like SyncStandIns for a suspended agent. It leaves the control plane to the restore, which
// decides when an API server may start.
func (s StandInManager) SyncStandInsDuringRestore(ctx context.Context) {
	s.isRestoring = true
	owned, _ := s.ledger.ownedRevision() // The agent reports the error once it runs again.
	s.syncAll(ctx, slices.DeleteFunc(filterStandIns(owned.Manifests), func(m render.Manifest) bool { return len(controlplane.Detect(m.Pod)) > 0 }))
}

// desiredStandIns returns the stand-ins of the revision that the node should run. It ignores errors, because the next
// change reports them.
func (s StandInManager) desiredStandIns() render.Manifests {
	change := s.ledger.openChange()
	if change == nil {
		owned, _ := s.ledger.ownedRevision()
		return filterStandIns(owned.Manifests)
	}
	if change.Problem() == "" && !s.isDuringChange {
		// A change with pending writes is about to be resumed. Without any, only a full disk keeps it open.
		if pending, err := s.ledger.pendingChanges(*change); err != nil || len(pending) > 0 {
			return nil
		}
	}
	t := &transaction{Transaction: *change}
	if s.ledger.loadManifests(t) != nil {
		return nil
	}
	if t.IsRollingBack() {
		return filterStandIns(t.from)
	}
	return filterStandIns(t.to)
}

// syncAll starts or stops each of the desired stand-ins and returns their states.
func (s StandInManager) syncAll(ctx context.Context, desired render.Manifests) []state.StandIn {
	if len(desired) == 0 || s.normalPods == nil {
		s.watches = nil
		return nil
	}
	if s.watches == nil {
		s.watches = map[string]standin.Tracker{}
	}
	var statuses []state.StandIn
	for _, m := range desired {
		status, err := s.syncStandIn(ctx, m)
		if err != nil && ctx.Err() == nil {
			status.Problem = err.Error()
		}
		statuses = append(statuses, status)
	}
	return statuses
}

// syncStandIn starts or stops one stand-in.
func (s StandInManager) syncStandIn(ctx context.Context, m render.Manifest) (status state.StandIn, err error) {
	rule, _ := standin.RuleFor(m.Pod)
	status = state.StandIn{Pod: m.String(), Selector: rule.Selector.String()}
	scan, err := s.dir.Scan()
	if err != nil {
		return status, err
	}
	found := scan.Installed(render.Manifests{m})
	status.Running = len(found) > 0 && isStandIn(found[0])
	hasStaticPod := len(found) > 0 && !status.Running // The static Pod that preceded the stand-in has not been removed yet.
	if hasStaticPod || s.isHeld(m) {
		return status, nil
	}
	facts, err := s.normalPods(ctx, rule, status.Running)
	if err != nil {
		return status, err
	}
	watch := s.watches[m.File]
	action := watch.NextAction(rule, status.Running, facts, time.Now())
	s.watches[m.File] = watch
	log := s.log.WithField("pod", m.String())
	switch action {
	case standin.ActionStart:
		if err = s.startStandIn(scan, m); err == nil {
			status.Running = true
			log.Warnf("started the stand-in: the kubelet cannot reach the API server and has no Pod with %s", rule.Selector)
		}
	case standin.ActionStop:
		if err = s.dir.Apply(manifestdir.Change{Action: manifestdir.Remove, File: m.File, Old: &found[0]}, 0); err == nil {
			status.Running = false
			log.Infof("stopped the stand-in: a regular Pod with %s is back", rule.Selector)
		}
	case standin.ActionNone:
	}
	hasChanged := action != standin.ActionNone && err == nil
	if hasChanged && s.onChange != nil {
		s.onChange()
	}
	if facts.SharedDir != "" { // The regular Pod was created or modified after the preflight check.
		status.Problem = "it " + describeSharedDirectory(rule, facts)
	}
	return status, err
}

// startStandIn writes the manifest of a stand-in, even if the state cannot be saved.
func (s StandInManager) startStandIn(scan manifestdir.Scan, m render.Manifest) error {
	set := render.Manifests{m}
	if err := scan.CheckConflicts(set, set); err != nil {
		return err
	}
	if shadows := scan.FindDuplicates(set); len(shadows) > 0 {
		return errors.New(shadows[0].String() + "; move it out of the manifest directory")
	}
	if err := s.volumes.writeVolumes(set); err != nil { // They may have been deleted while no Pod mounted them.
		return err
	}
	attempt := max(s.store.State().Attempt, scan.HighestAttempt()) + 1
	if !s.isRestoring {
		var err error
		if attempt, err = s.ledger.newAttempt(scan, 1); err != nil {
			s.log.WithError(err).Warn("failed to save the state; starting the stand-in anyway")
		}
	}
	return s.dir.Apply(manifestdir.Change{Action: manifestdir.Add, File: m.File, New: &m}, attempt)
}

// isHeld reports whether the node or this Pod is held for manual work. A node that is held at a revision, or by a
// restore, keeps managing its stand-ins.
// An operator who holds a node may have stopped its API server on purpose, for example to repair etcd.
func (s StandInManager) isHeld(m render.Manifest) bool {
	holds := s.store.Holds()
	isNodeHeld := holds.Node != nil && holds.Node.Revision == "" && !holds.Node.KeepsStandIns
	return isNodeHeld || len(holds.FilterHeld([]string{m.String()})) > 0
}

func isStandIn(m render.Manifest) bool {
	_, ok := standin.RuleFor(m.Pod)
	return ok
}

// filterStandIns returns the stand-ins in a set.
func filterStandIns(set render.Manifests) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool { return !isStandIn(m) })
}

// activeManifests returns the manifests of a set that belong in the manifest directory, which excludes inactive
// stand-ins. A static Pod in a stand-in's file is removed. During a rollback the stand-in replaces it instead, until the
// next check, because it may be the only Pod that is serving.
func activeManifests(scan manifestdir.Scan, set render.Manifests, isRollback bool) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		if !isStandIn(m) {
			return false
		}
		found := scan.Installed(render.Manifests{m})
		if len(found) == 0 {
			return true
		}
		return !isRollback && !isStandIn(found[0])
	})
}
