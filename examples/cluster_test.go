package examples

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/yaml"
)

// documents are those of one file.
func documents(t *testing.T, path string) [][]byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var found [][]byte
	for reader := utilyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(data))); ; {
		document, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return found
		}
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		found = append(found, document)
	}
}

// The proof that they do what they should needs an API server: test/integration/clusterpolicy.
func TestTheClusterManifestsAreWhatTheyLookLike(t *testing.T) {
	var kustomization types.Kustomization
	data, err := os.ReadFile("cluster/kustomization.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.UnmarshalStrict(data, &kustomization); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("cluster/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if len(files) != len(kustomization.Resources)+1 {
		t.Errorf("%d files, %d of them are in kustomization.yaml", len(files), len(kustomization.Resources))
	}
	policies, bindings := map[string]bool{}, map[string]bool{}
	for _, file := range kustomization.Resources {
		for _, document := range documents(t, filepath.Join("cluster", file)) {
			switch o := decode(t, file, document).(type) {
			case *rbacv1.ClusterRole:
				noWildcards(t, o.Name, o.Rules)
			case *rbacv1.Role:
				noWildcards(t, o.Namespace+"/"+o.Name, o.Rules)
			case *admissionv1.ValidatingAdmissionPolicy:
				policies[o.Name] = true
				if o.Spec.FailurePolicy == nil || *o.Spec.FailurePolicy != admissionv1.Fail {
					t.Errorf("%s does not refuse what it cannot judge", o.Name)
				}
				for i, v := range o.Spec.Validations {
					if v.Message == "" || v.Reason == nil || *v.Reason != metav1.StatusReasonForbidden {
						t.Errorf("validation %d of %s has no message, or is no 403", i, o.Name)
					}
				}
			case *admissionv1.ValidatingAdmissionPolicyBinding:
				bindings[o.Spec.PolicyName] = slices.Equal(o.Spec.ValidationActions, []admissionv1.ValidationAction{admissionv1.Deny})
			}
		}
	}
	for name := range policies {
		if !bindings[name] {
			t.Errorf("%s is bound to nothing that refuses", name)
		}
	}
	if len(policies) == 0 {
		t.Error("there is no policy")
	}
}

// decode fails on a field that its type does not have, or has twice.
func decode(t *testing.T, file string, document []byte) any {
	t.Helper()
	var meta metav1.TypeMeta
	if err := yaml.Unmarshal(document, &meta); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	object := map[string]any{
		"v1 Namespace": &corev1.Namespace{},
		"rbac.authorization.k8s.io/v1 ClusterRole":                         &rbacv1.ClusterRole{},
		"rbac.authorization.k8s.io/v1 Role":                                &rbacv1.Role{},
		"rbac.authorization.k8s.io/v1 RoleBinding":                         &rbacv1.RoleBinding{},
		"rbac.authorization.k8s.io/v1 ClusterRoleBinding":                  &rbacv1.ClusterRoleBinding{},
		"admissionregistration.k8s.io/v1 ValidatingAdmissionPolicy":        &admissionv1.ValidatingAdmissionPolicy{},
		"admissionregistration.k8s.io/v1 ValidatingAdmissionPolicyBinding": &admissionv1.ValidatingAdmissionPolicyBinding{},
	}[meta.APIVersion+" "+meta.Kind]
	if object == nil {
		t.Fatalf("%s: nobody expects a %s %s", file, meta.APIVersion, meta.Kind)
	}
	if err := yaml.UnmarshalStrict(document, object); err != nil {
		t.Fatalf("%s: %s: %v", file, meta.Kind, err)
	}
	return object
}

func noWildcards(t *testing.T, role string, rules []rbacv1.PolicyRule) {
	t.Helper()
	for _, rule := range rules {
		if slices.Contains(slices.Concat(rule.Verbs, rule.Resources, rule.APIGroups, rule.NonResourceURLs), "*") {
			t.Errorf("%s grants more than it names: %v", role, rule)
		}
	}
}
