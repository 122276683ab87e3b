package manifestdir

import (
	"cmp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/render"
)

// Action is the operation that a change performs on a file.
type Action string

// These are the possible actions. Their values appear in command output.
const (
	Add     Action = "add"
	Replace Action = "replace"
	Remove  Action = "remove"
)

// Change is an operation on one manifest file. A file may need two changes in one plan.
type Change struct {
	Action Action
	File   string
	// Old is the installed manifest. It is nil if the file is missing or does not define a Pod.
	Old *render.Manifest
	// New is the desired manifest. It is nil if the file is no longer desired.
	New *render.Manifest

	// Early is true if the manifest is written before the Pod that it replaces has terminated, so that the directory
	// does not become empty. The kubelet may reject it, so a Replace of the same file follows.
	Early bool

	// UID is the UID of the running Pod if it is to be updated in place, and empty if it is to be replaced. Plan never
	// sets it; see CanUpdateInPlace.
	UID string

	// UsesReserve lets the write use the space from Dir.Reserve if the disk is full. Plan never sets it.
	UsesReserve bool

	wave int
	// advance is the number of waves by which the Pod is ahead of its own; see WithPrerequisites.
	advance int
}

// Pod returns the namespace/name of the affected Pod.
func (c Change) Pod() string {
	if c.New != nil {
		return c.New.String()
	}
	return c.Old.String()
}

// Wave returns the wave of the change. A prerequisite of another change is moved to that change's wave. Removals that
// no other change depends on come last.
func (c Change) Wave() int { return c.wave }

// removalWave is higher than any perch/wave that package render accepts.
const removalWave = 1 << 20

// ownWave returns the wave of the change without regard to dependencies.
func (c Change) ownWave() int {
	if c.Action == Remove {
		return removalWave
	}
	return c.New.Wave() - c.advance
}

// startsNewPod reports whether a change starts a Pod that was not running before.
func (c Change) startsNewPod() bool {
	return c.New != nil && (c.Old == nil || isEarly(*c.Old))
}

// earlyAttempt is the attempt number of an early addition. It ensures that the next plan rewrites an early addition
// that was left behind by a crash.
const earlyAttempt = 0

func isEarly(m render.Manifest) bool { return m.Stamp.Digest != "" && m.Stamp.Attempt == earlyAttempt }

// Plan returns the changes that bring the directory to the desired manifests, ordered by wave. It removes only those
// files that are in owned and no longer desired.
//
// A change is moved ahead of its wave if another change needs a host port or data directory that it releases, or runs
// the same workload under a different name. Each change must be applied, and its old Pod terminated, before the next
// one. If the dependencies form a cycle, one Pod is removed first and added last, which yields two changes for one
// file, both with Old and New set. A directory that contains a Pod before and after the plan is never empty in between.
//
// An installed Pod with the desired content needs no change, regardless of who wrote the file and how it is formatted,
// so adopting a Pod does not restart it. The exception is a file whose stamp does not match its content, because a
// health check could never verify it.
func (s Scan) Plan(desired, owned render.Manifests) []Change {
	return s.orderChanges(s.findChanges(desired, owned))
}

// WithPrerequisites returns a scan whose plans write some Pods before one that needs them, unless they set their own wave.
func (s Scan) WithPrerequisites(dependent *render.Manifest, needed render.Manifests) Scan {
	s.latestWaves = map[string]int{}
	for _, manifest := range needed {
		s.latestWaves[manifest.File] = dependent.Wave() - 1
	}
	return s
}

// findChanges returns one change for each file that differs, sorted by wave.
func (s Scan) findChanges(desired, owned render.Manifests) []Change {
	var changes []Change
	for _, manifest := range desired {
		found, isPod := s.manifests[manifest.File]
		_, isInvalid := s.invalid[manifest.File]
		switch {
		case isPod && s.isUpToDate(found, manifest) && !slices.Contains(s.outdated, manifest.File):
		case isPod:
			changes = append(changes, Change{Action: Replace, File: manifest.File, Old: &found, New: &manifest})
		case isInvalid:
			changes = append(changes, Change{Action: Replace, File: manifest.File, New: &manifest})
		default:
			changes = append(changes, Change{Action: Add, File: manifest.File, New: &manifest})
		}
	}
	for i, change := range changes {
		if wave, isNeeded := s.latestWaves[change.File]; isNeeded && change.New.Pod.Annotations[render.WaveAnnotation] == "" {
			changes[i].advance = max(0, change.New.Wave()-wave)
		}
	}
	for _, manifest := range owned {
		found, isPod := s.manifests[manifest.File]
		isInstalled := isPod && found.String() == manifest.String()
		if isInstalled && desired.Of(manifest.File) == nil {
			changes = append(changes, Change{Action: Remove, File: manifest.File, Old: &found})
		}
	}
	slices.SortStableFunc(changes, func(a, b Change) int {
		return cmp.Or(a.ownWave()-b.ownWave(), strings.Compare(a.File, b.File))
	})
	return changes
}

// orderChanges moves each change behind its prerequisites, and assigns the waves.
func (s Scan) orderChanges(changes []Change) []Change {
	return assignWaves(avoidEmptyDirectory(s.manifests, newChangeGraph(changes).sortChanges()))
}

// assignWaves sets the wave of each change to the lowest wave among itself and all later changes.
func assignWaves(changes []Change) []Change {
	lowest := removalWave
	for i := range slices.Backward(changes) {
		lowest = min(lowest, changes[i].ownWave())
		changes[i].wave = lowest
	}
	return changes
}

// isUpToDate reports whether an installed manifest already matches the desired one and need not be rewritten.
func (s Scan) isUpToDate(installed, desired render.Manifest) bool {
	hasSameContent := installed.String() == desired.String() && installed.Digest == desired.Digest
	return hasSameContent && (hasValidStamp(installed) || slices.Contains(s.edited, installed.File)) && !isEarly(installed)
}

// hasValidStamp reports whether a manifest's stamp, if it has one, matches its content.
func hasValidStamp(m render.Manifest) bool {
	return m.Stamp.Digest == "" || m.Stamp.Digest == m.Digest
}
