package scaffold

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
)

// editNodeEntries edits the list of nodes, and the names in overlays, rollout groups and maintenance windows.
func (e *nodeEditor) editNodeEntries(context.Context) error {
	return e.editFleet(func(f fleetEditor) error {
		if removed := f.findListItem("nodes", "name", e.Removed); removed != nil {
			removeListItem(f.Root, "nodes", removed)
		}
		rollout := edit.FindValue(f.Root, "rollout")
		type selectorList struct {
			parent *kyaml.Node
			key    string
		}
		selectorLists := []selectorList{{f.Root, "overlays"}, {rollout, "groups"}, {f.Root, "windows"}}
		if e.hasNamedAgentSettings() {
			selectorLists = append(selectorLists, selectorList{f.Root, "agents"})
		}
		for _, list := range selectorLists {
			for _, entry := range edit.ListItems(list.parent, list.key) {
				isUnused, err := e.editNodeNames(f, list.key, entry)
				if err != nil {
					return err
				}
				if isUnused { // Without any name, its selector would match other nodes.
					removeListItem(list.parent, list.key, entry)
				}
			}
		}
		if at := edit.FindKey(f.Root, "rollout"); at >= 0 && len(rollout.Content) == 0 {
			f.Root.Content = slices.Delete(f.Root.Content, at, at+2)
		}
		if e.Added.Name == "" {
			return nil
		}
		return e.addNodeEntry(f)
	})
}

// hasNamedAgentSettings reports whether agent settings select nodes by name. Otherwise they need no edit, and may have anchors.
func (e *nodeEditor) hasNamedAgentSettings() bool {
	fleet, _ := readFleet(e.tree) //nolint:errcheck // selectNodes has read the file.
	var entries []nodeselect.Nodes
	if json.Unmarshal(fleet.Agents, &entries) != nil {
		return false // The section is missing, or perch validate reports it.
	}
	return slices.ContainsFunc(entries, func(entry nodeselect.Nodes) bool { return len(entry.NodeNames) > 0 })
}

func removeListItem(parent *kyaml.Node, key string, item *kyaml.Node) {
	*parent = *edit.WithListItems(parent, key, slices.DeleteFunc(edit.ListItems(parent, key), func(other *kyaml.Node) bool { return other == item }))
}

// editNodeNames lets an entry match the new node if it matches all its models, and reports whether the entry has lost its last name.
func (e *nodeEditor) editNodeNames(f fleetEditor, list string, entry *kyaml.Node) (isUnused bool, err error) {
	names := edit.FindValue(entry, "nodeNames")
	if names == nil {
		return false, f.checkUnshared(list, entry)
	}
	if err := f.checkUnshared("nodeNames", append([]*kyaml.Node{entry, names}, names.Content...)...); err != nil || len(names.Content) == 0 {
		return false, err
	}
	matches := func(node nodeselect.Node) bool {
		return slices.ContainsFunc(names.Content, func(pattern *kyaml.Node) bool {
			isMatch, _ := path.Match(pattern.Value, node.Name) // The fleet file is valid.
			return isMatch
		})
	}
	unmatched := len(slices.DeleteFunc(slices.Clone(e.models), matches))
	names.Content = slices.DeleteFunc(names.Content, func(name *kyaml.Node) bool { return name.Value == e.Removed })
	switch {
	case e.Added.Name == "" || matches(e.Added):
	case unmatched == 0:
		names.Content = append(names.Content, edit.NewStringNode(e.Added.Name))
	case unmatched < len(e.models):
		e.notes = append(e.notes, fmt.Sprintf("%s line %d: this entry of %s names only some %s; add %s if it belongs there", f.Name, names.Line, list, e.describeRole(), e.Added.Name))
	}
	return len(names.Content) == 0, nil
}

func (e *nodeEditor) addNodeEntry(f fleetEditor) error {
	if err := e.inherit(); err != nil {
		return err
	}
	if err := f.addNode(e.Added.Name, e.Added.Labels); err != nil {
		return err
	}
	for _, key := range append([]string{addressKey}, slices.Sorted(maps.Keys(e.Added.Vars))...) {
		if err := f.setVariable(e.Added.Name, key, e.Added.Vars[key], ""); err != nil {
			return err
		}
	}
	return nil
}
