package scaffold

import (
	"cmp"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// This file converts the values of the layout that perch init generated in releases 0.1.0 and 0.2.0.

// generatedComments holds the start of each comment line that perch init has written to the component or to a values file.
var generatedComments = []string{
	"# Puts each node's values, which are in the values.yaml of its overlay,",
	"# found by their names, so ",
	"# text, with its quotes and comment: so each is held at both ends.",
	"# What is this node's alone. components/node-values puts it",
	"# Replaces PER-NODE in the base with the values from the values.yaml",
	"# matched by name, so you can add or remove others around them.",
	"# the item's text, including quotes and comments, so each pattern is anchored",
	"# Node-specific values. components/node-values substitutes them",
}

// userComments returns the comments of a file that perch init did not write.
func userComments(file *edit.YAMLFile) []string {
	return slices.DeleteFunc(slices.Clone(file.Comments), func(comment string) bool {
		return slices.ContainsFunc(generatedComments, func(start string) bool { return strings.HasPrefix(comment, start) })
	})
}

// legacyValues holds the values file of one node.
type legacyValues struct {
	node     string
	identity nodeselect.Vars
	data     *kyaml.Node // data is the mapping of the values. It is nil if the node has no values file.
	comments []string
}

// find returns a value, or false if the node has none because it does not run the Pod that uses it.
func (v legacyValues) find(key string) (string, bool) {
	node := edit.FindValue(v.data, key)
	if node == nil || node.Value == placeholder {
		return "", false
	}
	return node.Value, true
}

func (v legacyValues) hasComment(key string) bool {
	at := edit.FindKey(v.data, key)
	return at >= 0 && len(edit.CollectComments(newMappingNode(v.data.Content[at:at+2]...))) > 0
}

// convertValues replaces the component and the values files with references and variables.
func (c *converter) convertValues() error {
	slots, err := readSlots(c.tree)
	if err != nil {
		return err
	}
	component, err := edit.ReadYAMLFile(c.tree, componentFile)
	if err != nil {
		return err
	}
	var all []legacyValues
	for _, node := range c.nodes {
		values, err := c.takeValues(node)
		if err != nil {
			return err
		}
		all = append(all, values)
	}
	templates := c.chooseTemplates(all, slots)
	for _, source := range readSources(c.tree, append(c.fleet.OverlayPaths(), baseDir)...).pods {
		if err := c.replacePlaceholders(source, slots, templates); err != nil {
			return err
		}
	}
	c.removeFile(componentFile)
	return c.editFleet(func(f fleetEditor) error {
		if err := c.listNodes(f); err != nil {
			return err
		}
		addHeadComments(f.Root.Content[edit.FindKey(f.Root, "nodes")], userComments(component))
		var problems []error
		for _, values := range all {
			problems = append(problems, values.writeVariables(f, templates))
		}
		return errors.Join(problems...)
	})
}

// takeValues reads a node's values, and removes their file and the component from its overlay.
func (c *converter) takeValues(node Node) (legacyValues, error) {
	values := legacyValues{node: node.Name, identity: newIdentityVariables(node.Name, node.Manifests)}
	dir := ownOverlay(node.Name)
	kustomization, err := edit.ReadYAMLFile(c.tree, edit.FindKustomization(c.tree, dir))
	if err != nil {
		return values, err
	}
	remove := func(field, name string) {
		items := slices.DeleteFunc(edit.ListItems(kustomization.Root, field), func(item *kyaml.Node) bool { return path.Join(dir, item.Value) == name })
		kustomization.Root = edit.WithListItems(kustomization.Root, field, items)
	}
	remove("components", path.Dir(componentFile))
	if file, err := edit.ReadYAMLFile(c.tree, path.Join(dir, valuesFile)); err == nil && kyaml.NewRNode(file.Root).GetName() == valuesName {
		if file.HasMoreDocuments {
			return values, errors.New(file.Name + " has more than one YAML document; move the others to a file of their own, and run init again")
		}
		values.data = edit.FindValue(file.Root, "data")
		values.comments = userComments(file)
		remove("resources", file.Name)
		c.removeFile(file.Name)
	}
	return values, c.putYAMLFile(kustomization)
}

// chooseTemplates returns the text that stands for each key of the values files. A value that follows from the name and
// addresses of each node needs no variable of its own, unless it has a comment.
func (c *converter) chooseTemplates(all []legacyValues, slots []slot) map[string]string {
	keys := map[string]bool{}
	for _, s := range slots {
		keys[s.key] = true
	}
	for _, values := range all {
		for i := 0; values.data != nil && i < len(values.data.Content); i += 2 {
			if key := values.data.Content[i].Value; !keys[key] {
				keys[key] = false
			}
		}
	}
	taken := map[string]bool{nameVariable: true}
	for _, node := range c.fleet.Nodes {
		for key := range node.Vars {
			taken[key] = true
		}
	}
	templates := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if text, ok := findSharedTemplate(all, key, taken); ok && keys[key] {
			templates[key] = text
			continue
		}
		name := cmp.Or(toCamelCase(key), "value")
		name = chooseKey(name[:min(len(name), maxGeneratedKeyLength)], func(name string) bool { return taken[name] || addressKeyPattern.MatchString(name) })
		taken[name] = true
		templates[key] = render.Reference(name)
	}
	return templates
}

// findSharedTemplate returns a template that expands to each node's value of a key, using only names and addresses.
func findSharedTemplate(all []legacyValues, key string, taken map[string]bool) (string, bool) {
	var texts []string
	hasComment := false
	for _, values := range all {
		if value, ok := values.find(key); ok {
			texts = lists.AppendUnique(texts, insertReferences(value, values.identity))
		}
		hasComment = hasComment || values.hasComment(key)
	}
	if len(texts) != 1 || strings.HasSuffix(key, strings.TrimLeft(initialClusterFlag, "-")) {
		return "", false
	}
	t := parseTemplate(texts[0])
	isTaken := slices.ContainsFunc(t.keys, func(key string) bool { return key != nameVariable && taken[key] })
	return texts[0], len(t.keys) > 0 && !isTaken && (!hasComment || t.soleKey() != "")
}

// replacePlaceholders puts the templates into a Pod's slots, and escapes any text that would now be taken for a reference.
func (c *converter) replacePlaceholders(source sourcePod, slots []slot, templates map[string]string) error {
	file, err := edit.ReadYAMLFile(c.tree, source.file)
	if err != nil {
		return err
	}
	if c.fleet.Nodes == nil {
		walkStrings(file.Root, site{}, nil, func(node *kyaml.Node, _ site, _ []any) {
			for _, item := range stringNodes(node) {
				item.Value = render.Escape(item.Value)
			}
		})
	}
	for _, s := range slots {
		if s.podName() != source.namespace+"/"+source.name {
			continue
		}
		for _, found := range s.findNodes(kyaml.NewRNode(file.Root)) {
			if prefix, ok := strings.CutSuffix(found.YNode().Value, placeholder); ok {
				edit.SetString(found.YNode(), prefix+templates[s.key])
			}
		}
	}
	return c.putYAMLFile(file)
}

// listNodes adds an entry for each node that an overlay names, so that perch validate checks them all.
func (c *converter) listNodes(f fleetEditor) error {
	if _, err := f.openCollection(f.Root, "nodes", kyaml.SequenceNode); err != nil {
		return err
	}
	for _, entry := range c.fleet.Overlays {
		for _, name := range entry.NodeNames {
			if !isByName(entry) || f.findListItem("nodes", "name", name) != nil {
				continue
			}
			labels := c.findLabels(name, nil)
			if at := slices.IndexFunc(c.nodes, func(n Node) bool { return n.Name == name }); at >= 0 {
				labels = c.nodes[at].Labels
			}
			if err := f.addNode(name, labels); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeVariables sets the node's variables, and moves the comments of its values file to them or to its entry.
func (v legacyValues) writeVariables(f fleetEditor, templates map[string]string) error {
	vars := nodeselect.Vars{}
	origins := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(templates)) {
		value, hasValue := v.find(key)
		if !hasValue {
			continue
		}
		t := parseTemplate(templates[key])
		for _, name := range t.keys {
			vars[name] = v.identity[name]
		}
		if name := t.soleKey(); name != "" && (origins[name] == "" || v.hasComment(key)) {
			origins[name] = key
		}
		if name := t.soleKey(); name != "" {
			vars[name] = value
		}
	}
	delete(vars, nameVariable)
	comments := v.comments
	for _, name := range slices.SortedFunc(maps.Keys(vars), compareKeys) {
		if err := f.setVariable(v.node, name, vars[name], ""); err != nil {
			return err
		}
		if at := edit.FindKey(v.data, origins[name]); at >= 0 {
			mapping := f.findVariables(v.node)
			to := edit.FindKey(mapping, name)
			mapping.Content[to].HeadComment = v.data.Content[at].HeadComment
			mapping.Content[to+1].LineComment = v.data.Content[at+1].LineComment
			moved := edit.CollectComments(newMappingNode(mapping.Content[to : to+2]...))
			comments = slices.DeleteFunc(comments, func(comment string) bool { return slices.Contains(moved, comment) })
		}
	}
	addHeadComments(f.findListItem("nodes", "name", v.node), comments)
	return nil
}

func addHeadComments(node *kyaml.Node, comments []string) {
	if len(comments) > 0 {
		node.HeadComment = strings.TrimSpace(node.HeadComment + "\n" + strings.Join(comments, "\n"))
	}
}
