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

// survey has the manifests of each node of a fleet.
type survey struct {
	sets   map[string]render.Manifests // by node; a node without one is among the errors
	none   map[string]bool             // nodes that no overlay is for
	errors findings
	unused findings // overlays without a node, and entries without an effect
	fleet  nodeselect.Fleet

	noFleet bool // there is no fleet file
}

// surveyFleet renders the whole set of every node. A returned error is not the repository's fault.
func surveyFleet(ctx context.Context, tree fs.FS, batch *render.Batch, nodes []nodeselect.Node, done func()) (*survey, error) {
	s := &survey{sets: map[string]render.Manifests{}, none: map[string]bool{}}
	data, err := fs.ReadFile(tree, nodeselect.File)
	if errors.Is(err, gitsrc.ErrDamagedCache) {
		return s, err
	}
	if err != nil {
		if s.noFleet = errors.Is(err, fs.ErrNotExist); s.noFleet {
			err = errors.New("there is none at the root of the repository")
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
	used, line := map[string]bool{}, strictyaml.Line(data, "overlays")
	for _, node := range nodes {
		var set render.Manifests
		overlays, err := fleet.Select(node)
		if err == nil {
			set, err = batch.Overlays(ctx, overlays, node.Name)
		}
		switch none, isNone := errors.AsType[*nodeselect.NoMatchError](err); {
		case ctx.Err() != nil:
			return s, context.Cause(ctx)
		case errors.Is(err, gitsrc.ErrDamagedCache):
			return s, err
		case isNone:
			s.none[node.Name] = true
			s.errors.addNoMatch(none, line)
		case err != nil:
			s.errors.addError(node.Name, err)
		default:
			s.sets[node.Name] = set
		}
		for _, overlay := range overlays {
			used[overlay] = true
		}
		done()
	}
	for i, overlay := range fleet.Overlays {
		if !used[overlay.Path] {
			s.checkUnused(ctx, batch, overlay, fmt.Sprintf("overlays[%d]", i), data)
		}
	}
	return s, nil
}

// broken reports whether a revision is so wrong that nobody knows what a node has run by it.
func (s *survey) broken(node string) bool {
	_, is := s.sets[node]
	return !is && !s.none[node] && !s.noFleet
}

// checkUnused checks an overlay that no node uses, as validate does without an inventory.
func (s *survey) checkUnused(ctx context.Context, batch *render.Batch, overlay nodeselect.Overlay, field string, fleetFile []byte) {
	s.unused.add("", "", finding{File: nodeselect.File, Line: strictyaml.Line(fleetFile, field), Field: field,
		Message: fmt.Sprintf("overlay %s is for no node of the inventory", overlay.Path)})
	if _, err := batch.Overlays(ctx, []string{overlay.Path}, defaultNodeName(overlay)); err != nil {
		s.errors.addError("", err)
	}
}

// anyNode is the node's name where it does not matter.
const anyNode = "node"

// tally counts the different revisions, and the Pods of all nodes.
func (s *survey) tally() (revisions, pods int) {
	digests := map[string]bool{}
	for _, set := range s.sets {
		digests[set.Digest()] = true
		pods += len(set)
	}
	return len(digests), pods
}

// at sets the revision of each finding.
func at(revision string, list []finding) []finding {
	for i := range list {
		list[i].Revision = revision
	}
	return list
}
