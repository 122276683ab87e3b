package scaffold

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/utils"
	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/render"
)

// In the legacy layout, the base has a placeholder for each node-specific value, and a component replaces it from a
// ConfigMap in the node's overlay. That is plain kustomize, so it renders like any other repository. This file
// recognizes the layout, and reports the two mistakes in it that kustomize accepts silently.
const (
	// LegacyComponentFile is the kustomization of the component.
	LegacyComponentFile = "components/node-values/kustomization.yaml"
	legacyValuesName    = "node-values"
	legacyPlaceholder   = "PER-NODE"
)

// IsLegacy reports whether a repository has the legacy layout. The name of the component is not enough, because a
// person may have chosen it too, or may have left the component behind after moving to node variables.
func IsLegacy(tree fs.FS) bool {
	component, err := fs.ReadFile(tree, LegacyComponentFile)
	if err != nil {
		return false
	}
	if _, err := fs.Stat(tree, baseFile); err != nil {
		return false
	}
	if fleet, err := readFleet(tree); err == nil && fleet.Nodes != nil {
		used := readSources(tree, fleet.OverlayPaths()...).directories
		if !slices.Contains(used, path.Dir(LegacyComponentFile)) {
			return false
		}
	}
	hasPlaceholder := func(pod sourcePod) bool {
		data, _ := fs.ReadFile(tree, pod.file) // readSources has read the file.
		return bytes.Contains(data, []byte(legacyPlaceholder))
	}
	return bytes.Contains(component, []byte(legacyPlaceholder)) ||
		slices.ContainsFunc(readSources(tree, baseDir).pods, hasPlaceholder)
}

// CheckPods returns an error if a rendered Pod of the legacy layout still contains the placeholder.
func CheckPods(tree fs.FS, set render.Manifests) error {
	if _, err := fs.Stat(tree, LegacyComponentFile); err != nil {
		return nil //nolint:nilerr // Without the component, the placeholder is ordinary text.
	}
	var problems render.Problems
	for _, m := range set {
		if !bytes.Contains(m.Data, []byte(legacyPlaceholder)) {
			continue
		}
		docs, _ := strictyaml.ParseDocuments(m.Data)
		for _, document := range docs {
			field, _, _ := document.Find(func(text string) bool { return strings.Contains(text, legacyPlaceholder) })
			message := fmt.Sprintf("contains %s, but no replacement targets this field; "+
				"add its path to %s, or use a value that all nodes share", legacyPlaceholder, LegacyComponentFile)
			problems = append(problems, render.Problem{Overlay: m.Overlay, Pod: m.String(), Field: field, Message: message})
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return problems
}

// CheckBase returns an error if the component of the legacy layout overwrites a value of the base other than the
// placeholder. Either a person has edited that value to no effect, or a field path matches a part of a longer name.
func CheckBase(tree fs.FS) error {
	if !IsLegacy(tree) {
		return nil
	}
	data, err := fs.ReadFile(tree, LegacyComponentFile)
	if err != nil {
		return err
	}
	var component types.Kustomization
	if err := strictyaml.UnmarshalLenient(data, &component); err != nil {
		return fmt.Errorf("%s: %w", LegacyComponentFile, err)
	}
	var problems []error
	for _, pod := range readSources(tree, baseDir).pods {
		for _, replacement := range component.Replacements {
			if replacement.Source == nil || replacement.Source.Name != legacyValuesName {
				continue
			}
			for _, target := range replacement.Targets {
				problems = append(problems, checkReplacementTarget(pod, target))
			}
		}
	}
	return errors.Join(problems...)
}

// checkReplacementTarget returns an error for each field of the Pod that the target matches, unless it holds the
// placeholder. kustomize itself rejects a field path that matches nothing.
func checkReplacementTarget(pod sourcePod, target *types.TargetSelector) error {
	if target == nil || target.Select == nil {
		return nil
	}
	if target.Select.Namespace != pod.namespace || strings.ReplaceAll(target.Select.Name, `\.`, ".") != pod.name {
		return nil
	}
	var problems []error
	for _, fieldPath := range target.FieldPaths {
		matches, err := pod.document.Pipe(&kyaml.PathMatcher{Path: utils.SmarterPathSplitter(fieldPath, ".")})
		if err != nil {
			continue // Rendering reports this error.
		}
		for _, node := range matches.Content() {
			value := node.Value
			if target.Options != nil && target.Options.Delimiter == "=" {
				_, value, _ = strings.Cut(value, "=")
			}
			if value == legacyPlaceholder {
				continue
			}
			problems = append(problems, fmt.Errorf("%s line %d: Pod %s/%s: a node-specific value overwrites this field; "+
				"set it to %s, or edit %s: remove the field path %s, or if it is meant for another field, "+
				"anchor it, as in [name=^etcd$] or [=^--name=]",
				pod.file, node.Line, pod.namespace, pod.name, legacyPlaceholder, LegacyComponentFile, fieldPath))
		}
	}
	return errors.Join(problems...)
}
