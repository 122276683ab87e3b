package scaffold

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/render"
)

// podVersions holds three versions of the Pods of the node that is being updated.
type podVersions struct {
	previous  render.Manifests // These are rendered from the repository before the update.
	unpatched render.Manifests // These are rendered without the generated patches.
	running   render.Manifests
}

// upgradePods applies a node's upgrade to shared Pods and reports whether any changed. It skips files that it cannot edit.
func (r *Repository) upgradePods(sources []sourcePod, node string, pods podVersions) bool {
	edited := false
	identity := newNodeIdentity(node, pods.running)
	for _, pod := range sources {
		name := render.FileName(pod.namespace, pod.name)
		previous := pods.previous.Of(name)
		unpatched := pods.unpatched.Of(name)
		running := pods.running.Of(name)
		isInAllVersions := previous != nil && unpatched != nil && running != nil
		if !isInAllVersions || unpatched.Digest == running.Digest {
			continue
		}
		file, err := edit.ReadYAMLFile(r.tree, pod.file)
		if err != nil {
			continue
		}
		versions, err := newFieldVersions(*previous, *unpatched, *running)
		if err != nil {
			continue
		}
		upgrader := podUpgrader{pod: unpatched.Pod, identity: identity}
		upgrader.upgrade(file.Root, "", versions)
		if data, err := file.Encode(file.Root); err == nil && !slices.Equal(data, file.Original) {
			r.putFile(pod.file, data)
			edited = true
		}
	}
	return edited
}

// fieldVersions holds the value of one field in each of the podVersions. A missing field is nil.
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

// podUpgrader applies an upgrade to a Pod of the base: it updates image tags, adds new fields and items, and removes
// kubeadm defaults that the node no longer has. Any other value may have been set by a user, so it is kept and the node's
// patch records the difference.
type podUpgrader struct {
	pod      *corev1.Pod
	identity nodeIdentity
}

func (u podUpgrader) upgrade(node *kyaml.Node, field string, v fieldVersions) {
	switch node.Kind {
	case kyaml.MappingNode:
		u.upgradeMapping(node, v)
	case kyaml.SequenceNode:
		u.upgradeList(node, field, v)
	case kyaml.ScalarNode:
		image, _ := v.running.(string)
		isDefinedInBase := field == "image" && v.unpatched == node.Value
		if isDefinedInBase && imageRepository(image) == imageRepository(node.Value) {
			edit.SetString(node, image)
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
		if value := edit.FindValue(node, key); value != nil {
			u.upgrade(value, key, child)
		} else if added := u.newSharedNode(child); added != nil {
			node.Content = append(node.Content, edit.NewStringNode(key), added)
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

// isPositionalArgument reports whether an item is an argument that is not of the form --flag=value. Such an argument may
// replace another one rather than extend the list.
func isPositionalArgument(item any) bool {
	word, isWord := item.(string)
	return isWord && flagPrefix(word) == ""
}

// newSharedNode returns a field as a YAML node if the upgrade added it and it is valid for all nodes, and nil otherwise.
func (u podUpgrader) newSharedNode(v fieldVersions) *kyaml.Node {
	isNew := v.previous == nil && v.unpatched == nil
	if !isNew || hasReference(v.running) || u.identity.isMentionedIn(fmt.Sprint(v.running)) {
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
