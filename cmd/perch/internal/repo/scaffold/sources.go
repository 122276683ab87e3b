package scaffold

import (
	"cmp"
	"io/fs"
	"path"
	"slices"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/cmd/perch/internal/repo/edit"
	"github.com/perch-gitops/perch/render"
)

// sourcePod is a Pod as a file of the repository defines it, before patches and variables are applied.
type sourcePod struct {
	file, namespace, name string
	document              *kyaml.RNode
}

// findIn returns the manifest of the Pod in a set, or nil. The source may leave its namespace to a kustomization.
func (p sourcePod) findIn(set render.Manifests) *render.Manifest {
	for i, m := range set {
		if m.Name == p.name && (m.Namespace == p.namespace || p.document.GetNamespace() == "") {
			return &set[i]
		}
	}
	return nil
}

// sources lists the inputs of overlays.
type sources struct {
	pods        []sourcePod
	directories []string
}

// readSources follows the resources and components of overlays. It skips unreadable files, which rendering reports.
func readSources(tree fs.FS, overlays ...string) sources {
	var s sources
	for _, overlay := range overlays {
		s.add(tree, overlay)
	}
	return s
}

func (s *sources) add(tree fs.FS, name string) {
	if name == "" || slices.Contains(s.directories, name) || s.hasFile(name) {
		return
	}
	if kustomization, err := edit.ReadYAMLFile(tree, edit.FindKustomization(tree, name)); err == nil {
		s.directories = append(s.directories, name)
		for _, field := range []string{"resources", "bases", "components"} {
			for _, item := range edit.ListItems(kustomization.Root, field) {
				s.add(tree, path.Join(name, item.Value))
			}
		}
		return
	}
	data, _ := fs.ReadFile(tree, name)
	if document, err := kyaml.Parse(edit.NormalizeText(data)); err == nil && isPod(document) {
		s.pods = append(s.pods, sourcePod{name, cmp.Or(document.GetNamespace(), "default"), document.GetName(), document})
	}
}

func (s sources) hasFile(name string) bool {
	return slices.ContainsFunc(s.pods, func(p sourcePod) bool { return p.file == name })
}

// findPod returns the source of a rendered Pod, or false if it has none of the same name.
func (s sources) findPod(m render.Manifest) (sourcePod, bool) {
	for _, pod := range s.pods {
		if pod.findIn(render.Manifests{m}) != nil {
			return pod, true
		}
	}
	return sourcePod{}, false
}

// countPodsIn returns how many of the Pods are in a set.
func (s sources) countPodsIn(set render.Manifests) int {
	count := 0
	for _, pod := range s.pods {
		if pod.findIn(set) != nil {
			count++
		}
	}
	return count
}

// isPod reports whether a document is a Pod. It checks the structure first, because kyaml's accessors panic on a list of
// odd length, such as a JSON patch.
func isPod(document *kyaml.RNode) bool {
	metadata := edit.FindValue(document.YNode(), "metadata")
	return metadata != nil && metadata.Kind == kyaml.MappingNode && document.GetKind() == "Pod"
}
