package repocmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// renderedFleet holds the result of rendering one revision for every node of an inventory.
type renderedFleet struct {
	// sets holds the manifests by node name. A node that is missing here is covered by errors.
	sets map[string]render.Manifests
	// unmatchedNodes holds the nodes that no overlay selects.
	unmatchedNodes map[string]bool
	errors         findingSet
	// warnings holds the unused overlays and the kustomization entries that have no effect.
	warnings findingSet
	fleet    nodeselect.Fleet

	isFleetFileMissing bool
}

// renderFleet renders the manifests of every node and calls onNodeDone after each. Problems in the repository are recorded
// in the result; an error is returned only for other failures.
func renderFleet(ctx context.Context, tree fs.FS, batch *render.Batch, nodes []nodeselect.Node, onNodeDone func()) (*renderedFleet, error) {
	s := &renderedFleet{sets: map[string]render.Manifests{}, unmatchedNodes: map[string]bool{}}
	data, err := fs.ReadFile(tree, nodeselect.File)
	if errors.Is(err, gitsrc.ErrDamagedCache) {
		return s, err
	}
	if err != nil {
		s.isFleetFileMissing = errors.Is(err, fs.ErrNotExist)
		if s.isFleetFileMissing {
			err = errors.New("fleet file not found at the root of the repository")
		}
		s.errors.add("", "", finding{File: nodeselect.File, Message: err.Error()})
		return s, nil
	}
	fleet, err := nodeselect.Parse(data)
	if err != nil {
		s.errors.addError("", err)
		return s, nil
	}
	s.fleet = fleet
	used := map[string]bool{}
	overlaysLine := strictyaml.FindLine(data, "overlays")
	for _, node := range nodes {
		var set render.Manifests
		overlays, err := fleet.Select(node)
		if err == nil {
			set, err = batch.Overlays(ctx, overlays, node.Name)
		}
		switch noMatch, isNoMatch := errors.AsType[*nodeselect.NoMatchError](err); {
		case ctx.Err() != nil:
			return s, context.Cause(ctx)
		case errors.Is(err, gitsrc.ErrDamagedCache):
			return s, err
		case isNoMatch:
			s.unmatchedNodes[node.Name] = true
			s.errors.addNoMatch(noMatch, overlaysLine)
		case err != nil:
			s.errors.addError(node.Name, err)
		default:
			s.sets[node.Name] = set
		}
		for _, overlay := range overlays {
			used[overlay] = true
		}
		onNodeDone()
	}
	for i, overlay := range fleet.Overlays {
		if !used[overlay.Path] {
			s.checkUnusedOverlay(ctx, batch, overlay, fmt.Sprintf("overlays[%d]", i), data)
		}
	}
	return s, nil
}

// isInvalidFor reports whether errors in the revision make it impossible to determine the node's manifests.
func (s *renderedFleet) isInvalidFor(node string) bool {
	_, isRendered := s.sets[node]
	hasNoOverlays := s.unmatchedNodes[node] || s.isFleetFileMissing
	return !isRendered && !hasNoOverlays
}

// checkUnusedOverlay warns about an overlay that no node uses, and checks it as validate does without an inventory.
func (s *renderedFleet) checkUnusedOverlay(ctx context.Context, batch *render.Batch, overlay nodeselect.Overlay, field string, fleetFile []byte) {
	s.warnings.add("", "", finding{File: nodeselect.File, Line: strictyaml.FindLine(fleetFile, field), Field: field,
		Message: fmt.Sprintf("overlay %s matches no node in the inventory", overlay.Path)})
	if _, err := batch.Overlays(ctx, []string{overlay.Path}, defaultNodeName(overlay)); err != nil {
		s.errors.addError("", err)
	}
}

// placeholderNodeName is used for rendering when the node name does not matter.
const placeholderNodeName = "node"

// countRevisionsAndPods returns the number of distinct revisions and the total number of Pods across all nodes.
func (s *renderedFleet) countRevisionsAndPods() (revisions, pods int) {
	digests := map[string]bool{}
	for _, set := range s.sets {
		digests[set.Digest()] = true
		pods += len(set)
	}
	return len(digests), pods
}

// setRevision sets the revision of each finding and returns the list.
func setRevision(revision string, list []finding) []finding {
	for i := range list {
		list[i].Revision = revision
	}
	return list
}
