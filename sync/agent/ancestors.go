package agent

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/route"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// contentOnDisk stands for the manifests that a new node has found in its directory.
const contentOnDisk = "on disk"

// ancestorCache holds what has been rendered for a route, so that an idle poll renders nothing.
type ancestorCache struct {
	revisions map[string]*renderCache
	// digests holds an empty string for a commit that does not render or is not trusted.
	digests map[string]string
}

// prune forgets the commits outside a graph.
func (c *ancestorCache) prune(graph gitsrc.Graph) {
	if c.revisions == nil {
		*c = ancestorCache{revisions: map[string]*renderCache{}, digests: map[string]string{}}
	}
	isOutside := func(commit string) bool {
		_, isInGraph := graph.Commits[commit]
		return !isInGraph
	}
	maps.DeleteFunc(c.revisions, func(commit string, _ *renderCache) bool { return isOutside(commit) })
	maps.DeleteFunc(c.digests, func(commit, _ string) bool { return isOutside(commit) })
}

// ancestors renders the history of the newest commit for this node, during one poll. It implements route.Repository.
type ancestors struct {
	ctx    context.Context
	poller *Poller
	head   *gitsrc.Commit
	newest state.Revision
	at     position
	// err is the first failure that is not a property of a commit, such as a failed download. It invalidates the route.
	err error
}

func (a *ancestors) Content(commit string) string {
	cache := &a.poller.ancestors
	revision := a.newest
	if commit != a.head.Hash {
		if rendered := cache.revisions[commit]; rendered != nil && rendered.err == nil && rendered.isValidFor(commit) {
			revision = rendered.revision
		} else if digest, isCached := cache.digests[commit]; isCached && (digest == "" || a.at.running != "") {
			return digest
		} else {
			revision = a.renderIfTrusted(commit)
		}
	}
	if a.at.running == "" && a.isOnDisk(revision.Manifests) {
		return contentOnDisk
	}
	return revision.Digest
}

// renderIfTrusted renders a commit only to compare it. It returns a zero revision rather than download the files, or pass
// those of an unverified commit to kustomize.
func (a *ancestors) renderIfTrusted(commit string) state.Revision {
	cache := &a.poller.ancestors
	hasFiles, err := a.head.HasFiles(commit)
	a.err = cmp.Or(a.err, err)
	var revision state.Revision
	if hasFiles && a.Verify(route.Step{Commit: commit}) == nil {
		if rendered, err := a.render(commit); err == nil {
			revision = rendered
		}
	}
	if a.err == nil {
		cache.digests[commit] = revision.Digest
	}
	if a.at.running != "" { // Only a new node needs more than the digest.
		delete(cache.revisions, commit)
	}
	return revision
}

// isOnDisk reports whether a new node has the given manifests, and no other manifest that the newest commit manages.
func (a *ancestors) isOnDisk(set render.Manifests) bool {
	for _, m := range slices.Concat(set, a.newest.Manifests) {
		if _, isStandIn := standin.RuleFor(m.Pod); isStandIn {
			continue
		}
		found, wanted := a.at.found.Of(m.File), set.Of(m.File)
		if (found == nil) != (wanted == nil) || (found != nil && found.Digest != wanted.Digest) {
			return false
		}
	}
	return len(set) > 0
}

func (a *ancestors) IsAncestor(commit string) bool {
	found, err := a.head.Contains(a.ctx, commit)
	a.err = cmp.Or(a.err, err)
	return found
}

func (a *ancestors) Verify(step route.Step) error {
	var reason string
	for i, commit := range slices.Concat([]string{step.Commit}, step.Copies) {
		err := a.head.VerifyAncestor(a.ctx, commit, step.Vouchers...)
		refusal, isRefused := errors.AsType[*gitsrc.Refusal](err)
		if !isRefused {
			a.err = cmp.Or(a.err, err)
			return err
		}
		reason = cmp.Or(reason, refusal.Text)
		if i > 0 && refusal.Reason == gitsrc.ReasonBelowMinimum { // The remaining copies are even older.
			break
		}
	}
	return errors.New(reason)
}

func (a *ancestors) Render(step route.Step) error {
	_, err := a.render(step.Commit)
	if failure, ok := errors.AsType[*renderError](err); ok {
		return failure.cause
	}
	return err
}

// CheckHop has no objection if the commit at which the node stands no longer renders. The guards on the node still judge
// the change.
func (a *ancestors) CheckHop(from, to string) error {
	before, beforeErr := a.render(from)
	after, err := a.render(to)
	if beforeErr != nil || err != nil {
		return err
	}
	objections := guard.Check(guard.Change{Before: before.Manifests, After: after.Manifests})
	if objections = guard.RemoveOverridden(objections, slices.Concat(after.Overrides, a.newest.Overrides)); len(objections) > 0 {
		return &hopError{guard.Error{Objections: objections}}
	}
	return nil
}

func (a *ancestors) render(commit string) (state.Revision, error) {
	if commit == a.head.Hash {
		return a.newest, nil
	}
	if a.err != nil {
		return state.Revision{}, a.err
	}
	cache := a.poller.ancestors.revisions[commit]
	if cache == nil {
		cache = &renderCache{}
		a.poller.ancestors.revisions[commit] = cache
	}
	if cache.isValidFor(commit) {
		return cache.revision, cache.err
	}
	if a.at.onRender != nil {
		a.at.onRender()
	}
	ancestor, err := a.head.Ancestor(a.ctx, commit)
	if err != nil {
		if !isRefUnusable(err) {
			a.err = err
		}
		return state.Revision{}, err
	}
	revision, err := a.poller.renderCached(a.ctx, ancestor, cache)
	if a.ctx.Err() != nil || errors.Is(err, gitsrc.ErrDamagedCache) {
		a.err = cmp.Or(err, a.ctx.Err())
	}
	return revision, err
}

// hopError reports the objections to a hop without suggesting overrides, because the hop may not be wanted at all.
type hopError struct{ refusal guard.Error }

func (e *hopError) Error() string {
	return strings.Join(lists.Map(e.refusal.Objections, guard.Objection.String), "\n")
}

func (e *hopError) Unwrap() error { return &e.refusal }
