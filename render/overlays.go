package render

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/render/podcheck"
)

// Overlays renders overlays, given as folders of the tree, and checks that the node of that
// name can run what comes out: each Pod, and all of them together. The order of the
// overlays does not matter. No overlay gives no manifests; an overlay that renders nothing
// is an error.
//
// The error is of type Problems, and holds all of them, if what the repository says is
// wrong. Any other (the tree cannot be read, ctx ended, or 30 seconds passed) says
// nothing about the repository. Either way there are no manifests.
func Overlays(ctx context.Context, tree fs.FS, overlays []string, nodeName string) (Manifests, error) {
	return newRenderer().overlays(ctx, tree, overlays, nodeName)
}

func newRenderer() renderer {
	r := renderer{limits: defaultLimits, run: kustomize}
	if len(isolated) > 0 {
		r.run = inChild(isolated, r.limits)
	}
	return r
}

// renderer has what tests replace.
type renderer struct {
	limits limits
	guards guards
	run    runFunc
}

var errTooLong = errors.New("rendering took too long")

func (r renderer) overlays(ctx context.Context, tree fs.FS, overlays []string, nodeName string) (Manifests, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.limits.time, errTooLong)
	defer cancel()
	src := newSource(ctx, tree, r.limits)
	var parts []built
	for _, overlay := range distinct(overlays) {
		part, err := r.build(ctx, src, overlay)
		if err != nil {
			return nil, fmt.Errorf("render overlay %q: %w", overlay, err)
		}
		parts = append(parts, part)
	}
	return joinOverlays(parts, nodeName)
}

func distinct(overlays []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(overlays)))
}

// built is one overlay as kustomize has made it: the same for every node.
type built struct {
	walker  *walker
	objects resmap.ResMap // nil if the walk has found problems
}

// build renders one overlay. The error is not the repository's fault.
func (r renderer) build(ctx context.Context, src *source, overlay string) (built, error) {
	w := newWalker(src, overlay, r.guards)
	if !fs.ValidPath(overlay) || strings.Contains(overlay, "\\") {
		w.problem("", 0, "", "is no clean, relative path of a folder")
		return built{walker: w}, nil
	}
	if err := w.folder(overlay, from{}, nil, types.KustomizationKind); err != nil || len(w.problems) > 0 {
		return built{walker: w}, err
	}
	objects, err := build(ctx, w.memory, overlay, r.run)
	if errors.As(err, new(timeout)) {
		return built{walker: w}, err
	} else if err != nil {
		at := cmp.Or(w.tabbed(err), w.failed(err))
		for _, explain := range []func(error) (from, string){w.unmatched, w.explainConfigError} {
			if by, why := explain(err); why != "" {
				at = by
				err = errors.New(why)
				break
			}
		}
		w.problems = append(w.problems, w.deferred...)
		w.problem(at.file, at.line, at.field, "%v", err)
		return built{walker: w}, nil
	}
	return built{w, objects}, nil
}

// manifests checks the objects for a node. It may be called for many nodes.
func (b built) manifests(nodeName string) (Manifests, Problems, error) {
	if b.objects == nil {
		return nil, b.walker.problems, nil
	}
	w := *b.walker
	w.problems = nil
	ms, err := w.pods(b.objects, nodeName)
	return ms, w.problems, err
}

// joinOverlays joins all overlays of a node, whose Pods must not clash.
func joinOverlays(parts []built, nodeName string) (Manifests, error) {
	var all Manifests
	var problems Problems
	for _, part := range parts {
		ms, ps, err := part.manifests(nodeName)
		if err != nil {
			return nil, fmt.Errorf("render overlay %q: %w", part.walker.overlay, err)
		}
		all, problems = append(all, ms...), append(problems, ps...)
	}
	problems = append(problems, clashes(all, parts)...)
	if len(problems) > 0 {
		return nil, problems.sorted()
	}
	all.Sort()
	return all, nil
}

// clashes returns the Pods that the node cannot run together.
func clashes(ms Manifests, parts []built) (ps Problems) {
	pods := make([]*corev1.Pod, len(ms))
	for i, m := range ms {
		pods[i] = m.Pod
	}
	at, last := from{}, -1
	for _, c := range podcheck.Set(pods...) {
		a, b := ms[c.First], ms[c.Second]
		if c.Second != last { // a Pod may clash with many
			at, last = nameOf(b, parts), c.Second
		}
		ps = append(ps, Problem{File: at.file, Line: at.line, Message: fmt.Sprintf("%s: overlay %q (%s) and overlay %q (%s)", c.Message, a.Overlay, a.origin, b.Overlay, b.origin)})
	}
	return ps
}

// nameOf finds where a Pod gets its name.
func nameOf(m Manifest, parts []built) from {
	for _, part := range parts {
		if part.walker.overlay == m.Overlay {
			return part.walker.locate(m.Data, m.Name, "metadata.name", m.origin)
		}
	}
	return from{}
}
