package enroll

import (
	"errors"
	"fmt"
	"io"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"

	clusterfiles "github.com/perch-gitops/perch/examples/cluster"
	"github.com/perch-gitops/perch/sync/fleet/apiclient"
)

// sharedObjects holds the objects of examples/cluster, which all agents share.
type sharedObjects struct {
	namespace *unstructured.Unstructured
	// policies holds the admission policies and their bindings.
	policies []*unstructured.Unstructured
	rbac     []*unstructured.Unstructured
}

// loadSharedObjects returns the embedded objects for a fleet in the given namespace.
func loadSharedObjects(namespace string) (sharedObjects, error) {
	if err := ValidateNamespace(namespace); err != nil {
		return sharedObjects{}, err
	}
	var shared sharedObjects
	files := strings.Join([]string{clusterfiles.Namespace, clusterfiles.Policy, clusterfiles.Nodes, clusterfiles.Operators}, "\n---\n")
	decoder := utilyaml.NewYAMLToJSONDecoder(strings.NewReader(files))
	for {
		object := &unstructured.Unstructured{}
		err := decoder.Decode(object)
		if errors.Is(err, io.EOF) {
			return shared, nil
		}
		if err != nil {
			return shared, fmt.Errorf("decode embedded cluster objects: %w", err)
		}
		replaceNamespace(object.Object, namespace)
		switch {
		case object.GetKind() == "Namespace":
			shared.namespace = object
		case object.GroupVersionKind().Group == rbacv1.GroupName:
			shared.rbac = append(shared.rbac, object)
		default:
			shared.policies = append(shared.policies, object)
		}
	}
}

// replaceNamespace replaces apiclient.DefaultNamespace in the values of nested maps.
func replaceNamespace(fields map[string]any, namespace string) {
	for key, value := range fields {
		if nested, isMap := value.(map[string]any); isMap {
			replaceNamespace(nested, namespace)
		} else if value == apiclient.DefaultNamespace {
			fields[key] = namespace
		}
	}
}

// ValidateNamespace returns an error if nodes cannot be enrolled in a fleet with the given namespace.
func ValidateNamespace(namespace string) error {
	if problems := validation.IsDNS1123Label(namespace); len(problems) > 0 {
		return fmt.Errorf("invalid namespace %q: %s", namespace, problems[0])
	}
	if namespace == metav1.NamespaceDefault || strings.HasPrefix(namespace, "kube-") {
		return fmt.Errorf("namespace %s belongs to Kubernetes, and agents could write its Leases; use a dedicated namespace such as %s", namespace, apiclient.DefaultNamespace)
	}
	return nil
}

const (
	// LabelGrant marks the ClusterRole and the ClusterRoleBinding of a node's grant.
	LabelGrant = "perch/grant"
	// grantPrefix and the node name form the name of both objects.
	grantPrefix = "perch-node-"
)

// newGrant returns the ClusterRole and the ClusterRoleBinding that let a node's kubelet impersonate its agent. The group
// cannot be used with any other user name, because impersonating a group requires impersonating a user as well.
func newGrant(node string) []*unstructured.Unstructured {
	name := grantPrefix + node
	newRule := func(resource, resourceName string) any {
		return map[string]any{"apiGroups": []any{""}, "resources": []any{resource}, "verbs": []any{"impersonate"}, "resourceNames": []any{resourceName}}
	}
	role := newGrantObject("ClusterRole", name)
	role.Object["rules"] = []any{newRule("users", apiclient.AgentUserPrefix+node), newRule("groups", apiclient.AgentGroup)}
	binding := newGrantObject("ClusterRoleBinding", name)
	binding.Object["roleRef"] = map[string]any{"apiGroup": rbacv1.GroupName, "kind": "ClusterRole", "name": name}
	binding.Object["subjects"] = []any{map[string]any{"apiGroup": rbacv1.GroupName, "kind": rbacv1.UserKind, "name": apiclient.KubeletUserPrefix + node}}
	return []*unstructured.Unstructured{role, binding}
}

func newGrantObject(kind, name string) *unstructured.Unstructured {
	object := &unstructured.Unstructured{}
	object.SetGroupVersionKind(rbacv1.SchemeGroupVersion.WithKind(kind))
	object.SetName(name)
	object.SetLabels(map[string]string{LabelGrant: "kubelet"})
	return object
}

// describeObject returns the kind and name of an object.
func describeObject(object *unstructured.Unstructured) string {
	return newObjectChange(object, "").String()
}

// encodeObjects returns a YAML stream that starts with a comment.
func encodeObjects(comment string, objects []*unstructured.Unstructured) ([]byte, error) {
	stream := []byte(comment)
	for _, object := range objects {
		document, err := yaml.Marshal(object.Object)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", describeObject(object), err)
		}
		stream = append(stream, "---\n"...)
		stream = append(stream, document...)
	}
	return stream, nil
}
