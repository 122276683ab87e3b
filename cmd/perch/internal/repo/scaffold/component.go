package scaffold

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/yaml"
)

// component writes the slots as a component that overlays include.
func component(slots []slot) []byte {
	var text strings.Builder
	text.WriteString(componentHead)
	if len(slots) == 0 {
		text.WriteString("replacements: []\n")
		return []byte(text.String())
	}
	text.WriteString("replacements:\n")
	var keys []string
	for _, s := range slots {
		if slices.Contains(keys, s.key) {
			continue
		}
		keys = append(keys, s.key)
		source := "data." + s.key
		if strings.Contains(s.key, ".") {
			source = "data.[" + s.key + "]"
		}
		fmt.Fprintf(&text, "- source: {kind: ConfigMap, name: %s, fieldPath: %s}\n  targets:\n", valuesName, quoted(source))
		writeTargets(&text, slices.DeleteFunc(slices.Clone(slots), func(other slot) bool { return other.key != s.key }))
	}
	return []byte(text.String())
}

// writeTargets lists where one value goes, by Pod.
func writeTargets(text *strings.Builder, slots []slot) {
	for i, s := range slots {
		before := slot{}
		if i > 0 {
			before = slots[i-1]
		}
		if s.namespace != before.namespace || s.pod != before.pod || s.flag != before.flag {
			fmt.Fprintf(text, "  - select: %s\n", target(s.namespace, s.pod))
			if s.flag {
				text.WriteString("    options: {delimiter: \"=\", index: 1}\n")
			}
			text.WriteString("    fieldPaths:\n")
		}
		path := s.path // quotes would make patterns harder to read
		if strings.Contains(path, " ") {
			path = quoted(path)
		}
		fmt.Fprintf(text, "    - %s\n", path)
	}
}

const componentHead = `# Puts each node's values, which are in the values.yaml of its overlay, in the place of PER-NODE in base. Flags and containers are
# found by their names, so others may come and go before and after them. kustomize reads a name as a regular expression on the item's
# text, with its quotes and comment: so each is held at both ends.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
`

// readSlots reads the slots from the component. Entries that people have added are left to kustomize.
func readSlots(tree fs.FS) ([]slot, error) {
	data, err := fs.ReadFile(tree, componentFile)
	if err != nil {
		return nil, err
	}
	var c types.Kustomization
	if err := yaml.Unmarshal(data, &c); err != nil {
		return nil, fmt.Errorf("%s: %w", componentFile, err)
	}
	var slots []slot
	for _, r := range c.Replacements {
		if r.Source == nil || r.Source.Kind != "ConfigMap" || r.Source.Name != valuesName {
			continue
		}
		key := strings.Trim(strings.TrimPrefix(r.Source.FieldPath, "data."), "[]")
		for _, t := range r.Targets {
			if t.Select == nil {
				continue
			}
			for _, path := range t.FieldPaths {
				slots = append(slots, slot{key, t.Select.Namespace, strings.ReplaceAll(t.Select.Name, `\.`, "."), path, t.Options != nil && t.Options.Delimiter == "="})
			}
		}
	}
	return slots, nil
}
