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
	batch *render.Batch
	// sets holds the manifests by node name. A node that is missing here is covered by errors.
	sets map[string]render.Manifests
	// unmatchedNodes holds the nodes that no overlay selects, or that a later revision adds.
	unmatchedNodes map[string]bool
	errors         findingSet
	// warnings holds the unused overlays and the kustomization entries that have no effect.
	warnings findingSet

	fleet     nodeselect.Fleet
	fleetFile []byte
	// hasFleetFile is true if the revision has a valid fleet file.
	hasFleetFile       bool
	isFleetFileMissing bool
}

// openFleet reads the fleet file of a revision, whose overlays batch renders. Problems in the repository are recorded in the
// result; an error is returned only for other failures.
func openFleet(tree fs.FS, batch *render.Batch) (*renderedFleet, error) {
	s := &renderedFleet{batch: batch, sets: map[string]render.Manifests{}, unmatchedNodes: map[string]bool{}}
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
	s.fleetFile = data
	s.hasFleetFile = true
	return s, nil
}

// readFleetFile returns the fleet file of a tree, or the zero value if it is missing or invalid. Rendering reports the reason.
func readFleetFile(tree fs.FS) nodeselect.Fleet {
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		return nodeselect.Fleet{}
	}
	fleet, _ := nodeselect.Parse(data) //nolint:errcheck // An invalid fleet file yields the zero value.
	return fleet
}

// renderNodes renders the manifests of every node and calls onNodeDone after each. addedNodes holds the nodes that only a
// later revision lists; it is not an error if this revision does not provide for them. Problems in the repository are
// recorded in s; an error is returned only for other failures.
func (s *renderedFleet) renderNodes(ctx context.Context, nodes []nodeselect.Node, addedNodes map[string]bool, samples sampleVars, onNodeDone func()) error {
	if !s.hasFleetFile {
		return nil
	}
	used := map[string]bool{}
	overlaysLine := strictyaml.FindLine(s.fleetFile, "overlays")
	for _, node := range nodes {
		set, overlays, err := s.renderNode(ctx, node)
		switch noMatch, isNoMatch := errors.AsType[*nodeselect.NoMatchError](err); {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, gitsrc.ErrDamagedCache):
			return err
		case addedNodes[node.Name] && isUnconfiguredNodeError(err):
			s.unmatchedNodes[node.Name] = true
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
	for i, overlay := range s.fleet.Overlays {
		if !used[overlay.Path] {
			s.checkUnusedOverlay(ctx, overlay, fmt.Sprintf("overlays[%d]", i), samples)
		}
	}
	return nil
}

// renderNode returns a node's manifests and the overlays that it selects.
func (s *renderedFleet) renderNode(ctx context.Context, node nodeselect.Node) (set render.Manifests, overlays []string, err error) {
	if overlays, err = s.fleet.Select(node); err != nil {
		return nil, nil, err
	}
	set, err = s.batch.OverlaysWithVariables(ctx, overlays, node.Name, s.fleet.Variables(node))
	return set, overlays, err
}

// isInvalidFor reports whether errors in the revision make it impossible to determine the node's manifests.
func (s *renderedFleet) isInvalidFor(node string) bool {
	_, isRendered := s.sets[node]
	hasNoOverlays := s.unmatchedNodes[node] || s.isFleetFileMissing
	return !isRendered && !hasNoOverlays
}

// checkUnusedOverlay warns about an overlay that no node uses, and checks it as validate does without an inventory.
func (s *renderedFleet) checkUnusedOverlay(ctx context.Context, overlay nodeselect.Overlay, field string, samples sampleVars) {
	s.warnings.add("", "", finding{File: nodeselect.File, Line: strictyaml.FindLine(s.fleetFile, field), Field: field,
		Message: fmt.Sprintf("overlay %s matches no node in the inventory", overlay.Path)})
	name := defaultNodeName(overlay)
	if _, err := s.batch.OverlaysWithVariables(ctx, []string{overlay.Path}, name, samples.variablesFor(s.fleet, name)); err != nil {
		s.errors.addError("", suggestSampleVars(err))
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
