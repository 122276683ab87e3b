package scaffold

import (
	"cmp"
	"context"
	"slices"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/internal/lists"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// inlineVariables replaces generated variables with their values if the import has made all nodes agree on them. After the
// last node's upgrade, the base therefore has plain image tags again.
func (i *importer) inlineVariables(ctx context.Context, sources sources) error {
	if len(i.changedVariables) == 0 {
		return nil
	}
	fleet, err := readFleet(i.tree)
	if err != nil {
		return err
	}
	references := countReferences(i.tree)
	// Nodes without an entry have their own values in their agent configuration.
	candidates := slices.DeleteFunc(sources.pods, func(source sourcePod) bool {
		return source.findIn(i.running) == nil || hasUnlistedUsers(i.tree, fleet, source.file)
	})
	tryTogether(candidates, func(pods []sourcePod) bool {
		attempt := i.clone()
		in := inliner{fleet: fleet, references: references, changed: i.changedVariables}
		for _, source := range pods {
			if err := in.inline(&attempt, source.file, *source.findIn(i.running)); err != nil {
				return false
			}
		}
		if !in.hasEdited {
			return true
		}
		if before, err := i.renderFleet(ctx); err != nil || !attempt.preserves(ctx, before) {
			return false
		}
		i.tree = attempt.tree
		i.BaseUpgraded = i.BaseUpgraded || (in.hasEditedImage && i.IsUpdate)
		return true
	})
	return ctx.Err()
}

// inliner replaces the variables in the sources of Pods.
type inliner struct {
	fleet      nodeselect.Fleet
	references map[string]int
	changed    map[string]string

	hasEdited      bool
	hasEditedImage bool
}

func (in *inliner) inline(r *Repository, source string, pod render.Manifest) error {
	file, err := edit.ReadYAMLFile(r.tree, source)
	if err != nil {
		return err
	}
	hasCandidate := false
	walkStrings(file.Root, site{pod: pod}, nil, func(node *kyaml.Node, at site, _ []any) {
		for _, item := range stringNodes(node) {
			_, isShared := in.findSharedText(parseTemplate(item.Value), at)
			hasCandidate = hasCandidate || isShared
		}
	})
	if !hasCandidate {
		return nil // Editing the fleet file is slow for many nodes.
	}
	err = r.editFleet(func(f fleetEditor) error {
		walkStrings(file.Root, site{pod: pod}, nil, func(node *kyaml.Node, at site, _ []any) {
			for _, item := range slices.Clone(stringNodes(node)) {
				t := parseTemplate(item.Value)
				text, ok := in.findSharedText(t, at)
				if !ok || f.hasComment(t.trailingKey()) {
					continue
				}
				f.removeVariable(t.trailingKey())
				edit.SetString(item, text)
				if text == "" {
					node.Content = slices.DeleteFunc(node.Content, func(other *kyaml.Node) bool { return other == item })
				}
				in.hasEdited = true
				in.hasEditedImage = in.hasEditedImage || at.field() == "image"
			}
		})
		return nil
	})
	if err != nil {
		return err
	}
	return r.putYAMLFile(file)
}

// findSharedText returns the text that can replace a template for all nodes. It may refer to their names and addresses.
func (in *inliner) findSharedText(t template, at site) (string, bool) {
	key := t.trailingKey()
	previous, isChanged := in.changed[key]
	if !isChanged || in.references[key] != 1 {
		return "", false
	}
	var literals, templates []string
	var users []nodeselect.Vars
	sample := t.literals[0] + previous
	for _, node := range in.fleet.Nodes {
		vars := in.fleet.Variables(node)
		if text, isDefined := t.expand(vars); isDefined {
			literals = lists.AppendUnique(literals, render.Escape(text))
			templates = lists.AppendUnique(templates, insertReferences(text, vars))
			sample = cmp.Or(text, sample)
			users = append(users, vars)
		}
	}
	switch {
	case !at.isGeneratedName(key, sample), at.isMembershipFlag(sample):
		return "", false
	case len(users) == 1 && !at.isNameLike():
		text, _ := t.expand(users[0])
		return at.guessTemplate(text, users[0]), true
	case len(templates) == 1 && !at.isNameLike():
		return templates[0], true
	case len(literals) == 1:
		return literals[0], true
	}
	return "", false
}
