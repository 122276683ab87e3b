package inventory

import (
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/internal/strictyaml"
	"github.com/perch-gitops/perch/nodeselect"
)

// isKubectlOutput reports whether data is a Node or a list from kubectl. A file that is too large for strict parsing is
// assumed to be kubectl output.
func isKubectlOutput(data []byte) bool {
	if !strictyaml.IsTooLarge(data) {
		docs, _ := strictyaml.ParseDocuments(data)
		if len(docs) == 0 {
			return false
		}
		kind, _ := docs[0].Scalar("kind")
		return kind == "List" || kind == "NodeList" || kind == "Node"
	}
	return true
}

// nodeList holds the fields of a list of Nodes that an inventory uses.
type nodeList struct {
	metav1.TypeMeta `json:",inline"`
	Items           []struct {
		metav1.PartialObjectMetadata `json:",inline"`
		Status                       struct {
			NodeInfo struct {
				KubeletVersion string `json:"kubeletVersion"`
			} `json:"nodeInfo"`
		} `json:"status"`
	} `json:"items"`
}

// parseNodeList parses the output of "kubectl get nodes", which is a List or a NodeList.
func parseNodeList(data []byte) (Inventory, error) {
	if !strictyaml.IsTooLarge(data) {
		if _, err := strictyaml.ParseSingle(data); err != nil {
			return Inventory{}, err
		}
	} else if err := strictyaml.CheckAliases(data); err != nil {
		return Inventory{}, strictyaml.Problems{{Message: "invalid node list: " + err.Error()}}
	}
	var list nodeList
	if err := yaml.Unmarshal(data, &list); err != nil {
		return Inventory{}, strictyaml.Problems{{Message: "invalid node list: " + strings.ReplaceAll(err.Error(), "\n", " ")}}
	}
	v := validator{listField: "items", nameField: "metadata.name", labelsField: "metadata.labels", workers: map[string]bool{}}
	v.kubeletVersions = map[string]string{}
	v.requireValue("apiVersion", list.APIVersion, "v1")
	switch list.Kind {
	case "List", "NodeList":
	case "Node":
		v.addProblem("kind", "must be List or NodeList, got Node; list all nodes with: kubectl get nodes -o yaml")
	default:
		// Only large files get here, because isKubectlOutput does not check their kind.
		v.addProblem("kind", "must be List or NodeList in a file of %d bytes, got %q", len(data), list.Kind)
	}
	for i, n := range list.Items {
		field := fmt.Sprintf("items[%d]", i)
		// The items of a NodeList may omit kind and apiVersion.
		if list.Kind == "List" || n.Kind != "" {
			v.requireValue(field+".kind", n.Kind, "Node")
			v.requireValue(field+".apiVersion", n.APIVersion, "v1")
		}
		if n.Kind == "Node" || n.Kind == "" {
			v.addNode(i, nodeselect.Node{Name: n.Name, Labels: n.Labels})
			v.workers[n.Name] = isWorker(n.ObjectMeta)
			if version := n.Status.NodeInfo.KubeletVersion; version != "" {
				v.kubeletVersions[n.Name] = version
			}
		}
	}
	return v.finish(data)
}

// isWorker reports whether a Node has neither the control-plane role nor an annotation that an agent has published.
func isWorker(node metav1.ObjectMeta) bool {
	for key := range node.Annotations {
		if strings.HasPrefix(key, "perch/") {
			return false
		}
	}
	_, isControlPlane := node.Labels["node-role.kubernetes.io/control-plane"]
	return !isControlPlane
}
