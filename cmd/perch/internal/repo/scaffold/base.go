package scaffold

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// basePod is a Pod as base has it, before any value is put into it.
type basePod struct {
	file, namespace, name string
	document              *kyaml.RNode
}

// podsOfBase reads the Pods in base and its subfolders. It skips what it cannot read: kustomize reports that.
func podsOfBase(tree fs.FS) (pods []basePod) {
	fs.WalkDir(tree, baseFolder, func(file string, _ fs.DirEntry, _ error) error { //nolint:errcheck // there is none
		if ext := path.Ext(file); ext != ".yaml" && ext != ".yml" {
			return nil
		}
		data, _ := fs.ReadFile(tree, file)
		if document, err := kyaml.Parse(string(data)); err == nil && isPod(document) {
			pods = append(pods, basePod{file, cmp.Or(document.GetNamespace(), "default"), document.GetName(), document})
		}
		return nil
	})
	return pods
}

// isPod reports whether a document is a Pod. The accessors of kyaml panic on a list of odd length, such as a JSON patch.
func isPod(document *kyaml.RNode) bool {
	metadata := findValue(document.YNode(), "metadata")
	return metadata != nil && metadata.Kind == kyaml.MappingNode && document.GetKind() == "Pod"
}

// CheckBase compares base with the slots of nodes' values. It reports values that have no effect, since they are not PER-NODE, and slots
// that are gone. Only a repository of perch init has slots.
func CheckBase(tree fs.FS) error {
	slots, err := readSlots(tree)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var problems []error
	whole := onlyResources(tree)
	for _, pod := range podsOfBase(tree) {
		for _, s := range slots {
			if s.of() != pod.namespace+"/"+pod.name {
				continue
			}
			found := s.nodes(pod.document)
			if len(found) == 0 && whole {
				problems = append(problems, fmt.Errorf("%s: Pod %s has no %s any more, where each node's value %q goes; take that place out of %s too",
					pod.file, s.of(), plain(s.path), s.key, componentFile))
			}
			for _, node := range found {
				problems = append(problems, s.overwrites(pod, node))
			}
		}
	}
	return errors.Join(problems...)
}

// CheckPods returns an error if rendered Pods still have the placeholder: somebody has written it into base, and nothing puts a value there.
// Only a repository of perch init gives it a meaning.
func CheckPods(tree fs.FS, set render.Manifests) error {
	var problems render.Problems
	for _, m := range set {
		if !bytes.Contains(m.Data, []byte(placeholder)) || CheckGenerated(tree) != nil {
			continue
		}
		docs, _ := strictyaml.Documents(m.Data)
		for _, document := range docs {
			field, _, _ := document.Find(func(text string) bool { return strings.Contains(text, placeholder) })
			problems = append(problems, render.Problem{Overlay: m.Overlay, Pod: m.String(), Field: field,
				Message: fmt.Sprintf("has %s, and nothing puts the node's value there: add this place to %s, or write what all nodes share", placeholder, componentFile)})
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return problems
}

// onlyResources reports whether base has no patches of its own.
func onlyResources(tree fs.FS) bool {
	var fields map[string]any
	data, err := fs.ReadFile(tree, baseFile)
	if err != nil || yaml.Unmarshal(data, &fields) != nil {
		return false
	}
	for _, field := range []string{"apiVersion", "kind", "resources"} {
		delete(fields, field)
	}
	return len(fields) == 0
}

// overwrites returns an error if base has a value of its own at this slot.
func (s slot) overwrites(pod basePod, node *kyaml.RNode) error {
	value := node.YNode().Value
	if s.flag {
		_, value, _ = strings.Cut(value, "=")
	}
	if value == placeholder {
		return nil
	}
	next := fmt.Sprintf("write %s there; or, if all nodes are to have what base says, take this place out of %s", placeholder, componentFile)
	exact := s
	exact.path = exactPath(s.path)
	if meant := exact.nodes(pod.document); len(meant) > 0 && !slices.ContainsFunc(meant, func(n *kyaml.RNode) bool { return n.YNode() == node.YNode() }) {
		next = fmt.Sprintf("%s finds it by a part of its name; to have it find whole names only: perch init --repair DIR", componentFile)
	}
	return fmt.Errorf("%s line %d: Pod %s: each node's value %q goes here, in the place of what base says; %s",
		pod.file, node.YNode().Line, s.of(), s.key, next)
}
