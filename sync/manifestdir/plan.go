package manifestdir

import (
	"cmp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/render"
)

// Action is what happens to one file.
type Action string

// The actions, as they are printed.
const (
	Add     Action = "add"
	Replace Action = "replace"
	Remove  Action = "remove"
)

// Change is one file that has to change, or one of two steps in which it does.
type Change struct {
	Action Action
	File   string
	Old    *render.Manifest // what is in place; nil where no Pod can be read from the file
	New    *render.Manifest // what is to be in place; nil if that is nothing

	// Early marks a manifest that is written before the Pod that it replaces is gone, only because the folder must not be empty.
	// The kubelet may refuse it. A Replace of the same file follows.
	Early bool

	// UID is that of the running Pod if the kubelet is to update it in place; empty: another Pod takes its place. No plan has it: see GoesInPlace.
	UID string

	wave int
}

// Pod is the namespace and name of the Pod that the change is about.
func (c Change) Pod() string {
	if c.New != nil {
		return c.New.String()
	}
	return c.Old.String()
}

// Wave is the wave that the change belongs to. What makes way for another change belongs to the wave of that one. Removals for
// which nothing waits come last.
func (c Change) Wave() int { return c.wave }

const removalWave = 1 << 20 // above every perch/wave, which render bounds

// ownWave is the change's wave if it makes way for no other.
func (c Change) ownWave() int {
	if c.Action == Remove {
		return removalWave
	}
	return c.New.Wave()
}

// startsAnew reports whether a change brings a Pod that has not been running.
func (c Change) startsAnew() bool {
	return c.New != nil && (c.Old == nil || isEarly(*c.Old))
}

// earlyAttempt stamps an early addition, so that one which a crash left behind is written once more by the next plan.
const earlyAttempt = 0

func isEarly(m render.Manifest) bool { return m.Stamp.Digest != "" && m.Stamp.Attempt == earlyAttempt }

// Plan returns the changes that turn the folder into a set, in the order of their waves. Owned names the files that are
// ours: those that the set no longer has are removed, and no others.
//
// A change comes before its wave if another one takes what it gives up: a host port, a data folder, or the same workload under another name. Each change
// has to be carried out, and its old Pod gone, before the next. If Pods wait for each other in a ring, one is removed first and added last: two changes
// of one file, both with Old and New. A folder that holds a Pod before and after is never empty in between.
//
// A Pod that is in place with the same content is no change, whoever wrote it and however it is formatted: an adopted
// Pod does not restart. The one exception is a stamp that lies about the content, which health could never prove.
func (s Scan) Plan(set, owned render.Manifests) []Change {
	var changes []Change
	for _, want := range set {
		found, isPod := s.manifests[want.File]
		_, isOther := s.others[want.File]
		switch {
		case isPod && found.String() == want.String() && found.Digest == want.Digest && honest(found) && !isEarly(found):
		case isPod:
			changes = append(changes, Change{Action: Replace, File: want.File, Old: &found, New: &want})
		case isOther:
			changes = append(changes, Change{Action: Replace, File: want.File, New: &want})
		default:
			changes = append(changes, Change{Action: Add, File: want.File, New: &want})
		}
	}
	for _, ours := range owned {
		found, isPod := s.manifests[ours.File]
		if isPod && found.String() == ours.String() && set.Of(ours.File) == nil {
			changes = append(changes, Change{Action: Remove, File: ours.File, Old: &found})
		}
	}
	slices.SortStableFunc(changes, func(a, b Change) int {
		return cmp.Or(a.ownWave()-b.ownWave(), strings.Compare(a.File, b.File))
	})
	return inWaves(neverEmpty(s.manifests, newOrdering(changes).ordered()))
}

// inWaves says of each change which wave it belongs to: none is above what is still to come.
func inWaves(changes []Change) []Change {
	lowest := removalWave
	for i := range slices.Backward(changes) {
		lowest = min(lowest, changes[i].ownWave())
		changes[i].wave = lowest
	}
	return changes
}

func honest(m render.Manifest) bool {
	return m.Stamp.Digest == "" || m.Stamp.Digest == m.Digest
}
