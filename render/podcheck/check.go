// Package podcheck validates static Pod manifests with the kubelet's own decoding and validation, plus stricter checks.
//
// The kubelet reads each file in its staticPodPath with tryDecodeSinglePod (pkg/kubelet/config/common.go, Kubernetes
// v1.37). It decodes the Pod, applies the API defaults and its own defaults for static Pods, validates the Pod as the
// API server would, and rejects references to API objects. Check calls the same functions in the same order, but
// continues after the first error. It also rejects input that the kubelet would silently misread: unknown fields,
// fields in the wrong case, duplicate keys and additional documents.
//
// Older kubelets have different rules; see Kubelet. Admission depends on the node: FindConflicts checks host ports and
// FindAPIDependentField checks node affinity. Resource requests are not checked.
//
// Only this package and sync/images may import k8s.io/kubernetes, which makes no compatibility guarantees.
package podcheck

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/kubernetes/pkg/api/legacyscheme"
	"k8s.io/kubernetes/pkg/apis/core"
	// This import registers the core API types and their defaults with legacyscheme.
	_ "k8s.io/kubernetes/pkg/apis/core/install"

	"github.com/perch-gitops/perch/internal/strictyaml"
)

// Check decodes a manifest and reports every reason why the kubelet on the named node would reject or misread it. The
// returned Pod contains only the fields in the manifest, without defaults or additions by the kubelet.
//
// The error is of type strictyaml.Problems. Line numbers refer to data. Field is a path such as
// spec.containers[0].image, or empty if the whole manifest is rejected.
func Check(data []byte, nodeName string) (*corev1.Pod, error) { return check(data, nodeName, false) }

// CheckWithConfigMaps is like Check, but allows ConfigMap references and Secret volumes. It is meant for Pods whose
// references have not been resolved yet.
func CheckWithConfigMaps(data []byte, nodeName string) (*corev1.Pod, error) {
	return check(data, nodeName, true)
}

func check(data []byte, nodeName string, withConfigMaps bool) (*corev1.Pod, error) {
	featureGatesMu.RLock()
	defer featureGatesMu.RUnlock()
	doc, err := parsePodDocument(data)
	if err != nil {
		return nil, err
	}
	pod := new(corev1.Pod)
	problems := doc.DecodePartial(data, pod)
	text, err := ToJSON(data)
	if err != nil {
		return nil, strictyaml.Problems{{Message: err.Error()}}
	}
	internal, err := decode(text)
	if err == nil {
		problems = append(problems, checkNullMapValues(text)...)
		problems = append(problems, validateStrictRules(internal, doc, nodeName)...)
		problems = append(problems, validateStandIn(internal, pod)...)
		problems = append(problems, validateCheckCommand(internal.Annotations)...)
		problems = append(problems, validateAsKubelet(internal, nodeName, withConfigMaps, nil)...)
	} else if len(problems) == 0 {
		problems = strictyaml.Problems{{Message: err.Error()}}
	}
	for i, p := range problems {
		if p.Line == 0 {
			problems[i].Line = doc.NearestLine(p.Field)
		}
	}
	if len(problems) > 0 {
		problems.Sort()
		return nil, problems
	}
	return pod, nil
}

// parsePodDocument rejects input that is not exactly one Pod. The kubelet would use the first document and silently
// ignore the rest.
func parsePodDocument(data []byte) (strictyaml.Document, error) {
	doc, err := strictyaml.ParseSingle(data)
	if err != nil {
		if docs, err := strictyaml.ParseDocuments(data); err == nil && len(docs) > 1 {
			return strictyaml.Document{}, strictyaml.Problems{{Line: docs[1].StartLine(),
				Message: "found a second document, which the kubelet would silently ignore: use one file per Pod"}}
		}
		return strictyaml.Document{}, err
	}
	apiVersion, _ := doc.Scalar("apiVersion")
	kind, _ := doc.Scalar("kind")
	if apiVersion == "v1" && kind == "Pod" {
		return doc, nil
	}
	p := strictyaml.Problem{Field: "kind", Line: doc.NearestLine("kind")}
	switch {
	case !doc.IsMapping():
		p.Field = ""
		p.Message = "is not a Kubernetes object: must be a mapping with apiVersion: v1 and kind: Pod"
	case kind == "" || apiVersion == "":
		p.Message = "apiVersion and kind are required: the kubelet runs v1 Pods"
	case strings.HasSuffix(kind, "List"):
		p.Message = fmt.Sprintf("is %s: the kubelet reads one Pod per file and rejects lists", kind)
	default:
		p.Message = fmt.Sprintf("is %s, apiVersion %s: the kubelet runs only v1 Pods from files", kind, apiVersion)
	}
	return strictyaml.Document{}, strictyaml.Problems{p}
}

// ToJSON converts a manifest to JSON as the kubelet does. It turns panics into errors, because a file on disk can
// contain anything.
func ToJSON(data []byte) (text []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("invalid YAML: the parser failed: %v", r)
		}
	}()
	if err := strictyaml.CheckCost(data); err != nil {
		return nil, err
	}
	return utilyaml.ToJSON(data)
}

// decode decodes a Pod and applies defaults as the kubelet does.
func decode(text []byte) (*core.Pod, error) {
	obj, err := runtime.Decode(legacyscheme.Codecs.UniversalDecoder(), text)
	if err != nil {
		return nil, err
	}
	pod, ok := obj.(*core.Pod)
	if !ok {
		return nil, fmt.Errorf("expected a Pod, got %T", obj)
	}
	return pod, nil
}
