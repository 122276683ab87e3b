package scaffold

import (
	"fmt"
	"maps"
	"slices"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
)

const emptyFleetFile = `# The fleet file assigns overlays to nodes, and defines the variables that manifests use as ${node.KEY}.
apiVersion: ` + nodeselect.APIVersion + `
kind: ` + nodeselect.Kind + `

` + agentsExample + `
overlays:
nodes: []
`

// agentsExample stands before the lists, so that whatever is appended to the file continues the last of them.
const agentsExample = `# Before production, uncomment these settings and fill them in; see "Production checklist" in perch's manual.
# Encrypt the files in secrets/ with SOPS, for the nodes' keys and for one key that you keep off the nodes.
#
# agents:
# - nodeSelector: {matchLabels: {node-role.kubernetes.io/control-plane: ""}}
#   backup:
#     recipients: [age1...] # the key that you keep off the nodes, which opens the backups if all nodes are lost
#     destinations:
#     - s3:
#         url: https://s3.example.com/BUCKET
#         accessKeyIDFile: secrets/s3-id.sops.txt
#         secretAccessKeyFile: secrets/s3-key.sops.txt
#       retention: {count: 30}
#   metrics: {listen: "127.0.0.1:9435"}
#   notifications:
#   - {urlFile: secrets/slack-url.sops.txt, format: slack}
`

// fleetEditor edits a valid fleet file. It preserves the rest of the file, including comments.
type fleetEditor struct{ *edit.YAMLFile }

// editFleet applies an edit to the fleet file. It returns an error if the result is invalid.
func (r *Repository) editFleet(change func(fleetEditor) error) error {
	file, err := edit.ReadYAMLFile(r.tree, nodeselect.File)
	if err != nil {
		return err
	}
	if err := change(fleetEditor{file}); err != nil {
		return err
	}
	if err := r.putYAMLFile(file); err != nil {
		return err
	}
	_, err = readFleet(r.tree)
	return err
}

// openCollection returns the list or mapping under a key, and creates it if it is missing or null.
func (f fleetEditor) openCollection(parent *kyaml.Node, key string, kind kyaml.Kind) (*kyaml.Node, error) {
	node := edit.FindValue(parent, key)
	if node == nil {
		node = &kyaml.Node{}
		parent.Content = append(parent.Content, edit.NewStringNode(key), node)
	}
	if err := f.checkUnshared(key, parent, node); err != nil {
		return nil, err
	}
	if len(node.Content) == 0 {
		// A comment after "key: []" would follow the last item of a block, so it moves to the key.
		if keyNode := parent.Content[edit.FindKey(parent, key)]; keyNode.LineComment == "" {
			keyNode.LineComment = node.LineComment
		}
		*node = kyaml.Node{Kind: kind, HeadComment: node.HeadComment, FootComment: node.FootComment}
	}
	return node, nil
}

// checkUnshared returns an error if an edit of the YAML nodes could affect other parts of the file.
func (f fleetEditor) checkUnshared(field string, nodes ...*kyaml.Node) error {
	for _, node := range nodes {
		if node.Anchor != "" || node.Kind == kyaml.AliasNode || edit.FindKey(node, "<<") >= 0 {
			return fmt.Errorf("%s line %d: %s: perch cannot edit YAML anchors and aliases; write the values out, and run the command again", f.Name, node.Line, field)
		}
	}
	return nil
}

// findListItem returns the item of a top-level list whose field has a value, or nil.
func (f fleetEditor) findListItem(list, field, value string) *kyaml.Node {
	for _, item := range edit.ListItems(f.Root, list) {
		if found := edit.FindValue(item, field); found != nil && found.Value == value {
			return item
		}
	}
	return nil
}

// addEntry makes an overlay apply to a node. selector is used only if the overlay is not listed yet, and may be nil.
func (f fleetEditor) addEntry(overlay, node string, selector *kyaml.Node) error {
	if entry := f.findListItem("overlays", "path", overlay); entry != nil {
		names, err := f.openCollection(entry, "nodeNames", kyaml.SequenceNode)
		if err != nil {
			return err
		}
		names.Content = append(names.Content, edit.NewStringNode(node))
		return nil
	}
	overlays, err := f.openCollection(f.Root, "overlays", kyaml.SequenceNode)
	if err != nil {
		return err
	}
	// Nodes are listed by name, so that an unlisted agent gets no control plane. A node can also move to an overlay of its
	// own, which a selector could not exclude.
	names := &kyaml.Node{Kind: kyaml.SequenceNode, Style: kyaml.FlowStyle, Content: []*kyaml.Node{edit.NewStringNode(node)}}
	entry := newMappingNode(edit.NewStringNode("path"), edit.NewStringNode(overlay), edit.NewStringNode("nodeNames"), names)
	if selector != nil {
		entry.Content = append(entry.Content, edit.NewStringNode("nodeSelector"), selector)
	}
	overlays.Content = append(overlays.Content, entry)
	return nil
}

// moveEntry moves a node from an overlay that names it to another one.
func (f fleetEditor) moveEntry(from, to, node string) error {
	entry := f.findListItem("overlays", "path", from)
	if entry == nil {
		return fmt.Errorf("%s: init cannot edit the entry of %s; write its values out, and run init again", f.Name, from)
	}
	names, err := f.openCollection(entry, "nodeNames", kyaml.SequenceNode)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(names.Content), func(name *kyaml.Node) bool { return name.Value == node })
	switch {
	case len(others) > 0:
		names.Content = others
	case f.findListItem("overlays", "path", to) == nil:
		edit.SetString(edit.FindValue(entry, "path"), to)
		return nil
	default:
		overlays := edit.FindValue(f.Root, "overlays")
		overlays.Content = slices.DeleteFunc(overlays.Content, func(item *kyaml.Node) bool { return item == entry })
	}
	return f.addEntry(to, node, edit.FindValue(entry, "nodeSelector"))
}

// addNode appends an entry to nodes.
func (f fleetEditor) addNode(name string, labels map[string]string) error {
	nodes, err := f.openCollection(f.Root, "nodes", kyaml.SequenceNode)
	if err != nil {
		return err
	}
	entry := newMappingNode(edit.NewStringNode("name"), edit.NewStringNode(name))
	if len(labels) > 0 {
		entry.Content = append(entry.Content, edit.NewStringNode("labels"), newLabelsNode(labels))
	}
	nodes.Content = append(nodes.Content, entry)
	return nil
}

// newSelectorNode returns a label selector that requires the labels, or nil if there are none.
func newSelectorNode(labels map[string]string) *kyaml.Node {
	if len(labels) == 0 {
		return nil
	}
	selector := newMappingNode(edit.NewStringNode("matchLabels"), newLabelsNode(labels))
	selector.Style = kyaml.FlowStyle
	return selector
}

func newLabelsNode(labels map[string]string) *kyaml.Node {
	node := &kyaml.Node{Kind: kyaml.MappingNode, Style: kyaml.FlowStyle}
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		node.Content = append(node.Content, edit.NewStringNode(key), edit.NewStringNode(labels[key]))
	}
	return node
}

func newMappingNode(keysAndValues ...*kyaml.Node) *kyaml.Node {
	return &kyaml.Node{Kind: kyaml.MappingNode, Content: keysAndValues}
}
