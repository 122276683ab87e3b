// Package standins starts and stops the stand-ins of a node, as the rules of package standin decide.
package standins

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/rollout/ledger"
	"github.com/perch-gitops/perch/sync/rollout/manifestset"
	"github.com/perch-gitops/perch/sync/rollout/mounts"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// A stand-in is a static Pod that replaces a regular Pod while the API server is unavailable. It is part of a revision
// like any other Pod, but its manifest is in the manifest directory only while it is needed.
//
// The confirmed revision lists the stand-ins, and the manifest directory shows which of them run. Starting or stopping one
// is therefore a single rename or unlink, which is safe in a crash and needs neither Git nor the API server.

// Inspector observes the regular Pods that stand-ins replace; see health.NormalPods.
type Inspector interface {
	InspectNormalPods(ctx context.Context, rule standin.Rule, isReplaced bool) (standin.Observation, error)
}

// Unsupported is the Inspector of a node without health checks, on which no stand-in runs.
type Unsupported struct{}

// InspectNormalPods implements Inspector.
func (Unsupported) InspectNormalPods(context.Context, standin.Rule, bool) (standin.Observation, error) {
	return standin.Observation{}, errors.ErrUnsupported
}

// IsSupported reports whether stand-ins can run with an Inspector.
func IsSupported(inspector Inspector) bool {
	_, isUnsupported := inspector.(Unsupported)
	return !isUnsupported
}

// Manager starts and stops stand-ins.
type Manager struct {
	dir       *manifestdir.Dir
	store     *state.Store
	ledger    *ledger.Ledger
	volumes   *mounts.Manager
	inspector Inspector
	log       logrus.FieldLogger

	watches map[string]standin.Tracker // watches is keyed by file name.
	// changes counts the starts and stops.
	changes int
	// isDuringChange is true while a blocked change has the stand-ins checked.
	isDuringChange bool
	// isRestoring is true while a restore of etcd owns the state, which must then not be written.
	isRestoring bool
}

// NewManager returns a Manager.
func NewManager(dir *manifestdir.Dir, store *state.Store, l *ledger.Ledger, volumes *mounts.Manager, inspector Inspector, log logrus.FieldLogger) *Manager {
	return &Manager{dir: dir, store: store, ledger: l, volumes: volumes, inspector: inspector, log: log}
}

// DuringChange runs a check on behalf of a blocked change, and reports whether it has started or stopped a stand-in.
func (s *Manager) DuringChange(check func()) (hasChanged bool) {
	before := s.changes
	s.isDuringChange = true
	defer func() { s.isDuringChange = false }()
	check()
	return s.changes != before
}

// Sync checks the regular Pods once, starts or stops their stand-ins, and returns the state of each stand-in.
// Call it every ten seconds. During a change, call it only through DuringChange.
func (s *Manager) Sync(ctx context.Context) []state.StandIn {
	return s.syncAll(ctx, s.Desired())
}

// SyncDuringRestore is like Sync for a suspended agent. It leaves the control plane to the restore, which
// decides when an API server may start.
func (s *Manager) SyncDuringRestore(ctx context.Context) {
	s.isRestoring = true
	defer func() { s.isRestoring = false }()
	owned, _ := s.ledger.OwnedRevision() // The agent reports the error once it runs again.
	s.syncAll(ctx, slices.DeleteFunc(manifestset.StandIns(owned.Manifests), func(m render.Manifest) bool { return len(controlplane.Detect(m.Pod)) > 0 }))
}

// Desired returns the stand-ins of the revision that the node should run. It ignores errors, because the next
// change reports them.
func (s *Manager) Desired() render.Manifests {
	change := s.ledger.OpenChange()
	if change == nil {
		owned, _ := s.ledger.OwnedRevision()
		return manifestset.StandIns(owned.Manifests)
	}
	if change.IsActive() && !s.isDuringChange {
		// A change with pending writes is about to be resumed. Without any, only a full disk keeps it open.
		if pending, err := s.ledger.PendingChanges(*change); err != nil || len(pending) > 0 {
			return nil
		}
	}
	t := &ledger.Change{Transaction: *change}
	if s.ledger.LoadManifests(t) != nil {
		return nil
	}
	if t.IsRollingBack() {
		return manifestset.StandIns(t.FromManifests)
	}
	return manifestset.StandIns(t.ToManifests)
}

// syncAll starts or stops each of the desired stand-ins and returns their states.
func (s *Manager) syncAll(ctx context.Context, desired render.Manifests) []state.StandIn {
	if len(desired) == 0 || !IsSupported(s.inspector) {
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
func (s *Manager) syncStandIn(ctx context.Context, m render.Manifest) (status state.StandIn, err error) {
	rule, _ := standin.RuleFor(m.Pod)
	status = state.StandIn{Pod: m.String(), Selector: rule.Selector.String()}
	scan, err := s.dir.Scan()
	if err != nil {
		return status, err
	}
	found := scan.Installed(render.Manifests{m})
	status.Running = len(found) > 0 && standin.IsStandIn(found[0].Pod)
	hasStaticPod := len(found) > 0 && !status.Running // The static Pod that preceded the stand-in has not been removed yet.
	if hasStaticPod || s.isHeld(m) {
		return status, nil
	}
	facts, err := s.inspector.InspectNormalPods(ctx, rule, status.Running)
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
	if action != standin.ActionNone && err == nil {
		s.changes++
	}
	if facts.SharedDir != "" { // The regular Pod was created or modified after the preflight check.
		status.Problem = "it " + DescribeSharedDirectory(rule, facts)
	}
	return status, err
}

// startStandIn writes the manifest of a stand-in, even if the state cannot be saved.
func (s *Manager) startStandIn(scan manifestdir.Scan, m render.Manifest) error {
	set := render.Manifests{m}
	if err := scan.CheckConflicts(set, set); err != nil {
		return err
	}
	if shadows := scan.FindDuplicates(set); len(shadows) > 0 {
		return errors.New(shadows[0].String() + "; move it out of the manifest directory")
	}
	if err := s.volumes.Write(set); err != nil { // They may have been deleted while no Pod mounted them.
		return err
	}
	attempt := max(s.store.State().Attempt, scan.HighestAttempt()) + 1
	if !s.isRestoring {
		var err error
		if attempt, err = s.ledger.NewAttempt(scan, 1); err != nil {
			s.log.WithError(err).Warn("failed to save the state; starting the stand-in anyway")
		}
	}
	return s.dir.Apply(manifestdir.Change{Action: manifestdir.Add, File: m.File, New: &m}, attempt)
}

// isHeld reports whether the node or this Pod is held for manual work. A node that is held at a revision, or by a
// restore, keeps managing its stand-ins.
// An operator who holds a node may have stopped its API server on purpose, for example to repair etcd.
func (s *Manager) isHeld(m render.Manifest) bool {
	holds := s.store.Holds()
	isNodeHeld := holds.Node != nil && holds.Node.Revision == "" && !holds.Node.KeepsStandIns
	return isNodeHeld || len(holds.FilterHeld([]string{m.String()})) > 0
}

// DescribeSharedDirectory explains why a stand-in must not write to the directory of a regular Pod.
func DescribeSharedDirectory(rule standin.Rule, facts standin.Observation) string {
	return fmt.Sprintf("writes to %s, as does the regular Pod with %s, and both run for a few seconds during each handover", facts.SharedDir, rule.Selector)
}
