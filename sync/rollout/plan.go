package rollout

import (
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// plan is what it takes to make the node run a revision: what has to change, and what the node would return to.
type plan struct {
	Options
	kind     state.ChangeKind
	next     state.Revision
	replaces *state.Transaction // the change in progress that this one would replace; nil: there is none

	from    state.Revision   // what the node returns to
	adopted []string         // files of from that were in place before perch: never removed
	set     render.Manifests // the revision and the adopted files that it does not name; all but stand-ins are to be in place
	changes []manifestdir.Change
	inPlace render.Manifests // every Pod in the folder, whosever it is
	attempt int              // the highest perch/attempt in the folder

	versions []changedVersion // that somebody else has put in place
	restores bool             // the revision is what the node is to run already
	obstacle error            // why nothing can be planned

	overridden []guard.Objection // objections that the fleet file overrides by name
	asBefore   []guard.Objection // objections that apply to the node already, and so do not count
}

// written returns the manifests that are to be written.
func (p *plan) written() (set render.Manifests) {
	for _, change := range p.changes {
		if change.New != nil {
			set = append(set, *change.New)
		}
	}
	return set
}

// arriving returns these and the new stand-ins. A stand-in is not written yet, but its images and files have to be here before it is needed.
func (p *plan) arriving() render.Manifests {
	set := p.written()
	newStandIns := slices.DeleteFunc(standInsOf(p.next.Manifests), func(m render.Manifest) bool { return has(p.from.Manifests, m) })
	return append(set, without(newStandIns, set)...)
}

// plan looks at the node and changes nothing on it.
func (r *Rollout) plan(next state.Revision, o Options) *plan {
	next.Overrides = guard.ResolveOverrides(next.Overrides, next.ContentID) // The transaction stores these, so they outlast a restart.
	p := &plan{Options: o, next: next, replaces: r.inProgress()}
	p.obstacle = r.survey(p)
	p.kind = r.classifyChange(p)
	return p
}

// survey compares the folder with the revision.
//
// A file that is in place already and defines the same Pod is adopted: a rollback returns to it. That does not make it perch's own. Only a confirmed
// revision of Git does, so a commit that is rolled back cannot cause a later one to remove the file.
func (r *Rollout) survey(p *plan) error {
	known, err := r.holdings(p)
	if err != nil {
		return err
	}
	scan, err := r.Dir.Scan()
	if err != nil {
		return err
	}
	known = without(known, taken(scan, without(known, p.from.Manifests)))
	p.restores = p.replaces == nil && p.from.Digest == p.next.Digest
	if p.versions = changedVersions(scan, r.known()...); len(p.versions) > 0 { // they count as found, and not as perch's
		known, p.from.Manifests = besideVersions(known, p.versions), besideVersions(p.from.Manifests, p.versions)
		p.from.Digest = p.from.Manifests.Digest()
	}
	if lacks := without(p.from.Manifests, union(p.next.Manifests, standInsOf(p.from.Manifests))); p.next.Source != state.SourceGit && len(lacks) > 0 {
		facts := r.History.State().Facts
		for _, manifest := range scan.Of(besides(lacks, p.adopted)) {
			if facts.WasFoundSince(p.next.Digest, manifest.File) { // Git has taken it over since, but the rollback keeps it
				p.adopted = append(p.adopted, manifest.File)
			}
		}
	}
	if err := scan.InTheWay(p.next.Manifests, known); err != nil {
		return err
	}
	var shadows []guard.Objection
	for _, shadow := range scan.Shadows(p.next.Manifests) {
		// The Of text is a released identifier. Do not change it.
		shadows = append(shadows, guard.ForeignFile(shadow.File, shadow.String()+"; move it out of the folder"))
	}
	if err := p.check(shadows...); err != nil {
		return err
	}
	p.attempt, p.inPlace = scan.HighestAttempt(), scan.Pods()
	p.set = union(p.next.Manifests, only(p.from.Manifests, p.adopted))
	p.changes = scan.Plan(activeManifests(scan, p.set, false), besides(union(known), p.adopted))
	found := scan.Of(without(p.next.Manifests, known))
	if p.from.Digest != "" && len(found) == 0 {
		return nil
	}
	p.from.Manifests = union(p.from.Manifests, found)
	p.from.Digest = p.from.Manifests.Digest()
	p.adopted = append(p.adopted, files(found)...)
	return nil
}

// holdings returns all manifests that perch has written or owns, and sets the revision that a rollback returns to.
func (r *Rollout) holdings(p *plan) (render.Manifests, error) {
	if p.replaces != nil {
		t := &transaction{Transaction: p.replaces.Clone()}
		t.Left, t.To = r.readable(append(t.Left, t.To.Digest)), t.From // its target may be lost, which must not keep a fix out
		err := r.read(t)
		p.from, p.adopted = state.Revision{Origin: t.From, Manifests: t.from}, t.Adopted
		return union(t.from, t.left), err
	}
	own, err := r.own()
	if len(own.Manifests) == 0 && err == nil {
		own = state.Revision{Origin: state.Origin{Subject: "found in " + r.Dir.Path(), Time: now()}}
	}
	p.from = own
	return own.Manifests, err
}

// taken returns the Pods that somebody has put into files which only failed changes have named. A change that was not confirmed has made no file perch's own.
func taken(scan manifestdir.Scan, left render.Manifests) render.Manifests {
	return slices.DeleteFunc(scan.Of(left), func(found render.Manifest) bool { return found.String() == left.Of(found.File).String() })
}

// own returns the files of the confirmed revision that are perch's own, usually all of them, with its overrides. It is empty without a confirmed
// revision.
func (r *Rollout) own() (state.Revision, error) {
	confirmed := r.History.State().Confirmed
	if confirmed == nil {
		return state.Revision{}, nil
	}
	manifests, err := r.load(confirmed.Digest)
	if err != nil {
		return state.Revision{}, err
	}
	known := r.History.Own()
	own := state.Revision{Origin: *confirmed, Overrides: known.Overrides, Source: state.SourceConfirmed, Manifests: only(manifests, known.Files)}
	own.Digest = own.Manifests.Digest()
	return own, nil
}

// check returns an error for the objections that the fleet file does not override.
func (p *plan) check(objections ...guard.Objection) error {
	standing := guard.Standing(objections, p.next.Overrides)
	for _, objection := range objections {
		if !slices.Contains(standing, objection) && !slices.Contains(p.overridden, objection) {
			p.overridden = append(p.overridden, objection)
		}
	}
	return p.newRefusal(standing)
}

// isPutBack reports whether an operator has requested that all manual edits be undone, including manual upgrades.
func (p *plan) isPutBack() bool { return p.PutsBack && p.restores }

// after is what the folder will hold of those Pods.
func (p *plan) after() render.Manifests {
	var removed []string
	for _, change := range p.changes {
		if change.Action == manifestdir.Remove {
			removed = append(removed, change.File)
		}
	}
	return union(p.set, besides(p.inPlace, removed))
}
