package podcheck

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/pod"
	"k8s.io/kubernetes/pkg/apis/core"
	k8s_api_v1 "k8s.io/kubernetes/pkg/apis/core/v1"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// checkAPIReferences returns a problem for each field that refers to an API object, except for the references that
// withConfigMaps allows. It relies on the kubelet's own check, which stops at the first reference and does not identify
// the field, so each part of the Pod is checked separately.
func checkAPIReferences(pod *core.Pod, withConfigMaps bool) strictyaml.Problems {
	found, resource, err := podutil.HasAPIObjectReference(pod)
	if !found && err == nil {
		return nil
	}
	s := referenceSearch{withConfigMaps: withConfigMaps}
	spec, _ := unstructuredSpec(pod).(map[string]any)
	// serviceAccount is the deprecated alias of serviceAccountName.
	delete(spec, "serviceAccount")
	s.visit("spec", spec, func(spec any) any { return spec })
	if len(s.problems)+s.allowedCount > 0 {
		return s.problems
	}
	if err == nil {
		err = fmt.Errorf("the Pod refers to %s", cmp.Or(resource, "an API object"))
	}
	return strictyaml.Problems{{Field: "spec", Message: err.Error() + ": the kubelet does not allow this in a static Pod"}}
}

// referenceSearch holds the state of one checkAPIReferences call.
type referenceSearch struct {
	problems strictyaml.Problems
	// withConfigMaps allows ConfigMap references and Secret volumes.
	withConfigMaps bool
	// allowedCount counts the references that withConfigMaps has allowed.
	allowedCount int
}

// visit finds the references in one part of a Pod spec. toSpec wraps a value in a spec that contains only this part.
func (s *referenceSearch) visit(field string, part any, toSpec func(any) any) {
	resource := referencedResource(toSpec(part))
	if resource == "" {
		return
	}
	before := len(s.problems) + s.allowedCount
	switch part := part.(type) {
	case map[string]any:
		// The mapping may be a reference regardless of its content.
		if emptyResource := referencedResource(toSpec(map[string]any{})); emptyResource != "" {
			resource = emptyResource
			break
		}
		for _, key := range slices.Sorted(maps.Keys(part)) {
			s.visit(field+"."+key, part[key], func(v any) any { return toSpec(map[string]any{key: v}) })
		}
	case []any:
		for i, item := range part {
			s.visit(fmt.Sprintf("%s[%d]", field, i), item, func(v any) any { return toSpec([]any{v}) })
		}
	}
	if len(s.problems)+s.allowedCount > before {
		return
	}
	kind, _, _ := strings.Cut(resource, " (via ")
	isResolvable := kind == "configmaps" || isSecretVolume(field)
	if s.withConfigMaps && isResolvable {
		s.allowedCount++
	} else {
		s.problems = append(s.problems, strictyaml.Problem{Field: strings.TrimSuffix(field, ".name"),
			Message: "a static Pod cannot use " + cmp.Or(resourceDescriptions[resource], resourceDescriptions[kind], resource) + ": the kubelet starts static Pods before the API server is available" + secretEnvHint(field)})
	}
}

// isSecretVolume reports whether field is the Secret source of a volume or of a projected volume.
func isSecretVolume(field string) bool {
	return strings.HasPrefix(field, "spec.volumes[") && strings.HasSuffix(field, "].secret")
}

// secretEnvHint returns advice if field puts a Secret into the environment, and an empty string otherwise.
func secretEnvHint(field string) string {
	field = strings.TrimSuffix(field, ".name")
	isSecretRef := strings.HasSuffix(field, ".secretKeyRef") || strings.HasSuffix(field, ".secretRef")
	if !isSecretRef || strings.HasPrefix(field, "spec.volumes[") {
		return ""
	}
	return "; an environment variable would expose it to anyone who can read the Pod: mount the Secret as a volume and read it from the file"
}

// resourceDescriptions maps resource names to the wording used in error messages.
var resourceDescriptions = map[string]string{ //nolint:gosec // These are descriptions, not credentials.
	"clustertrustbundles": "a ClusterTrustBundle", "configmaps": "a ConfigMap", "csidrivers": "a CSI volume",
	"endpoints": "a GlusterFS volume, which needs Endpoints", "persistentvolumeclaims": "a PersistentVolumeClaim",
	"persistentvolumeclaims (via ephemeral volumes)": "a generic ephemeral volume, which creates a PersistentVolumeClaim",
	"podcertificates": "a PodCertificateRequest", "resourceclaims": "a ResourceClaim",
	"secrets": "a Secret", "secrets (via azureFile volumes)": "an Azure File volume, which needs a Secret",
	"serviceaccounts": "a service account", "serviceaccounts (via projected volumes)": "a service account token",
}

// referencedResource returns the API resource that spec refers to, or an empty string if there is none.
func referencedResource(spec any) string {
	var versioned corev1.PodSpec
	var pod core.Pod
	text, err := json.Marshal(spec)
	if err != nil || json.Unmarshal(text, &versioned) != nil || k8s_api_v1.Convert_v1_PodSpec_To_core_PodSpec(&versioned, &pod.Spec, nil) != nil {
		return ""
	}
	_, resource, _ := podutil.HasAPIObjectReference(&pod)
	return resource
}
