package rollout

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/state"
)

// Node is the kubelet, the container runtime and the API server of this machine. See health.Node and images.Puller.
type Node interface {
	// Answers returns nil if the node can be examined, before anything is begun.
	Answers(ctx context.Context, inPlace render.Manifests) error
	// Pull has every image of these Pods on the node, or says why not.
	Pull(ctx context.Context, set render.Manifests) error
	// UnhealthyPods says by file which of these Pods are unhealthy now, and why.
	UnhealthyPods(ctx context.Context, set render.Manifests) (map[string]string, error)
	// Ending calls write, which replaces a Pod's manifest, and reports whether that Pod was seen to end.
	Ending(ctx context.Context, old render.Manifest, write func() error) (bool, error)
	// UpdatableUID returns the UID of the Pod that runs of a manifest in place, if the kubelet would update that Pod; else why not.
	UpdatableUID(ctx context.Context, inPlace render.Manifest) (string, error)
	// Wait returns nil once the node runs this, else why not; and Evidence says what that rests on.
	Wait(ctx context.Context, want health.Want) error
	Evidence() string
	// KubeletVersion is that of the kubelet that runs, like "v1.37.2"; empty: nobody can tell.
	KubeletVersion(ctx context.Context) (string, error)
	// APIServerVersion returns the version that the API server of a Pod reports, or an empty string if it is not asked.
	APIServerVersion(ctx context.Context, inPlace render.Manifest) (string, error)
	// FromURL returns those of some Pods that the kubelet has from its staticPodURL, too.
	FromURL(ctx context.Context, set render.Manifests) (render.Manifests, error)
	// Notice is called at each poll with the manifests in place.
	Notice(ctx context.Context, inPlace render.Manifests)
	// Interrupt kills a Pod's containers, which the kubelet starts again.
	Interrupt(ctx context.Context, manifest render.Manifest) error
	// MeterAPIServer measures the downtime of the API server of these sets, until stop is called. Stop may be called again. If it was ready before and
	// does not answer at first, the downtime counts from the start.
	MeterAPIServer(ctx context.Context, wasReady bool, sets ...render.Manifests) (stop func() health.Away)
}

// Unchecked is the Node for health.mode: none. Everything is healthy at once, and images are left to the kubelet.
type Unchecked struct{}

func (Unchecked) Answers(context.Context, render.Manifests) error { return nil }
func (Unchecked) Pull(context.Context, render.Manifests) error    { return nil }
func (Unchecked) UnhealthyPods(context.Context, render.Manifests) (map[string]string, error) {
	return nil, nil
}
func (Unchecked) Wait(context.Context, health.Want) error          { return nil }
func (Unchecked) Evidence() string                                 { return "" }
func (Unchecked) KubeletVersion(context.Context) (string, error)   { return "", nil }
func (Unchecked) Notice(context.Context, render.Manifests)         {}
func (Unchecked) Interrupt(context.Context, render.Manifest) error { return nil }
func (Unchecked) FromURL(context.Context, render.Manifests) (render.Manifests, error) {
	return nil, nil
}

func (Unchecked) APIServerVersion(context.Context, render.Manifest) (string, error) { return "", nil }

func (Unchecked) Ending(_ context.Context, _ render.Manifest, write func() error) (bool, error) {
	return false, write()
}

func (Unchecked) UpdatableUID(context.Context, render.Manifest) (string, error) {
	return "", errors.New("nobody asks the kubelet which Pod runs")
}

func (Unchecked) MeterAPIServer(context.Context, bool, ...render.Manifests) func() health.Away {
	return func() health.Away { return health.Away{} }
}

// kubelet makes sure that the node can be examined after the change, and that the kubelet will carry it out.
func (r *Rollout) kubelet(ctx context.Context, p *plan) error {
	err := r.Node.Answers(ctx, p.inPlace)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, health.ErrOtherName):
		return err // no override lets a node run what is meant for another
	case errors.Is(err, health.ErrInitialising) && (p.onlyAdds() || p.replaces != nil):
		return nil // a bootstrap, where no old Pod has to stop; or a fix, where nothing is healthy that could be lost
	}
	objection := guard.KubeletNotReady(fmt.Sprintf("%v; without that nobody could tell whether the change is good", err))
	objection.IsTransient = true
	if errors.Is(err, health.ErrInitialising) {
		// This may never clear by itself: the change may be the fix that brings the API server back.
		objection = guard.KubeletNotReady(fmt.Sprintf("%v: it would start a changed Pod but end no old one; bring the API server back, or mend the kubelet's "+
			"connection to it; override this only if the API server cannot come back without this change", err))
	}
	if err := p.check(objection); err != nil {
		return refuses(ForGuard, err)
	}
	return nil
}

func (p *plan) onlyAdds() bool {
	return !slices.ContainsFunc(p.changes, func(c manifestdir.Change) bool { return c.Action != manifestdir.Add })
}

// guards refuses a harmful change, unless the fleet file overrides the guard by name.
func (r *Rollout) guards(ctx context.Context, p *plan) error {
	version, err := r.Node.KubeletVersion(ctx)
	if err != nil {
		r.Log.WithError(err).Debug("the kubelet's version is not known, so its skew is not judged")
	}
	change := guard.Change{Before: union(p.inPlace, standInsOf(p.from.Manifests)), After: p.after(), Kubelet: version, Node: r.Kubelet,
		Undoes: p.kind == state.KindDriftRepair || p.isPutBack(), PutsBack: p.PutsBack, RunningVersions: r.runningVersions(ctx, p.inPlace)}
	if p.replaces != nil {
		untouched := without(p.inPlace, union(r.setsOf(*p.replaces)...))
		change.Baseline = new(union(p.from.Manifests, untouched))
	}
	p.asBefore = guard.AsBefore(change)
	if err := p.check(slices.Concat(guard.Objections(change), r.portsTaken(p), r.fromURL(ctx, p))...); err != nil {
		return refuses(ForGuard, err)
	}
	return nil
}

// portsTaken objects to a Pod that is to get a host port of one that stays beside the revision. Rendering has compared the revision's own Pods.
func (r *Rollout) portsTaken(p *plan) (objections []guard.Objection) {
	for _, other := range without(p.after(), p.next.Manifests) {
		for _, change := range p.changes {
			if change.Action == manifestdir.Remove || change.Pod() == other.String() || change.Old != nil && len(podcheck.Set(change.Old.Pod, other.Pod)) > 0 {
				continue
			}
			for _, clash := range podcheck.Set(change.New.Pod, other.Pod) {
				// The Of text is a released identifier. Do not change it.
				objections = append(objections, guard.ForeignFile(other.File, fmt.Sprintf("%s; this revision does not name %s, so that stays: move it out of the folder, or take another port",
					clash.Message, filepath.Join(r.Dir.Path(), other.File))))
			}
		}
	}
	return objections
}

// fromURL objects to Pods that the kubelet's staticPodURL defines as well. Where nobody can tell, the health check will.
func (r *Rollout) fromURL(ctx context.Context, p *plan) (objections []guard.Objection) {
	both, err := r.Node.FromURL(ctx, p.written())
	if err != nil {
		r.Log.WithError(err).Debug("it is not known which Pods the kubelet has from its staticPodURL")
	}
	for _, manifest := range both {
		// The Of text is a released identifier. Do not change it.
		objections = append(objections, guard.ForeignFile("staticPodURL: "+manifest.String(), fmt.Sprintf("the kubelet's staticPodURL defines Pod %s as well: "+
			"of two with one name the kubelet lets one wait until the other is gone; take it out of what that URL serves", manifest)))
	}
	return objections
}
