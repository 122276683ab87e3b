package scaffold

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// splitPods turns the strings in which the running Pods differ from the desired ones into variables. It leaves a Pod's
// source unchanged if the edit would affect another node, for example because that node patches the Pod by list index.
func (i *importer) splitPods(ctx context.Context, o *overlay, sources sources, desired, running render.Manifests) error {
	different := slices.DeleteFunc(slices.Clone(running), func(m render.Manifest) bool {
		_, hasSource := sources.findPod(m)
		return !hasSource || desired.Of(m.File) == nil || desired.Of(m.File).Digest == m.Digest
	})
	if len(different) == 0 {
		return nil
	}
	// Most nodes only set variables that exist, which cannot affect other nodes, so those are rendered only on demand.
	var renderErr error
	before := i.clone()
	others := sync.OnceValue(func() renderedFleet {
		var all renderedFleet
		all, renderErr = before.renderFleet(ctx)
		return all.without(i.node.Name)
	})
	tryTogether(different, func(pods []render.Manifest) bool {
		attempt := i.clone()
		changed := map[string]string{}
		var edited render.Manifests
		for _, m := range pods {
			source, _ := sources.findPod(m)
			want := *desired.Of(m.File)
			s, err := i.newSplitter(attempt.tree, source.file, want, others)
			if err != nil || s.split(&attempt, source.file, want, m) != nil {
				return false
			}
			if len(s.changed) > 0 {
				edited = append(edited, want)
				maps.Copy(changed, s.changed)
			}
		}
		if len(edited) == 0 {
			return true
		}
		set, err := o.in(&attempt).render(ctx, o.userPatches())
		hasNoEffect := func(old render.Manifest) bool {
			return set.Of(old.File) == nil || set.Of(old.File).Digest == old.Digest
		}
		if err != nil || slices.ContainsFunc(edited, hasNoEffect) {
			return false
		}
		hasEditedSource := len(attempt.NewVariables) > len(i.NewVariables)
		if hasEditedSource && !attempt.preserves(ctx, others()) {
			return false
		}
		*i.Repository = attempt
		maps.Copy(i.changedVariables, changed)
		return true
	})
	return renderErr
}

// tryTogether calls try with all items, and if that fails, with each item alone. Checking an edit renders every node, so
// one check for all edits is much faster.
func tryTogether[T any](items []T, try func([]T) bool) {
	if try(items) || len(items) == 1 {
		return
	}
	for _, item := range items {
		try([]T{item})
	}
}

// splitter edits the source of one Pod and the fleet file, such that one node gets its own values and the others keep theirs.
type splitter struct {
	node       string
	isNewNode  bool
	isOwnValue func(desired, running string) bool
	vars       nodeselect.Vars
	listed     []nodeselect.Node // listed holds the entries of the fleet file.
	// others returns the other nodes that run the Pod, with all their variables.
	others           func() []nodeselect.Node
	hasUnlistedUsers bool
	references       map[string]int
	definedKeys      map[string]bool

	fleet   fleetEditor
	newKeys []string
	changed map[string]string // changed holds the node's previous value of each variable that was set.
	err     error
}

func (i *importer) newSplitter(tree fs.FS, file string, pod render.Manifest, rendered func() renderedFleet) (*splitter, error) {
	fleet, err := readFleet(tree)
	if err != nil {
		return nil, err
	}
	s := &splitter{
		node:             i.node.Name,
		isNewNode:        !i.IsUpdate,
		isOwnValue:       i.isOwnValue,
		vars:             fleet.Variables(i.node),
		listed:           fleet.Nodes,
		hasUnlistedUsers: hasUnlistedUsers(tree, fleet, file),
		references:       countReferences(tree),
		definedKeys:      map[string]bool{},
		changed:          map[string]string{},
	}
	for _, node := range fleet.Nodes {
		for key := range node.Vars {
			s.definedKeys[key] = true
		}
	}
	s.others = sync.OnceValue(func() (others []nodeselect.Node) {
		for _, node := range fleet.Nodes {
			set, isRendered := rendered()[node.Name]
			isExcluded := isRendered && set.Of(pod.File) == nil
			if node.Name != s.node && !isExcluded && readSources(tree, selectOverlays(fleet, node)...).hasFile(file) {
				others = append(others, nodeselect.Node{Name: node.Name, Vars: fleet.Variables(node)})
			}
		}
		return others
	})
	return s, nil
}

func (s *splitter) split(r *Repository, source string, desired, running render.Manifest) error {
	file, err := edit.ReadYAMLFile(r.tree, source)
	if err != nil {
		return err
	}
	stages, err := newPatchStages(desired, running)
	if err != nil {
		return err
	}
	err = r.editFleet(func(f fleetEditor) error {
		s.fleet = f
		walkStrings(file.Root, site{pod: desired}, []any{stages.source, stages.running}, s.visit)
		return s.err
	})
	if err != nil {
		return err
	}
	r.NewVariables = slices.Concat(r.NewVariables, s.newKeys)
	r.HasUnlistedNodes = r.HasUnlistedNodes || (s.hasUnlistedUsers && len(s.newKeys) > 0)
	return r.putYAMLFile(file)
}

// visit handles one string or list. values holds its desired and its running value.
func (s *splitter) visit(node *kyaml.Node, at site, values []any) {
	if node.Kind == kyaml.SequenceNode {
		desired, isDesired := asStrings(values[0])
		running, isRunning := asStrings(values[1])
		if isDesired && isRunning && !slices.Equal(desired, running) {
			s.splitList(node, at, desired, running)
		}
		return
	}
	desired, isDesired := values[0].(string)
	running, isRunning := values[1].(string)
	isDifferent := isDesired && isRunning && desired != running
	// A patch or a transformer may override the source, in which case a variable there would have no effect.
	if isDifferent && !at.isKey() && parseTemplate(node.Value).expandsTo(s.vars, desired) {
		s.splitString(node, at, desired, running, !at.isDisposable(desired, running))
	}
}

func (s *splitter) splitList(list *kyaml.Node, at site, desired, running []string) {
	items := traceList(list, s.vars, desired)
	pairs := align(len(items), len(running), func(i, j int) int { return s.scoreMatch(items[i], at, running[j]) })
	next := 0 // A new item goes to this index of the source list.
	isAfterPatchedItem := false
	for _, p := range pairs {
		text := ""
		if p.right >= 0 {
			text = running[p.right]
		}
		if p.left < 0 {
			// The source cannot place an item after one that a patch adds, and a variable cannot hold an empty item.
			if !isAfterPatchedItem && text != "" {
				node := &kyaml.Node{}
				s.defineVariable(node, at.variableName(text), "", template{literals: []string{""}}, text, "")
				list.Content = slices.Insert(list.Content, next, node)
				next++
			}
			continue
		}
		item := items[p.left]
		if item.source == nil {
			isAfterPatchedItem = isAfterPatchedItem || p.right >= 0
			continue
		}
		next = slices.Index(list.Content, item.source) + 1
		isAfterPatchedItem = false
		if item.text != text {
			hasMoved := slices.Contains(running, item.text)
			s.splitString(item.source, at, item.text, text, !hasMoved && !at.isDisposable(item.text, text))
		}
	}
}

// These scores rank the reasons to pair an item of the source with a running argument.
const (
	scorePositional = 1
	scoreSameFlag   = 3
	scoreEqual      = 4
)

func (s *splitter) scoreMatch(item tracedItem, at site, running string) int {
	switch {
	case !item.isDropped && item.text == running:
		return scoreEqual
	case running == "":
		return 0
	case item.isDropped:
		return s.scoreDroppedMatch(parseTemplate(item.source.Value).soleKey(), at, running)
	case flagName(item.text) != flagName(running):
		return 0
	case flagName(running) != "":
		return scoreSameFlag
	}
	return scorePositional
}

// scoreDroppedMatch rates a running argument as the value of an optional item that is empty for this node.
func (s *splitter) scoreDroppedMatch(key string, at site, running string) int {
	hasSameFlag := slices.ContainsFunc(s.listed, func(other nodeselect.Node) bool {
		return other.Vars[key] == running || (flagName(running) != "" && flagName(other.Vars[key]) == flagName(running))
	})
	if hasSameFlag || at.isGeneratedName(key, running) {
		return scoreSameFlag
	}
	// An item that a person added, such as ${node.extraFlag}, may hold any argument.
	if !strings.HasPrefix(key, toCamelCase(at.pod.Name)) {
		return scorePositional
	}
	return 0
}

// splitString makes a string of the source render as running for this node. In a list, an empty string removes the item.
// If keepsRecord is set, the desired value is recorded in the comment of the variable.
func (s *splitter) splitString(node *kyaml.Node, at site, desired, running string, keepsRecord bool) {
	t := parseTemplate(node.Value)
	key := t.trailingKey()
	isExclusive := key != "" && key != nameVariable && s.references[key] == 1
	prefix := at.valuePrefix(desired)
	if isExclusive && strings.HasPrefix(running, t.literals[0]) {
		prefix = t.literals[0]
	} else if !strings.HasPrefix(running, prefix) || !strings.HasPrefix(t.literals[0], prefix) {
		prefix = ""
	}
	replaced := ""
	// For a new node, the expansion of references is only a guess, except for an item that all other nodes have.
	isGuess := s.isNewNode && len(t.keys) > 0 && (!isExclusive || t.soleKey() == "")
	isForOtherNode := s.isOwnValue(desired, running) || (s.isNewNode && running == "" && s.namesOtherNode(desired))
	if keepsRecord && !isGuess && !isForOtherNode {
		replaced = strings.TrimPrefix(desired, prefix)
	}
	value := strings.TrimPrefix(running, prefix)
	if isExclusive && prefix == t.literals[0] {
		s.changed[key] = s.vars[key]
		s.setVariable(s.node, key, value, replaced)
		return
	}
	// The other nodes keep their values, so those must be known.
	for _, other := range s.others() {
		if _, isDefined := t.expand(other.Vars); !isDefined {
			return
		}
	}
	// A generated variable for a flag's value gives way to one for the whole flag.
	isSuperseded := isExclusive && at.isGeneratedName(key, desired) && !s.hasUnlistedUsers && !s.fleet.hasComment(key)
	if isSuperseded {
		s.fleet.removeVariable(key)
		delete(s.definedKeys, key)
		delete(s.references, key)
	}
	s.defineVariable(node, at.variableName(desired), prefix, t, value, replaced)
}

// namesOtherNode reports whether text contains the name of another listed node.
func (s *splitter) namesOtherNode(text string) bool {
	return slices.ContainsFunc(s.listed, func(other nodeselect.Node) bool {
		return other.Name != s.node && containsWord(text, other.Name, "")
	})
}

// defineVariable sets a string of the source to a prefix and a new variable. This node gets value, and every other node
// gets the rest of its expansion of the old template.
func (s *splitter) defineVariable(node *kyaml.Node, name, prefix string, old template, value, replaced string) {
	key := chooseKey(name, func(key string) bool { return s.definedKeys[key] || s.references[key] > 0 })
	s.definedKeys[key] = true
	s.newKeys = append(s.newKeys, key)
	previous, _ := old.expand(s.vars)
	s.changed[key] = strings.TrimPrefix(previous, prefix)
	s.setVariable(s.node, key, value, replaced)
	for _, other := range s.others() {
		text, _ := old.expand(other.Vars)
		s.setVariable(other.Name, key, strings.TrimPrefix(text, prefix), "")
	}
	edit.SetString(node, render.Escape(prefix)+render.Reference(key))
}

func (s *splitter) setVariable(node, key, value, replaced string) {
	s.err = errors.Join(s.err, s.fleet.setVariable(node, key, value, replaced))
}
