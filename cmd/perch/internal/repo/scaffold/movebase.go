package scaffold

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// podVersions are the Pods of the node that is being updated.
type podVersions struct {
	previous  render.Manifests // as the repository had them
	unpatched render.Manifests // the same without generated patches
	running   render.Manifests
}

// moveBase returns the repository with the node's upgrade in base, or nil if base stays. While few nodes are upgraded, these have patches.
// Base moves once it takes smaller patches to keep the other nodes as they are, so the last upgrade leaves none.
func (r *Repository) moveBase(ctx context.Context, others nodeselect.Fleet, node string, pods podVersions) *Repository {
	moved := r.clone()
	if !moved.upgradeBase(node, pods) {
		return nil
	}
	own := nodeselect.Overlay{Path: r.Overlay}
	own.NodeNames = []string{node}
	growth := 0
	for _, entry := range append([]nodeselect.Overlay{own}, others.Overlays...) {
		name := path.Base(entry.Path)
		before, err := render.Overlays(ctx, r.tree, []string{entry.Path}, name)
		if err != nil {
			return nil
		}
		if entry.Path == path.Join(overlaysFolder, name) && slices.Equal(entry.NodeNames, []string{name}) {
			added, err := r.rebaseOverlay(ctx, &moved, name, before)
			if err != nil {
				return nil
			}
			growth += added
		}
		after, err := render.Overlays(ctx, moved.tree, []string{entry.Path}, name)
		if err != nil || after.Digest() != before.Digest() {
			return nil
		}
	}
	if growth >= 0 {
		return nil
	}
	moved.BaseUpgraded = true
	return &moved
}

// rebaseOverlay patches a node's overlay in moved so that it renders the same Pods as in r. It returns by how many changes its patches grow.
func (r *Repository) rebaseOverlay(ctx context.Context, moved *Repository, node string, pods render.Manifests) (int, error) {
	o, err := openOverlay(r, node)
	if err != nil {
		return 0, err
	}
	before := o.countChanges()
	o.pinDependedOnPatches(ctx, pods)
	o.repository = moved
	unpatched, err := o.renderUnpatched(ctx)
	if err != nil {
		return 0, err
	}
	if err := o.adopt(unpatched, pods); err != nil {
		return 0, err
	}
	if err := o.save(ctx, pods); err != nil {
		return 0, err
	}
	if o, err = openOverlay(moved, node); err != nil {
		return 0, err
	}
	return o.countChanges() - before, nil
}

// upgradeBase edits the Pods of base in place, and reports whether any changed. A file that cannot be edited stays as it is.
func (r *Repository) upgradeBase(node string, pods podVersions) bool {
	edited := false
	marks := newIdentity(node, pods.running)
	for _, pod := range podsOfBase(r.tree) {
		name := render.FileName(pod.namespace, pod.name)
		previous, unpatched, running := pods.previous.Of(name), pods.unpatched.Of(name), pods.running.Of(name)
		if previous == nil || unpatched == nil || running == nil || unpatched.Digest == running.Digest {
			continue
		}
		file, err := readYAMLFile(r.tree, pod.file)
		if err != nil {
			continue
		}
		versions, err := newFieldVersions(*previous, *unpatched, *running)
		if err != nil {
			continue
		}
		upgrader := podUpgrader{pod: unpatched.Pod, marks: marks}
		upgrader.upgrade(file.root, "", versions)
		if data, err := file.encode(file.root); err == nil && !slices.Equal(data, file.original) {
			r.putFile(pod.file, data)
			edited = true
		}
	}
	return edited
}

// fieldVersions is one field in each of podVersions; nil where it is missing.
type fieldVersions struct{ previous, unpatched, running any }

func newFieldVersions(previous, unpatched, running render.Manifest) (versions fieldVersions, err error) {
	if versions.previous, err = sourceDocument(previous); err != nil {
		return versions, err
	}
	if versions.unpatched, err = sourceDocument(unpatched); err != nil {
		return versions, err
	}
	versions.running, err = restoreReferences(unpatched, running)
	return versions, err
}

// podUpgrader applies an upgrade to a Pod of base: new image tags, new fields and items, and the removal of kubeadm's own flags and volumes.
// Any other value may be a person's, so it stays, and the node's patch holds the difference.
type podUpgrader struct {
	pod   *corev1.Pod
	marks identity
}

func (u podUpgrader) upgrade(node *kyaml.Node, field string, v fieldVersions) {
	switch node.Kind {
	case kyaml.MappingNode:
		u.upgradeMapping(node, v)
	case kyaml.SequenceNode:
		u.upgradeList(node, field, v)
	case kyaml.ScalarNode:
		image, _ := v.running.(string)
		isWrittenHere := field == "image" && v.unpatched == node.Value
		if isWrittenHere && imageRepository(image) == imageRepository(node.Value) {
			setString(node, image)
		}
	}
}

// imageRepository returns an image reference without its tag and digest.
func imageRepository(image string) string {
	image, _, _ = strings.Cut(image, "@")
	registry, name := path.Split(image)
	name, _, _ = strings.Cut(name, ":")
	return registry + name
}

func (u podUpgrader) upgradeMapping(node *kyaml.Node, v fieldVersions) {
	for _, key := range slices.Sorted(maps.Keys(asMap(v.running))) {
		child := fieldVersions{previous: asMap(v.previous)[key], unpatched: asMap(v.unpatched)[key], running: asMap(v.running)[key]}
		if value := findValue(node, key); value != nil {
			u.upgrade(value, key, child)
		} else if added := u.newSharedNode(child); added != nil {
			node.Content = append(node.Content, newStringNode(key), added)
		}
	}
}

func (u podUpgrader) upgradeList(node *kyaml.Node, field string, v fieldVersions) {
	var items []any
	if err := node.Decode(&items); err != nil || len(items) != len(node.Content) {
		return
	}
	lookUp := func(list, item any) any {
		if at := findItem(field, asList(list), item); at >= 0 {
			return asList(list)[at]
		}
		return nil
	}
	for i := len(items) - 1; i >= 0; i-- {
		if lookUp(v.running, items[i]) == nil && isKubeadmDefault(u.pod, field, items[i]) {
			items = slices.Delete(items, i, i+1)
			node.Content = slices.Delete(node.Content, i, i+1)
		}
	}
	next := 0
	for _, item := range asList(v.running) {
		child := fieldVersions{previous: lookUp(v.previous, item), unpatched: lookUp(v.unpatched, item), running: item}
		if at := findItem(field, items, item); at >= 0 {
			u.upgrade(node.Content[at], field, child)
			next = at + 1
		} else if added := u.newSharedNode(child); added != nil && !isPositionalArgument(item) {
			items = slices.Insert(items, next, item)
			node.Content = slices.Insert(node.Content, next, added)
			next++
		}
	}
}

// isPositionalArgument reports whether an item is a word other than --flag=value. It may replace another word rather than add to the list.
func isPositionalArgument(item any) bool {
	word, isWord := item.(string)
	return isWord && !flagPattern.MatchString(word)
}

// newSharedNode returns a field as YAML if the upgrade has added it and it suits all nodes; otherwise nil.
func (u podUpgrader) newSharedNode(v fieldVersions) *kyaml.Node {
	isNew := v.previous == nil && v.unpatched == nil
	if !isNew || refers(v.running) || u.marks.isMentionedIn(fmt.Sprint(v.running)) {
		return nil
	}
	text, err := yaml.Marshal(v.running)
	if err != nil {
		return nil
	}
	parsed, err := kyaml.Parse(string(text))
	if err != nil {
		return nil
	}
	return parsed.YNode()
}
