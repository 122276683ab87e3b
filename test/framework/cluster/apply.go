package cluster

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"
)

// collections are the paths of the kinds that what is shipped for a cluster consists of, and whether they are in namespaces.
var collections = map[string]struct {
	path, name string
	namespaced bool
}{
	"Namespace":                        {"/api/v1", "namespaces", false},
	"ServiceAccount":                   {"/api/v1", "serviceaccounts", true},
	"ConfigMap":                        {"/api/v1", "configmaps", true},
	"ClusterRole":                      {"/apis/rbac.authorization.k8s.io/v1", "clusterroles", false},
	"ClusterRoleBinding":               {"/apis/rbac.authorization.k8s.io/v1", "clusterrolebindings", false},
	"Role":                             {"/apis/rbac.authorization.k8s.io/v1", "roles", true},
	"RoleBinding":                      {"/apis/rbac.authorization.k8s.io/v1", "rolebindings", true},
	"ValidatingAdmissionPolicy":        {"/apis/admissionregistration.k8s.io/v1", "validatingadmissionpolicies", false},
	"ValidatingAdmissionPolicyBinding": {"/apis/admissionregistration.k8s.io/v1", "validatingadmissionpolicybindings", false},
	"Pod":                              {"/api/v1", "pods", true},
	"Secret":                           {"/api/v1", "secrets", true},
	"Service":                          {"/api/v1", "services", true},
	"DaemonSet":                        {"/apis/apps/v1", "daemonsets", true},
	"Deployment":                       {"/apis/apps/v1", "deployments", true},
	"PodDisruptionBudget":              {"/apis/policy/v1", "poddisruptionbudgets", true},
	"ValidatingWebhookConfiguration":   {"/apis/admissionregistration.k8s.io/v1", "validatingwebhookconfigurations", false},
	"Lease":                            {"/apis/coordination.k8s.io/v1", "leases", true},
}

// ApplyFile does what kubectl apply --server-side -f does with a file of one or more objects.
func (c *Cluster) ApplyFile(ctx context.Context, path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := c.Apply(ctx, text); err != nil {
		return fmt.Errorf("apply %s: %w", path, err)
	}
	return nil
}

// Apply does so with text.
func (c *Cluster) Apply(ctx context.Context, text []byte) error {
	documents := utilyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(text)))
	for {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := c.applyOne(ctx, document); err != nil {
			return err
		}
	}
}

func (c *Cluster) applyOne(ctx context.Context, document []byte) error {
	var object metav1.PartialObjectMetadata
	if err := yaml.Unmarshal(document, &object); err != nil {
		return err
	}
	if object.Kind == "" {
		return nil // a comment
	}
	collection, known := collections[object.Kind]
	if !known {
		return fmt.Errorf("%s %s: kind not known to this test", object.Kind, object.Name)
	}
	path := collection.path
	if collection.namespaced {
		path += "/namespaces/" + object.Namespace
	}
	url := c.URL + path + "/" + collection.name + "/" + object.Name + "?fieldManager=test&force=true"
	request, err := http.NewRequestWithContext(ctx, http.MethodPatch, url, bytes.NewReader(document))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/apply-patch+yaml")
	if err := c.admin.send(request, nil); err != nil {
		return fmt.Errorf("%s %s: %w", object.Kind, object.Name, err)
	}
	return nil
}
