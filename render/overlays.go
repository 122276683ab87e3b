package render

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/types"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render/podcheck"
)

// Overlays renders the given overlay directories of tree, and checks that the named node can run each resulting Pod and
// all of them together. The order of the overlays does not matter. An empty list of overlays yields no manifests, but
// an overlay that renders nothing is an error.
//
// If the content of the repository is invalid, the error is of type Problems and lists every problem. Any other error
// (the tree is unreadable, ctx is done, or the 30-second timeout expires) implies nothing about the repository. No
// manifests are returned with an error.
//
// A kustomization may refer to a directory outside the tree only if the tree can open names that start with "..". A file
// system that follows the rules of package fs cannot.
//
// Overlays does not substitute node variables. Use OverlaysWithVariables for a repository whose fleet file may list nodes.
func Overlays(ctx context.Context, tree fs.FS, overlays []string, nodeName string) (Manifests, error) {
	return newRenderer().renderOverlays(ctx, tree, overlays, nodeName)
}

// OverlaysWithVariables is like Overlays, but replaces each ${node.KEY} with vars[KEY], and each $${ with ${. If vars is
// nil, it is equivalent to Overlays. nodeselect.Fleet.Variables returns the variables of a node.
//
// Substitution applies to the string values of Pods, and to the data, labels and annotations of ConfigMaps. It cannot
// change the structure of an object, with one exception: a list item that is exactly one reference to an empty variable
// is dropped. A reference to an undefined variable is an error.
func OverlaysWithVariables(ctx context.Context, tree fs.FS, overlays []string, nodeName string, vars nodeselect.Vars) (Manifests, error) {
	return newRenderer().withVariables(vars).renderOverlays(ctx, tree, overlays, nodeName)
}

func newRenderer() renderer {
	r := renderer{limits: defaultLimits, run: runKustomize}
	if len(childCommand) > 0 {
		r.run = newChildRunner(childCommand, r.limits)
	}
	return r
}

// renderer holds the node variables, and the dependencies that tests replace.
type renderer struct {
	limits limits
	guards networkGuards
	run    runFunc
	vars   nodeselect.Vars
}

func (r renderer) withVariables(vars nodeselect.Vars) renderer {
	r.vars = vars
	return r
}

var errRenderTimeout = errors.New("rendering timed out")

func (r renderer) renderOverlays(ctx context.Context, tree fs.FS, overlays []string, nodeName string) (Manifests, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.limits.timeout, errRenderTimeout)
	defer cancel()
	src := newTreeReader(ctx, tree, r.limits)
	var parts []builtOverlay
	for _, overlay := range sortedUnique(overlays) {
		part, err := r.build(ctx, src, overlay)
		if err != nil {
			return nil, fmt.Errorf("render overlay %q: %w", overlay, err)
		}
		parts = append(parts, part)
	}
	return joinOverlays(parts, nodeName, r.vars)
}

func sortedUnique(overlays []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(overlays)))
}

// builtOverlay is kustomize's output for one overlay. It is the same for every node.
type builtOverlay struct {
	walker *walker
	// objects is nil if the overlay has problems.
	objects resmap.ResMap
	// variableKeys returns the cached result of findVariableKeys. Only a Batch sets it.
	variableKeys func() map[string]bool
}

// build runs kustomize on one overlay. Problems in the repository are recorded in the walker; the returned error is for
// all other failures.
func (r renderer) build(ctx context.Context, src *treeReader, overlay string) (builtOverlay, error) {
	w := newWalker(src, overlay, r.guards)
	if !fs.ValidPath(overlay) || strings.Contains(overlay, "\\") {
		w.addProblem("", 0, "", "must be a clean, relative directory path")
		return builtOverlay{walker: w}, nil
	}
	if err := w.walkDirectory(overlay, location{}, nil, types.KustomizationKind); err != nil || len(w.problems) > 0 {
		return builtOverlay{walker: w}, err
	}
	count := w.countObjects()
	if atLeast := count.included - count.droppable; atLeast > r.limits.maxObjects {
		w.addProblem(count.largestFile, 0, "", "the overlay renders at least %d objects, exceeding the limit of %d",
			atLeast, r.limits.maxObjects)
		return builtOverlay{walker: w}, nil
	}
	memory, err := newMemoryTree(w.memory)
	if err != nil {
		return builtOverlay{walker: w}, err
	}
	objects, err := runBuild(ctx, memory, overlay, r.run)
	if errors.Is(err, errRenderTimeout) && count.included > r.limits.maxObjects {
		err = fmt.Errorf("%w; the overlay includes %d objects, and may render at most %d", err, count.included, r.limits.maxObjects)
	}
	if errors.As(err, new(transientError)) {
		return builtOverlay{walker: w}, err
	} else if err != nil {
		at := cmp.Or(w.locateLeadingTab(err), w.locateFailedOperation(err))
		for _, explain := range []func(error) (location, string){
			w.explainUnmatchedPatch, w.explainMovedContainer, w.explainConfigError, w.explainNonStringKey, w.explainFailedResource,
		} {
			if explainedAt, message := explain(err); message != "" {
				at = explainedAt
				err = errors.New(message)
				break
			}
		}
		w.problems = append(w.problems, w.deferredProblems...)
		w.addProblem(at.file, at.line, at.field, "%v", err)
		return builtOverlay{walker: w}, nil
	}
	if at, message := w.findRenamedKey(objects); message != "" {
		w.addProblem(at.file, at.line, at.field, "%s", message)
		return builtOverlay{walker: w}, nil
	}
	return builtOverlay{walker: w, objects: objects}, nil
}

// manifests validates the objects for a node and returns their manifests. It may be called for many nodes.
func (b builtOverlay) manifests(nodeName string, vars nodeselect.Vars) (Manifests, Problems, error) {
	if b.objects == nil {
		return nil, b.walker.problems, nil
	}
	w := *b.walker
	w.problems = nil
	w.vars = vars
	ms, err := w.renderPods(b.objects, nodeName)
	return ms, w.problems, err
}

// joinOverlays combines the manifests of a node's overlays and checks them for conflicts.
func joinOverlays(parts []builtOverlay, nodeName string, vars nodeselect.Vars) (Manifests, error) {
	var all Manifests
	var problems Problems
	for _, part := range parts {
		ms, ps, err := part.manifests(nodeName, vars)
		if err != nil {
			return nil, fmt.Errorf("render overlay %q: %w", part.walker.overlay, err)
		}
		all = append(all, ms...)
		problems = append(problems, ps...)
	}
	problems = append(problems, findConflicts(all, parts)...)
	if len(problems) > 0 {
		return nil, problems.sorted()
	}
	all.Sort()
	return all, nil
}

// findConflicts returns a problem for each pair of Pods that cannot run on the same node.
func findConflicts(ms Manifests, parts []builtOverlay) (problems Problems) {
	var at location
	last := -1
	for _, c := range podcheck.FindConflicts(ms.ListPods()...) {
		a, b := ms[c.First], ms[c.Second]
		// Locate each Pod only once, because it may conflict with many others.
		if c.Second != last {
			at = locatePodName(b, parts)
			last = c.Second
		}
		message := fmt.Sprintf("%s: overlay %q (%s) and overlay %q (%s)", c.Message, a.Overlay, a.origin, b.Overlay, b.origin)
		if a.Overlay != b.Overlay && a.String() == b.String() {
			message += "; edit nodeNames or nodeSelector in the fleet file so that no node matches both overlays"
			if a.origin != b.origin { // Overlays that share the file would both lose the Pod.
				message += ", or remove the Pod from one of them"
			}
		}
		problems = append(problems, Problem{File: at.file, Line: at.line, Message: message})
	}
	return problems
}

// locatePodName returns the source location of a Pod's name.
func locatePodName(m Manifest, parts []builtOverlay) location {
	for _, part := range parts {
		if part.walker.overlay == m.Overlay {
			return part.walker.locate(m.Data, m.Name, "metadata.name", m.origin)
		}
	}
	return location{}
}
