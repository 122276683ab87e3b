package render

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kjson "sigs.k8s.io/json"

	"github.com/perch-gitops/perch/render/podcheck"
)

// maxManifestBytes is the file size at which the kubelet refuses to read a manifest (pkg/kubelet/config/common.go,
// maxConfigLength).
const maxManifestBytes = 10 << 20

// Parse decodes a manifest as the kubelet's file source does (pkg/kubelet/config/common.go, tryDecodeSinglePod), to
// determine what a node runs. It accepts JSON or YAML, reads only the first document, ignores unknown fields and fields
// in the wrong case, and defaults the namespace to "default". It fails if the kubelet could not read the file, and
// leaves all other validation to podcheck.
//
// file is the base name, which becomes Manifest.File.
func Parse(file string, data []byte) (Manifest, error) {
	m, err := parse(data)
	if err != nil {
		return Manifest{}, fmt.Errorf("parse manifest %q: %w", file, err)
	}
	m.File = file
	return m, nil
}

func parse(data []byte) (Manifest, error) {
	if len(data) >= maxManifestBytes {
		return Manifest{}, fmt.Errorf("size is %d bytes, but the kubelet requires less than %d", len(data), maxManifestBytes)
	}
	text, err := podcheck.ToJSON(data)
	if err != nil {
		return Manifest{}, err
	}
	var doc map[string]any
	if err := kjson.UnmarshalCaseSensitivePreserveInts(text, &doc); err != nil || doc == nil {
		return Manifest{}, errors.New("not a Kubernetes object")
	}
	if err := checkPodType(text); err != nil {
		return Manifest{}, err
	}
	m, err := fromDocument(doc)
	if err != nil {
		return Manifest{}, err
	}
	m.Data = data
	return m, nil
}

// checkPodType checks apiVersion and kind as the kubelet's decoder does. These are the only two fields that are matched
// case-insensitively (apimachinery, SimpleMetaFactory.Interpret).
func checkPodType(text []byte) error {
	var meta metav1.TypeMeta
	if err := json.Unmarshal(text, &meta); err != nil {
		return err
	}
	if meta.APIVersion != "v1" || meta.Kind != "Pod" {
		return fmt.Errorf("apiVersion %q, kind %q: not a v1 Pod", meta.APIVersion, meta.Kind)
	}
	return nil
}

// fromDocument builds a Manifest from an unstructured Pod. It does not set File or Data.
func fromDocument(original map[string]any) (Manifest, error) {
	doc := normalize(original)
	text, err := json.Marshal(doc)
	if err != nil {
		return Manifest{}, err
	}
	pod := new(corev1.Pod)
	if err := kjson.UnmarshalCaseSensitivePreserveInts(text, pod); err != nil {
		return Manifest{}, err
	}
	if pod.Name == "" {
		return Manifest{}, errors.New("metadata.name is missing")
	}
	pod.Namespace = cmp.Or(pod.Namespace, metav1.NamespaceDefault)
	digest, err := contentDigest(doc)
	if err != nil {
		return Manifest{}, err
	}
	return Manifest{Namespace: pod.Namespace, Name: pod.Name, Digest: digest, Pod: pod, Stamp: stampOf(original), doc: doc}, nil
}

// stampOf returns the stamp of an unstructured Pod. The UID is part of the stamp only if the digest annotation is
// present; otherwise it is content.
func stampOf(doc map[string]any) Stamp {
	metadata, _ := doc["metadata"].(map[string]any)
	annotations, _ := metadata["annotations"].(map[string]any)
	digest, _ := annotations[DigestAnnotation].(string)
	attempt, _ := annotations[AttemptAnnotation].(string)
	stamp := StampOf(map[string]string{DigestAnnotation: digest, AttemptAnnotation: attempt})
	if digest != "" {
		stamp.UID, _ = metadata["uid"].(string)
	}
	return stamp
}
