package scaffold

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"github.com/perch-gitops/perch/nodeselect"
)

const emptyFleetFile = `# The fleet file assigns overlays to nodes.
apiVersion: ` + nodeselect.APIVersion + `
kind: ` + nodeselect.Kind + `
overlays: []
`

// addFleetEntry appends an overlay entry for a node to a valid fleet file. It preserves the rest of the file, including
// comments.
func addFleetEntry(data []byte, overlay string, node nodeselect.Node) ([]byte, error) {
	entry := fmt.Sprintf("path: %s\nnodeNames: [%s]\n", quoteYAML(overlay), quoteYAML(node.Name))
	if len(node.Labels) > 0 {
		var labels []string
		for _, key := range slices.Sorted(maps.Keys(node.Labels)) {
			labels = append(labels, quoteYAML(key)+": "+quoteYAML(node.Labels[key]))
		}
		entry += "nodeSelector: {matchLabels: {" + strings.Join(labels, ", ") + "}}\n"
	}
	added, err := kyaml.Parse(entry)
	if err != nil {
		return nil, err
	}
	document, err := kyaml.Parse(string(data))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", nodeselect.File, err)
	}
	list, err := document.Pipe(kyaml.LookupCreate(kyaml.SequenceNode, "overlays"))
	if err != nil {
		return nil, fmt.Errorf("%s: overlays: %w", nodeselect.File, err)
	}
	if overlays := list.YNode(); overlays.Kind == kyaml.ScalarNode {
		// The value is null because the last entry was removed.
		overlays.Kind = kyaml.SequenceNode
		overlays.Tag = kyaml.NodeTagSeq
		overlays.Value = ""
	}
	list.YNode().Style = 0
	if err := list.PipeE(kyaml.Append(added.YNode())); err != nil {
		return nil, fmt.Errorf("%s: overlays: %w", nodeselect.File, err)
	}
	result, err := document.String()
	return []byte(result), err
}

var plainScalarPattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9./_-]*$`)

// quoteYAML returns text as a YAML scalar that is also valid in flow style. If quotes are needed, it uses JSON encoding,
// which is valid YAML.
func quoteYAML(text string) string {
	isKeyword := slices.Contains([]string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}, strings.ToLower(text))
	if plainScalarPattern.MatchString(text) && !isKeyword {
		return text
	}
	encoded, _ := json.Marshal(text) //nolint:errchkjson // Strings always encode.
	return string(encoded)
}
