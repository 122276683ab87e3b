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

// references returns every field by which a Pod refers to an API object, but for those that CheckWithConfigMaps allows. The kubelet's own
// function decides. It stops at the first reference and names no field, so it gets each part of the Pod alone.
func references(pod *core.Pod, withConfigMaps bool) strictyaml.Problems {
	found, resource, err := podutil.HasAPIObjectReference(pod)
	if !found && err == nil {
		return nil
	}
	s := search{withConfigMaps: withConfigMaps}
	spec, _ := generic(pod).(map[string]any)
	delete(spec, "serviceAccount") // the old name of serviceAccountName
	s.part("spec", spec, func(spec any) any { return spec })
	if len(s.found)+s.passed > 0 {
		return s.found
	}
	if err == nil {
		err = fmt.Errorf("the Pod refers to %s", cmp.Or(resource, "an API object"))
	}
	return strictyaml.Problems{{Field: "spec", Message: err.Error() + ": the kubelet refuses it in a static Pod"}}
}

type search struct {
	found          strictyaml.Problems
	withConfigMaps bool // they may be referred to, and Secrets by volumes
	passed         int  // references to those
}

// part finds the references in a part of a spec. Within returns a spec with nothing but this part.
func (s *search) part(field string, part any, within func(any) any) {
	resource := referred(within(part))
	if resource == "" {
		return
	}
	before := len(s.found) + s.passed
	switch part := part.(type) {
	case map[string]any:
		if whole := referred(within(map[string]any{})); whole != "" { // whatever is in it
			resource = whole
			break
		}
		for _, key := range slices.Sorted(maps.Keys(part)) {
			s.part(field+"."+key, part[key], func(v any) any { return within(map[string]any{key: v}) })
		}
	case []any:
		for i, item := range part {
			s.part(fmt.Sprintf("%s[%d]", field, i), item, func(v any) any { return within([]any{v}) })
		}
	}
	if len(s.found)+s.passed > before {
		return
	}
	if kind, _, _ := strings.Cut(resource, " (via "); s.withConfigMaps && (kind == "configmaps" || isSecretVolume(field)) {
		s.passed++
	} else {
		s.found = append(s.found, strictyaml.Problem{Field: strings.TrimSuffix(field, ".name"),
			Message: "a static Pod cannot use " + cmp.Or(kinds[resource], kinds[kind], resource) + ": the kubelet starts it before there is any API to read that from" + insteadOfSecret(field)})
	}
}

// isSecretVolume reports whether a field is the Secret of a volume, or of a projected one.
func isSecretVolume(field string) bool {
	return strings.HasPrefix(field, "spec.volumes[") && strings.HasSuffix(field, "].secret")
}

// insteadOfSecret says how to get a Secret's value into the environment.
func insteadOfSecret(field string) string {
	field = strings.TrimSuffix(field, ".name")
	if !strings.HasSuffix(field, ".secretKeyRef") && !strings.HasSuffix(field, ".secretRef") || strings.HasPrefix(field, "spec.volumes[") {
		return ""
	}
	return "; in the environment everybody could read it who can read the Pod: mount the Secret as a volume, and have the program read the file"
}

// kinds are people's words for the resources.
var kinds = map[string]string{
	"clustertrustbundles": "a ClusterTrustBundle", "configmaps": "a ConfigMap", "csidrivers": "a CSI volume",
	"endpoints": "a GlusterFS volume, which needs Endpoints", "persistentvolumeclaims": "a PersistentVolumeClaim",
	"persistentvolumeclaims (via ephemeral volumes)": "a generic ephemeral volume, which makes a PersistentVolumeClaim",
	"podcertificates": "a PodCertificateRequest", "resourceclaims": "a ResourceClaim",
	"secrets": "a Secret", "secrets (via azureFile volumes)": "an Azure file, which needs a Secret",
	"serviceaccounts": "a service account", "serviceaccounts (via projected volumes)": "a service account's token",
}

// referred names the resource that a spec refers to, empty if there is none.
func referred(spec any) string {
	var written corev1.PodSpec
	var pod core.Pod
	text, err := json.Marshal(spec)
	if err != nil || json.Unmarshal(text, &written) != nil || k8s_api_v1.Convert_v1_PodSpec_To_core_PodSpec(&written, &pod.Spec, nil) != nil {
		return ""
	}
	_, resource, _ := podutil.HasAPIObjectReference(&pod)
	return resource
}
