package scaffold

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// findHome returns the overlay in which init may patch a node's Pods: its own, or a shared one that names the node, so that
// the node can move to an overlay on top of it. It returns "" if there is none.
func findHome(tree fs.FS, fleet nodeselect.Fleet, node nodeselect.Node, running render.Manifests) string {
	selected := selectOverlays(fleet, node)
	if slices.Contains(selected, ownOverlay(node.Name)) {
		return ownOverlay(node.Name)
	}
	named := slices.DeleteFunc(selected, func(overlay string) bool { return !isByName(*findEntry(fleet, overlay)) })
	return findBestOverlay(tree, named, running)
}

// findParent returns the shared overlay that a new node should use in addition to those that already select it, or "".
func findParent(tree fs.FS, fleet nodeselect.Fleet, selected []string, running render.Manifests) string {
	entries := slices.Clone(fleet.Overlays)
	slices.SortStableFunc(entries, func(a, b nodeselect.Overlay) int { return cmp.Compare(len(b.NodeNames), len(a.NodeNames)) })
	var candidates []string
	for _, entry := range entries {

		if isByName(entry) && !isOwnEntry(entry) {
			candidates = append(candidates, entry.Path)
		}
	}
	provided := readSources(tree, selected...)
	candidates = slices.DeleteFunc(append(candidates, EtcdBaseDir, baseDir, serverBaseDir), func(candidate string) bool {
		return slices.ContainsFunc(readSources(tree, candidate).pods, func(a sourcePod) bool {
			return slices.ContainsFunc(provided.pods, func(b sourcePod) bool { return a.namespace == b.namespace && a.name == b.name })
		})
	})
	// Pods that both roles run, such as exporters, must not draw a node to the base of the other role.
	rolePods := listRolePods(running)
	forRole := slices.DeleteFunc(slices.Clone(candidates), func(candidate string) bool { return readSources(tree, candidate).countPodsIn(rolePods) == 0 })
	return cmp.Or(findBestOverlay(tree, forRole, running), findBestOverlay(tree, candidates, running))
}

// findBestOverlay returns the first of the overlays that defines the most running Pods, or "" if none defines any.
func findBestOverlay(tree fs.FS, overlays []string, running render.Manifests) string {
	best := ""
	bestCount := 0
	for _, overlay := range overlays {
		if count := readSources(tree, overlay).countPodsIn(running); count > bestCount {
			best = overlay
			bestCount = count
		}
	}
	return best
}

// openOwnOverlay opens the node's own overlay. If the node has none, it returns an unsaved one on top of the overlay that
// the node uses or should use. placeNode decides whether it is needed.
func (i *importer) openOwnOverlay(fleet nodeselect.Fleet) (*overlay, error) {
	own := ownOverlay(i.node.Name)
	i.home = findHome(i.tree, fleet, i.node, i.running)
	siblings := slices.DeleteFunc(selectOverlays(fleet, i.node), func(overlay string) bool { return overlay == i.home })
	scratch := i.clone()
	switch exists := i.hasFile(edit.FindKustomization(i.tree, own)); {
	case i.home == own && !exists:
		return nil, newMissingOverlayError(own)
	case i.home != own && exists:
		return nil, newUnlistedOverlayError(own)
	case i.home != own:
		var resources []string
		if parent := cmp.Or(i.home, findParent(i.tree, fleet, siblings, i.running)); parent != "" {
			resources = []string{quoteYAMLPath(path.Join("../..", parent))}
		}
		scratch.putFile(path.Join(own, kustomizationFile), []byte(kustomizeHeader+formatList("resources", resources)))
	}
	o, err := openOverlay(&scratch, i.node.Name)
	if err != nil {
		return nil, err
	}
	o.siblings = siblings
	// An overlay that a person created without content is not init's to remove.
	i.mayRemoveOverlay = len(o.patches) > 0
	return o.in(i.Repository), nil
}

// readSources returns the inputs of the overlay and its siblings, even if the overlay is not saved yet.
func (o *overlay) readSources() sources {
	tree := o.repository.tree.withFile(o.kustomization.Name, o.kustomization.Original)
	return readSources(tree, append([]string{o.directory}, o.siblings...)...)
}

// placeNode lists the node's saved overlay in the fleet file. If the overlay adds nothing to a shared one, it is removed,
// and the node uses the shared one.
func (i *importer) placeNode(o *overlay) error {
	fleet, err := readFleet(i.tree)
	if err != nil {
		return err
	}
	target := o.directory
	if o.isEmpty() && i.home == "" {
		target = ""
	} else if parent := o.findSoleParent(); parent != "" && i.canRemoveOverlay(fleet) && i.canUse(fleet, parent) {
		target = parent
	}
	if target != o.directory {
		i.removeFile(o.kustomization.Name)
	}
	if target == i.home {
		return nil
	}
	return i.editFleet(func(f fleetEditor) error {
		if i.home == "" {
			return f.addEntry(target, i.node.Name, newSelectorNode(i.selector))
		}
		return f.moveEntry(i.home, target, i.node.Name)
	})
}

// findSoleParent returns the overlay that this one refers to, provided that it consists of nothing else and has no
// comment. Otherwise, it returns "".
func (o *overlay) findSoleParent() string {
	if len(o.patches) > 0 || len(o.resources) != 1 || len(o.kustomization.Comments) > 0 {
		return ""
	}
	for i := 0; i < len(o.kustomization.Root.Content); i += 2 {
		if !slices.Contains([]string{"apiVersion", "kind", "resources", "patches"}, o.kustomization.Root.Content[i].Value) {
			return ""
		}
	}
	tree := o.repository.tree
	if entries, err := fs.ReadDir(tree, o.directory); err != nil || len(entries) != 1 {
		return ""
	}
	if parent := path.Join(o.directory, o.resources[0].Value); o.repository.hasFile(edit.FindKustomization(tree, parent)) {
		return parent
	}
	return ""
}

// canRemoveOverlay reports whether the node's own overlay is init's to remove, and is used by no other node or overlay.
func (i *importer) canRemoveOverlay(fleet nodeselect.Fleet) bool {
	own := ownOverlay(i.node.Name)
	if i.home != own {
		return true // The overlay did not exist before the import.
	}
	return i.mayRemoveOverlay && !slices.ContainsFunc(fleet.Overlays, func(entry nodeselect.Overlay) bool {
		isOwn := entry.Path == own && isOwnEntry(entry)
		return !isOwn && slices.Contains(readSources(i.tree, entry.Path).directories, own)
	})
}

// canUse reports whether the node can be named in the entry of a shared overlay. The fleet file lists an overlay only once,
// so all of its nodes need the same selector.
func (i *importer) canUse(fleet nodeselect.Fleet, overlay string) bool {
	entry := findEntry(fleet, overlay)
	switch {
	case entry == nil || overlay == i.home:
		return true
	case !isByName(*entry):
		return false
	case i.home != "":
		return reflect.DeepEqual(entry.NodeSelector, findEntry(fleet, i.home).NodeSelector)
	case len(i.selector) > 0:
		return reflect.DeepEqual(entry.NodeSelector, &metav1.LabelSelector{MatchLabels: i.selector})
	case entry.NodeSelector == nil:
		return true
	}
	selector, err := metav1.LabelSelectorAsSelector(entry.NodeSelector)
	return err == nil && selector.Matches(labels.Set(i.node.Labels))
}

// quoteYAMLPath returns a relative path as a YAML scalar.
func quoteYAMLPath(name string) string {
	if plainScalarPattern.MatchString("a" + name) {
		return name
	}
	return quoteYAML(name)
}

func newUnlistedOverlayError(overlay string) error {
	return fmt.Errorf("%s already exists but is not listed in the fleet file (%s); add an entry to keep it, or move it elsewhere", overlay, nodeselect.File)
}

func newMissingOverlayError(overlay string) error {
	return fmt.Errorf("the fleet file (%s) already lists %s, which does not exist; remove that entry to add the node again", nodeselect.File, overlay)
}

// newConflictError describes a Pod that differs from the running one, in an overlay that init cannot patch for one node.
func newConflictError(m render.Manifest) error {
	return fmt.Errorf("%s already defines Pod %s for this node, but it differs from the running Pod; "+
		"make them identical, or restrict the overlay to other nodes in the fleet file (%s)", m.Overlay, m, nodeselect.File)
}
