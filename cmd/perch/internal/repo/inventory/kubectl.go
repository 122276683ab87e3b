package inventory

import (
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
)

// isFromKubectl recognises output of kubectl by its top-level lines. The file may be too large to parse it for that.
func isFromKubectl(data []byte) bool {
	if len(data) < strictyaml.MaxBytes {
		docs, _ := strictyaml.Documents(data)
		if len(docs) == 0 {
			return false
		}
		kind, _ := docs[0].Scalar("kind")
		return kind == "List" || kind == "NodeList" || kind == "Node"
	}
	return true
}

// parseList reads what kubectl get nodes prints, a List or a NodeList.
func parseList(data []byte) ([]nodeselect.Node, error) {
	if len(data) < strictyaml.MaxBytes {
		if _, err := strictyaml.Single(data); err != nil {
			return nil, err
		}
	}
	var l metav1.PartialObjectMetadataList
	if err := yaml.Unmarshal(data, &l); err != nil {
		return nil, strictyaml.Problems{{Message: "is no list of nodes: " + strings.ReplaceAll(err.Error(), "\n", " ")}}
	}
	c := checker{list: "items", name: "metadata.name", labels: "metadata.labels"}
	c.is("apiVersion", l.APIVersion, "v1")
	switch l.Kind {
	case "List", "NodeList":
	case "Node":
		c.add("kind", "is Node: give a list of all nodes, as kubectl get nodes -o yaml prints it")
	default: // in a large file
		c.add("kind", "must be List or NodeList for a file of %d bytes, is %q", len(data), l.Kind)
	}
	for i, n := range l.Items {
		field := fmt.Sprintf("items[%d]", i)
		if l.Kind == "List" || n.Kind != "" { // the items of a NodeList need not say what they are
			c.is(field+".kind", n.Kind, "Node")
			c.is(field+".apiVersion", n.APIVersion, "v1")
		}
		if n.Kind == "Node" || n.Kind == "" {
			c.node(i, nodeselect.Node{Name: n.Name, Labels: n.Labels})
		}
	}
	return c.result(data)
}
