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

const fleetHead = `# Which overlays are for which nodes.
apiVersion: ` + nodeselect.APIVersion + `
kind: ` + nodeselect.Kind + `
overlays: []
`

// withNode appends an entry for a node to a valid fleet file. The rest stays as it is, comments included.
func withNode(data []byte, overlay string, node nodeselect.Node) ([]byte, error) {
	entry := fmt.Sprintf("path: %s\nnodeNames: [%s]\n", quoted(overlay), quoted(node.Name))
	if len(node.Labels) > 0 {
		var labels []string
		for _, key := range slices.Sorted(maps.Keys(node.Labels)) {
			labels = append(labels, quoted(key)+": "+quoted(node.Labels[key]))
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
	if list.YNode().Kind == kyaml.ScalarNode { // null: somebody has removed the last entry
		list.YNode().Kind, list.YNode().Tag, list.YNode().Value = kyaml.SequenceNode, kyaml.NodeTagSeq, ""
	}
	list.YNode().Style = 0
	if err := list.PipeE(kyaml.Append(added.YNode())); err != nil {
		return nil, fmt.Errorf("%s: overlays: %w", nodeselect.File, err)
	}
	result, err := document.String()
	return []byte(result), err
}

var plainText = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9./_-]*$`)

// quoted writes a text for YAML, within braces too, with quotes where it needs them: they are JSON's, which YAML reads.
func quoted(text string) string {
	if plainText.MatchString(text) && !slices.Contains([]string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}, strings.ToLower(text)) {
		return text
	}
	encoded, _ := json.Marshal(text) //nolint:errchkjson // a text can always be encoded
	return string(encoded)
}
