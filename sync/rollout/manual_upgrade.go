package rollout

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// This file is about versions of the control plane that somebody else has put in place, as `kubeadm upgrade` does. Putting the old version back would
// undo the upgrade, and an older etcd may not start on the newer data. So perch treats such a Pod as adopted: it is not healed, and a rollback returns
// to it, even during a change. That ends when Git names the same or a newer version, or after `perch sync --put-back`.

// HowToGoOn says what an operator can do about a version that somebody has changed on a node.
const HowToGoOn = "to keep it, `perch init --into CLONE` takes the node's manifests into the repository: commit and push; to undo it, `perch sync --put-back`"

// changedVersion is a component of the control plane in another version than any that perch has put there.
type changedVersion struct {
	found render.Manifest
	is    controlplane.Component
	was   []string // its releases in what perch knows
}

func (v changedVersion) String() string {
	return fmt.Sprintf("%s of Pod %s has %s now, not %s", v.found.File, v.found, named(v.is.Release()), named(v.was[0]))
}

func named(release string) string {
	if release == "" {
		return "an image without a version"
	}
	return "version " + release
}

// changedVersions compares what is in place with the sets that perch knows of this node. An image that names no version, like "latest", is an edit as any other.
func changedVersions(scan manifestdir.Scan, known ...render.Manifests) []changedVersion {
	var changed []changedVersion
	for _, found := range scan.Of(union(known...)) {
		if slices.ContainsFunc(known, func(set render.Manifests) bool { return has(set, found) }) {
			continue
		}
		for _, is := range controlplane.Of(found.Pod) {
			v := changedVersion{found: found, is: is}
			for _, set := range known {
				if m := set.Of(found.File); m != nil && m.String() == found.String() {
					if was, runs := controlplane.Find(m.Pod, is.Name); runs {
						v.was = append(v.was, was.Release())
					}
				}
			}
			if len(v.was) > 0 && is.Release() != "" && !slices.Contains(v.was, is.Release()) {
				changed = append(changed, v)
			}
		}
	}
	return changed
}

// known returns the sets that perch has written or was about to write. The first is the confirmed one, as it was before any upgrade by hand.
func (r *Rollout) known() []render.Manifests {
	own, _ := r.own() // what cannot be read is said by the change that needs it
	change := r.inProgress()
	if change == nil {
		return []render.Manifests{own.Manifests}
	}
	sets := r.setsOf(*change)
	sets[0] = union(own.Manifests, sets[0])
	return sets
}

// setsOf returns the revisions of a change, the old one first.
func (r *Rollout) setsOf(change state.Transaction) []render.Manifests {
	var sets []render.Manifests
	for _, digest := range append([]string{change.From.Digest, change.To.Digest}, change.Left...) {
		set, _ := r.load(digest) // likewise
		sets = append(sets, set)
	}
	return sets
}

// besideVersions is a set without the Pods whose version somebody has changed.
func besideVersions(set render.Manifests, changed []changedVersion) render.Manifests {
	return slices.DeleteFunc(slices.Clone(set), func(m render.Manifest) bool {
		return slices.ContainsFunc(changed, func(v changedVersion) bool { return v.found.File == m.File })
	})
}

// undoes returns the upgrades by hand that a revision of Git would undo. A revision undoes none if it names the version in place, or a newer one that
// was pushed since. An operator's order is always carried out.
func (p *plan) undoes() []changedVersion {
	if p.next.Source != state.SourceGit || p.PutsBack {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.versions), func(v changedVersion) bool {
		manifest := p.next.Manifests.Of(v.found.File)
		if manifest == nil {
			return false
		}
		then, runs := controlplane.Find(manifest.Pod, v.is.Name)
		from, to := v.is.Version(), then.Version()
		newer := from != nil && to != nil && from.LessThan(to) && !slices.Contains(v.was, then.Release())
		return runs && (then.Release() == v.is.Release() || newer)
	})
}

func list(changed []changedVersion) string {
	var texts []string
	for _, v := range changed {
		texts = append(texts, v.String())
	}
	return strings.Join(texts, ", ")
}

// upgraded returns the versions in place that are none of a change's: somebody has changed them meanwhile.
func (r *Rollout) upgraded(t *transaction) []changedVersion {
	scan, err := r.Dir.Scan()
	if err != nil {
		return nil // it is said by the change itself
	}
	return changedVersions(scan, r.setsOf(t.Transaction)...)
}

func meanwhile(upgraded []changedVersion) error {
	return &blameless{"somebody has changed a version on this node meanwhile, as `kubeadm upgrade` does: " + list(upgraded)}
}

// keepUpgraded makes the versions that somebody has changed part of what a change returns to. They stay what perch has only found.
func (r *Rollout) keepUpgraded(t *transaction) {
	upgraded := r.upgraded(t)
	if len(upgraded) == 0 {
		return
	}
	var errs []error
	for _, v := range upgraded {
		from, err := r.merge(t.From, t.from, v.found, fmt.Sprintf("%s (with Pod %s as it was found)", t.From.Subject, v.found))
		t.From, t.from = from.Origin, from.Manifests
		t.Adopted = append(t.Adopted, v.found.File)
		errs = append(errs, err)
	}
	r.log(t.To).Warn(meanwhile(upgraded).Error() + "; that stays, and all else is put back")
	if err := errors.Join(append(errs, r.save(t))...); err != nil { // a rollback does not wait for the disk
		r.Log.WithError(err).Error("what somebody has changed cannot be recorded; leaving it all the same")
	}
}
