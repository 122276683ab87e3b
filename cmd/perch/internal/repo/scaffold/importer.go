package scaffold

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/labels"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/podcheck"
	"github.com/perch-gitops/perch/sync/standin"
)

// controlPlaneLabel is the label that perch setup gives to the agent of a node with an API server.
const controlPlaneLabel = "node-role.kubernetes.io/control-plane"

// importer makes a repository with node variables render the Pods that one node runs.
type importer struct {
	*Repository
	node     nodeselect.Node
	selector map[string]string
	running  render.Manifests

	// isNewRepository is true if the repository holds only the values of the nodes that are imported with this one.
	isNewRepository bool

	home             string // home is the result of findHome before the import.
	mayRemoveOverlay bool
	// changedVariables holds the node's previous value of each variable that the import has changed or added.
	changedVariables map[string]string
}

func newImporter(r *Repository, node Node) *importer {
	return &importer{Repository: r, node: node.Node, selector: node.Selector, running: node.Manifests, changedVariables: map[string]string{}}
}

// run expresses each difference between the repository and the node in the simplest way: by the value of an existing
// variable, by a new variable, or by a patch. It then moves to the base the values that the nodes have come to agree on.
// The caller must call tryUpgradeBase to do the same for patches.
func (i *importer) run(ctx context.Context) error {
	o, err := i.openNode()
	if err != nil {
		return err
	}
	previous, err := i.renderPrevious(ctx, o)
	if err != nil {
		return err
	}
	adopted := i.recordPending(previous, i.running)
	changed, err := i.updateVariables(ctx, o, previous, adopted)
	if err != nil {
		return err
	}
	if err := i.selectPods(ctx, o, previous, adopted); err != nil {
		return err
	}
	unpatched, err := o.renderUnpatched(ctx)
	if err != nil {
		return explainRenderError(err, i.node.Name)
	}
	i.addMissing(previous, adopted, nil)
	i.addMissing(unpatched, adopted, i.isOwnValue)
	if err := i.splitPods(ctx, o, o.readSources(), unpatched, changed); err != nil {
		return err
	}
	if unpatched, err = i.saveOverlay(ctx, o, changed, adopted); err != nil {
		return err
	}
	if err := i.recordReplaced(ctx, adopted); err != nil {
		return err
	}
	if err := i.inlineVariables(ctx, o.readSources()); err != nil {
		return err
	}
	if previous != nil && o.countChanges() > 0 {
		i.upgrade = &podVersions{previous: previous, unpatched: unpatched, running: adopted}
	}
	return nil
}

// isOwnValue reports whether a new node is expected to have another value than the repository. In a new repository, the
// first node's values are no more correct than those of the others.
func (i *importer) isOwnValue(desired, running string) bool {
	if i.IsUpdate || running == "" {
		return false
	}
	return i.isNewRepository || newNodeIdentity(i.node.Name, i.running).isOwnValue(desired, running)
}

// openNode lists the node in the fleet file if it is not there yet, and opens its overlay.
func (i *importer) openNode() (*overlay, error) {
	fleet, err := readFleet(i.tree)
	if err != nil {
		return nil, err
	}
	i.node = WithListedLabels(i.tree, i.node)
	_, isListed := fleet.FindNode(i.node.Name)
	if !isListed {
		i.node.Labels = labels.Merge(defaultLabels(i.running), i.node.Labels)
		if err := i.editFleet(func(f fleetEditor) error { return f.addNode(i.node.Name, i.node.Labels) }); err != nil {
			return nil, err
		}
	}
	i.Node = i.node
	if err := i.addRoleBase(fleet); err != nil {
		return nil, err
	}
	o, err := i.openOwnOverlay(fleet)
	if err != nil {
		return nil, err
	}
	i.IsUpdate = i.home != "" || (isListed && o.isEmpty() && len(o.siblings) > 0)
	return o, nil
}

// defaultLabels returns the labels that perch setup will give to a node that runs these Pods.
func defaultLabels(running render.Manifests) map[string]string {
	if _, _, found := controlplane.FindAmong(running.ListPods(), controlplane.APIServer); found {
		return map[string]string{controlPlaneLabel: ""}
	}
	return map[string]string{}
}

// renderPrevious returns the Pods that the repository has for the node, or nil if the node is new or still lacks variables.
func (i *importer) renderPrevious(ctx context.Context, o *overlay) (render.Manifests, error) {
	if !i.IsUpdate {
		return nil, nil
	}
	previous, err := o.render(ctx, o.patches)
	if err != nil && findUndefinedVariable(err) == "" {
		return nil, fmt.Errorf("%w; correct the repository, and run init again", err)
	}
	return previous, nil
}

// updateVariables sets the node's existing variables, and returns the Pods that may differ from the repository.
func (i *importer) updateVariables(ctx context.Context, o *overlay, previous, adopted render.Manifests) (render.Manifests, error) {
	changed := slices.DeleteFunc(slices.Clone(adopted), func(m render.Manifest) bool {
		old := previous.Of(m.File)
		return old != nil && old.Digest == m.Digest
	})
	if previous != nil {
		o.pinRequiredPatches(ctx, previous)
	}
	if len(changed) == 0 {
		return nil, nil
	}
	if err := i.inferVariables(o.readSources(), adopted); err != nil {
		return nil, err
	}
	if len(i.changedVariables) > 0 {
		return adopted, nil
	}
	return changed, nil
}

// selectPods includes the Pods that the node runs, and decides for each other Pod whether the node should start it.
func (i *importer) selectPods(ctx context.Context, o *overlay, previous, adopted render.Manifests) error {
	for _, m := range adopted {
		o.includePod(m)
	}
	desired := previous
	if desired == nil {
		var err error
		if desired, err = i.renderForNewNode(ctx, o); err != nil {
			return cmp.Or(i.checkSiblings(o), explainRenderError(err, i.node.Name))
		}
	}
	for _, m := range desired {
		isPatchable := m.Overlay == o.directory
		switch {
		case i.running.Of(m.File) != nil, standin.IsStandIn(m.Pod):
		case isPatchable && (!i.IsUpdate || isControlPlane(m)):
			o.excludePod(m.Namespace, m.Name)
		case isControlPlane(m):
			return newControlPlaneError(m.Overlay, m)
		default:
			// After a disk replacement, the node lacks the Pods that exist only in the repository.
			i.PodsToStart = append(i.PodsToStart, m.String())
		}
	}
	return nil
}

// renderForNewNode renders the overlay. The node has no variables for a Pod that it does not run, so such Pods are excluded
// if rendering fails with them.
func (i *importer) renderForNewNode(ctx context.Context, o *overlay) (render.Manifests, error) {
	set, err := o.render(ctx, o.userPatches())
	if err == nil {
		return set, nil
	}
	alone := *o
	alone.siblings = nil
	for _, pod := range alone.readSources().pods {
		isStandIn := pod.document.GetAnnotations()[podcheck.StandsInForAnnotation] != ""
		if pod.findIn(i.running) == nil && !isStandIn {
			o.excludePod(pod.namespace, pod.name)
		}
	}
	return o.render(ctx, o.userPatches())
}

// checkSiblings returns an error if another overlay of the node has a control-plane Pod that the node does not run.
func (i *importer) checkSiblings(o *overlay) error {
	for _, sibling := range o.siblings {
		for _, pod := range readSources(i.tree, sibling).pods {
			data, _ := fs.ReadFile(i.tree, pod.file)
			if m, err := render.Parse(pod.file, data); err == nil && isControlPlane(m) && pod.findIn(i.running) == nil {
				return newControlPlaneError(sibling, m)
			}
		}
	}
	return nil
}

func newControlPlaneError(overlay string, m render.Manifest) error {
	return fmt.Errorf("%s would start the control-plane Pod %s, which this node does not run; "+
		"restrict the overlay to other nodes in the fleet file (%s), and run init again", overlay, m, nodeselect.File)
}

// saveOverlay patches the changed Pods, checks that the node gets all adopted ones, and keeps the overlay if it is needed. It
// returns the Pods as rendered without generated patches.
func (i *importer) saveOverlay(ctx context.Context, o *overlay, changed, adopted render.Manifests) (render.Manifests, error) {
	unpatched, err := o.renderUnpatched(ctx)
	if err != nil {
		return nil, err
	}
	if err := i.patchPods(ctx, o, o.readSources(), unpatched, changed); err != nil {
		return nil, err
	}
	if err := o.save(ctx, adopted); err != nil {
		return nil, err
	}
	return unpatched, i.placeNode(o)
}

// recordReplaced reports the values that variables have replaced in earlier imports, for as long as they are not restored.
func (i *importer) recordReplaced(ctx context.Context, adopted render.Manifests) error {
	replaced, err := readReplacedValues(i.tree, i.node.Name)
	if err != nil || len(replaced) == 0 {
		return err
	}
	fleet, err := readFleet(i.tree)
	if err != nil {
		return err
	}
	vars := fleet.Variables(i.node)
	maps.Copy(vars, replaced)
	if restored, err := i.tree.cache.render(ctx, i.tree, selectOverlays(fleet, i.node), i.node.Name, vars); err == nil {
		i.addMissing(restored, adopted, nil)
	}
	return nil
}

// findUndefinedVariable returns the key of a variable whose absence has caused a render error, or "".
func findUndefinedVariable(err error) string {
	problems, _ := errors.AsType[render.Problems](err)
	for _, problem := range problems {
		if problem.UndefinedVariable != "" {
			return problem.UndefinedVariable
		}
	}
	return ""
}

func explainRenderError(err error, node string) error {
	if key := findUndefinedVariable(err); key != "" {
		return fmt.Errorf("%w\ninit cannot read the value of %s from the node's manifests; "+
			"set it in an entry for %s under nodes in the fleet file (%s), and run init again", err, key, node, nodeselect.File)
	}
	return fmt.Errorf("render the repository with this node's variables: %w", err)
}
