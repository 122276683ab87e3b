// Package scaffold makes a fleet repository from a node's manifests, so that taking them over restarts no Pod.
//
// What all nodes share goes into base, with the word PER-NODE where a value is one node's alone: its name, its address, and what holds
// one of them. Each node has an overlay with a list of its values (values.yaml), which components/node-values puts into the Pods of base. What
// else differs from base is a patch of that overlay; a Pod that cannot be told apart like this is in the overlay as a whole.
//
// Values do not become the downward API's $(HOST_IP), although that would make one file of many: it is another Pod for the kubelet,
// which would restart it. The repository's README says how to do that later.
//
// Nothing is written before it has been rendered and compared; see Repository.Write.
package scaffold

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// The folders and files of a repository.
const (
	baseFolder      = "base"
	componentFile   = "components/node-values/kustomization.yaml"
	overlaysFolder  = "overlays"
	readmeFile      = "README.md"
	kustomization   = "kustomization.yaml"
	valuesFile      = "values.yaml"
	baseFile        = baseFolder + "/" + kustomization
	kustomizeHeader = "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n"
)

//go:embed readme.md
var readme string

// Repository is a fleet repository that is not written yet, or what a node adds to one.
type Repository struct {
	Overlay         string            // the node's folder
	Values          map[string]string // values that only this node has
	PatchedPods     []string          // Pods that differ from base in more than the values
	OverlayOnlyPods []string          // Pods that only the overlay has
	AbsentPods      []string          // Pods of base that the node does not run
	PodsToStart     []string          // Pods that the repository has for this node, and that it does not run yet
	PendingPods     []string          // Pods that the node runs from another commit, and that stay as the repository has them
	IsUpdate        bool              // the repository had this node already
	BaseUpgraded    bool              // base has this node's upgrade now, and other nodes that do not are patched

	Omissions
	OmissionPatches []string // the files that remove omissions for this node

	files map[string][]byte // what is to be written, by path
	stale []string          // files that go
	tree  layered           // all of the repository
}

// Tree returns the whole repository as it will be.
func (r Repository) Tree() fs.FS { return r.tree }

// New makes a repository from the manifests of one node.
func New(ctx context.Context, node nodeselect.Node, manifests render.Manifests) (Repository, error) {
	files, all, err := newBase(node, manifests)
	if err != nil {
		return Repository{}, err
	}
	files[readmeFile] = []byte(readme)
	if files[nodeselect.File], err = withNode([]byte(fleetHead), path.Join(overlaysFolder, node.Name), node); err != nil {
		return Repository{}, err
	}
	return build(ctx, nil, files, node, all)
}

// newBase makes base from a node's Pods, with the component that puts nodes' values into it. It returns the files, and all Pods:
// those that do not fit into base come last.
func newBase(node nodeselect.Node, manifests render.Manifests) (files map[string][]byte, all render.Manifests, err error) {
	for _, m := range manifests {
		if err := checkCopyable(m); err != nil {
			return nil, nil, err
		}
	}
	shared, own, slots, err := divide(node, manifests)
	if err != nil {
		return nil, nil, err
	}
	files = map[string][]byte{}
	var names []string
	for _, m := range shared {
		names = append(names, m.File)
		if files[path.Join(baseFolder, m.File)], err = withPlaceholders(m, slots); err != nil {
			return nil, nil, err
		}
	}
	files[baseFile] = []byte(kustomizeHeader + list("resources", names))
	files[componentFile] = component(slots)
	return files, append(shared, own...), nil
}

// Add makes what a node adds to a repository of New: its overlay, and its entry in the fleet file. A node that is there already is updated;
// see renew. Nothing changes for other nodes. The overlay is for the node's labels; its agent may know more, by which other overlays are for
// it as well.
func Add(ctx context.Context, existing fs.FS, node nodeselect.Node, known map[string]string, manifests render.Manifests) (Repository, error) {
	if err := CheckGenerated(existing); err != nil {
		return Repository{}, err
	}
	overlay := path.Join(overlaysFolder, node.Name)
	data, err := fs.ReadFile(existing, nodeselect.File)
	if err != nil {
		return Repository{}, err
	}
	before, err := nodeselect.Parse(data)
	if err != nil {
		return Repository{}, err
	}
	named := slices.ContainsFunc(before.Overlays, func(o nodeselect.Overlay) bool { return o.Path == overlay })
	switch _, err := fs.Stat(existing, overlay); {
	case err == nil && named:
		return renew(ctx, existing, before, nodeselect.Node{Name: node.Name, Labels: known}, manifests)
	case err == nil:
		return Repository{}, fmt.Errorf("the repository has %s already, which %s does not name: add an entry for it to keep it, or move it away", overlay, nodeselect.File)
	case named:
		return Repository{}, fmt.Errorf("%s names %s already: remove that entry to add the node anew", nodeselect.File, overlay)
	}
	fleet, err := withNode(data, overlay, node)
	if err != nil {
		return Repository{}, err
	}
	rest, starts, err := otherOverlays(ctx, existing, before, nodeselect.Node{Name: node.Name, Labels: known}, manifests)
	if err != nil {
		return Repository{}, err
	}
	r, err := build(ctx, existing, map[string][]byte{nodeselect.File: fleet}, node, rest)
	r.PodsToStart = starts
	return r, err
}

// otherOverlays reads the overlays that apply to this node already, such as one for all nodes. It returns the Pods that still have to be
// added, and names those that are new to the node.
func otherOverlays(ctx context.Context, existing fs.FS, fleet nodeselect.Fleet, node nodeselect.Node, manifests render.Manifests) (rest render.Manifests, starts []string, err error) {
	overlays, err := fleet.Select(node)
	if none := new(nodeselect.NoMatchError); errors.As(err, &none) || err == nil && len(overlays) == 0 {
		return manifests, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	given, err := render.Overlays(ctx, existing, overlays, node.Name)
	if err != nil {
		return nil, nil, fmt.Errorf("%s has overlays for this node already: %w", nodeselect.File, err)
	}
	for _, m := range manifests {
		switch other := given.Of(m.File); {
		case other == nil:
			rest = append(rest, m)
		case other.Digest != m.Digest:
			return nil, nil, fmt.Errorf("%s gives this node Pod %s already, and another one than the one that runs; "+
				"make them the same, or have %s name the nodes that the overlay is for", other.Overlay, m, nodeselect.File)
		}
	}
	if len(rest) == 0 {
		return nil, nil, fmt.Errorf("%s gives this node all that it runs already, by %s: there is nothing to add", nodeselect.File, strings.Join(overlays, ", "))
	}
	for _, m := range given {
		if manifests.Of(m.File) == nil && !isStandIn(m) {
			starts = append(starts, m.String())
		}
	}
	return rest, starts, nil
}

// CheckGenerated returns an error if a folder is not a repository of New.
func CheckGenerated(tree fs.FS) error {
	for _, file := range []string{nodeselect.File, baseFile, componentFile} {
		if _, err := fs.Stat(tree, file); err != nil {
			return fmt.Errorf("this is no repository that perch init has made: %w", err)
		}
	}
	return nil
}

// build adds a node's overlay to what files and the existing tree hold together.
func build(ctx context.Context, existing fs.FS, files map[string][]byte, node nodeselect.Node, manifests render.Manifests) (Repository, error) {
	r := newRepository(existing, files, node.Name)
	if err := r.createOverlay(ctx, node.Name, manifests); err != nil {
		return r, err
	}
	err := r.describeOverlay(node.Name, manifests)
	return r, err
}

// describeOverlay fills in how the node's finished overlay differs from base.
func (r *Repository) describeOverlay(node string, running render.Manifests) error {
	o, err := openOverlay(r, node)
	if err != nil {
		return err
	}
	for _, entry := range o.patches {
		switch {
		case entry.isRemoval:
			addOnce(&r.AbsentPods, entry.pod)
		case entry.isGeneratedFile():
			addOnce(&r.PatchedPods, entry.pod)
		}
		if entry.patch.isOmissions {
			r.OmissionPatches = append(r.OmissionPatches, entry.file)
		}
	}
	for _, m := range running {
		for _, resource := range o.resources {
			document, err := readYAMLFile(r.tree, path.Join(r.Overlay, resource.Value))
			if err != nil {
				continue // a directory, such as base
			}
			if pod := kyaml.NewRNode(document.root); isPod(pod) && pod.GetName() == m.Name && pod.GetNamespace() == m.Namespace {
				addOnce(&r.OverlayOnlyPods, m.String())
			}
		}
	}
	return nil
}
