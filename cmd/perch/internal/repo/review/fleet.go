package review

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// Fleet is a revision that has been rendered for a list of targets.
type Fleet struct {
	// File is the parsed fleet file. It is the zero value if FileErr is set.
	File nodeselect.Fleet
	// FileErr is the reason why the fleet file is missing or invalid.
	FileErr error
	// Results has one element for each target: first the nodes, and then the overlays that none of them uses.
	Results []Result

	options       Options
	revision      Revision
	selection     selection
	batch         *render.Batch
	fileData      []byte
	isFileMissing bool
	// agents is the zero value unless Engine.Review has read the agent settings.
	agents agentSection
	// hasStalledKeys is true if the nodes wait for the encryption keys of this revision, and the next one reverts them.
	hasStalledKeys bool
}

// Result holds the manifests of a target, or the reason why it has none.
type Result struct {
	Target
	Manifests render.Manifests
	Err       error
}

// ReadFleetFile returns the fleet file of a tree, or the zero value if it is missing or invalid. Rendering reports the reason.
func ReadFleetFile(tree fs.FS) nodeselect.Fleet {
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		return nodeselect.Fleet{}
	}
	fleet, _ := nodeselect.Parse(data) //nolint:errcheck // An invalid fleet file yields the zero value.
	return fleet
}

// openFleet reads the fleet file of a revision.
func (e *Engine) openFleet(revision Revision) (*Fleet, error) {
	f := &Fleet{options: e.options, revision: revision, batch: e.builds.Beside(revision.Files)}
	data, err := fs.ReadFile(revision.Files, nodeselect.File)
	switch {
	case errors.Is(err, gitsrc.ErrDamagedCache):
		return nil, revision.wrapError(err)
	case errors.Is(err, fs.ErrNotExist):
		f.isFileMissing = true
		f.FileErr = newFleetFileError("fleet file not found at the root of the repository")
		if revision.dir != clusterdir.Root {
			f.FileErr = newFleetFileError("fleet file not found in " + revision.dir)
		}
	case err != nil:
		f.FileErr = newFleetFileError(err.Error())
	default:
		f.fileData = data
		f.File, f.FileErr = nodeselect.Parse(data)
	}
	return f, nil
}

func newFleetFileError(message string) error {
	return strictyaml.FileError{File: nodeselect.File, Problems: strictyaml.Problems{{Message: message}}}
}

// addResult renders a target. If isNew is true, only a later revision introduces the target, so it has no Pods unless
// this revision provides for it.
func (f *Fleet) addResult(ctx context.Context, target Target, isNew bool) error {
	manifests, err := f.renderTarget(ctx, target)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(err, gitsrc.ErrDamagedCache):
		return err
	case isNew && (!target.IsNode() || isUnconfiguredNodeError(err)):
		err = nil
	case !target.IsNode():
		err = suggestSampleVars(err)
	}
	f.Results = append(f.Results, Result{Target: target, Manifests: manifests, Err: err})
	return nil
}

// renderTarget takes the same steps as agent.RenderManifests, but shares the builds between targets.
func (f *Fleet) renderTarget(ctx context.Context, target Target) (render.Manifests, error) {
	overlays := []string{target.Overlay}
	if target.IsNode() {
		if f.FileErr != nil {
			return nil, f.FileErr
		}
		var err error
		if overlays, err = f.File.Select(target.Node); err != nil {
			return nil, err
		}
	}
	return f.batch.OverlaysWithVariables(ctx, overlays, target.Node.Name, f.File.Variables(target.Node))
}

// predates reports whether a later revision introduces a target.
func (f *Fleet) predates(target Target, later *Fleet) bool {
	if target.IsNode() {
		return later.listsNode(target.Node.Name) && !f.listsNode(target.Node.Name)
	}
	_, err := fs.Stat(f.revision.Files, target.Overlay)
	return errors.Is(err, fs.ErrNotExist)
}

func (f *Fleet) listsNode(name string) bool {
	_, isListed := f.File.FindNode(name)
	return isListed
}

// knowsNode reports whether the fleet file or the inventory lists a node.
func (f *Fleet) knowsNode(name string) bool {
	return f.listsNode(name) || slices.ContainsFunc(f.selection.nodes, func(n nodeselect.Node) bool { return n.Name == name })
}

// withOwnNodes returns a copy of an earlier revision whose inventory is its own list of nodes, instead of that of the later
// revision. Otherwise the effects of a changed list would appear to be old. The results stay as they are.
func (f *Fleet) withOwnNodes() *Fleet {
	if f.options.OverlaysOnly || f.options.InventoryFile != "" {
		return f
	}
	own := *f
	own.selection.nodes = nil
	for _, entry := range f.File.Nodes {
		own.selection.nodes = append(own.selection.nodes, nodeselect.Node{Name: entry.Name, Labels: entry.Labels})
	}
	return &own
}

// isComparable reports whether a change can start from a result. A node that no overlay selects runs no Pods, whereas any
// other error leaves a node on an earlier revision, which is unknown.
func (f *Fleet) isComparable(r Result) bool {
	isUnselected := f.isFileMissing || errors.As(r.Err, new(*nodeselect.NoMatchError))
	return r.Err == nil || (r.IsNode() && isUnselected)
}

// listValidResults returns the results that have no error.
func (f *Fleet) listValidResults() []Result {
	return slices.DeleteFunc(slices.Clone(f.Results), func(r Result) bool { return r.Err != nil })
}

// suggestSampleVars adds advice to the first undefined variable in err. It is meant for an overlay that was rendered
// without a real node.
func suggestSampleVars(err error) error {
	problems, _ := errors.AsType[render.Problems](err)
	i := slices.IndexFunc(problems, func(p render.Problem) bool { return p.UndefinedVariable != "" })
	if i < 0 {
		return err
	}
	problems = slices.Clone(problems) // A Batch returns the same problems for other nodes.
	problems[i].Message += fmt.Sprintf("; to check nodes that are not listed, pass a sample value with --var %s=VALUE", problems[i].UndefinedVariable)
	return problems
}

// isUnconfiguredNodeError reports whether err means only that the fleet file does not provide for a node: either no
// overlay matches it, or it lacks variables.
func isUnconfiguredNodeError(err error) bool {
	if problems, ok := errors.AsType[render.Problems](err); ok {
		return !slices.ContainsFunc(problems, func(p render.Problem) bool { return p.UndefinedVariable == "" })
	}
	return errors.As(err, new(*nodeselect.NoMatchError))
}
