package scaffold

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/yaml"
)

// generateComponent returns the kustomize component that fills the slots. Every node's overlay includes it.
func generateComponent(slots []slot) []byte {
	var text strings.Builder
	text.WriteString(componentHeader)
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
		fmt.Fprintf(&text, "- source: {kind: ConfigMap, name: %s, fieldPath: %s}\n  targets:\n", valuesName, quoteYAML(source))
		writeTargets(&text, slices.DeleteFunc(slices.Clone(slots), func(other slot) bool { return other.key != s.key }))
	}
	return []byte(text.String())
}

// writeTargets writes the replacement targets of one value, grouped by Pod.
func writeTargets(text *strings.Builder, slots []slot) {
	for i, s := range slots {
		var previous slot
		if i > 0 {
			previous = slots[i-1]
		}
		isSamePod := s.namespace == previous.namespace && s.pod == previous.pod
		if !isSamePod || s.isFlag != previous.isFlag {
			fmt.Fprintf(text, "  - select: %s\n", formatTarget(s.namespace, s.pod))
			if s.isFlag {
				text.WriteString("    options: {delimiter: \"=\", index: 1}\n")
			}
			text.WriteString("    fieldPaths:\n")
		}
		// Paths are quoted only if necessary, because quoting makes the patterns harder to read.
		path := s.path
		if strings.Contains(path, " ") {
			path = quoteYAML(path)
		}
		fmt.Fprintf(text, "    - %s\n", path)
	}
}

const componentHeader = `# Replaces PER-NODE in the base with the values from the values.yaml of each node's overlay. Flags and containers are
# matched by name, so you can add or remove others around them. kustomize matches a name as a regular expression against
# the item's text, including quotes and comments, so each pattern is anchored at both ends.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
`

// readSlots reads the slots from the component. It ignores user-added replacements that have another source.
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
				slots = append(slots, slot{
					key:       key,
					namespace: t.Select.Namespace,
					pod:       strings.ReplaceAll(t.Select.Name, `\.`, "."),
					path:      path,
					isFlag:    t.Options != nil && t.Options.Delimiter == "=",
				})
			}
		}
	}
	return slots, nil
}
