package fleet

import (
	"encoding/json"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/sync/guard"
)

// AnnotationKubernetes holds a guard.Kubernetes with the version of the node's API server.
const AnnotationKubernetes = "perch/kubernetes"

// encodeOptional returns the JSON form of a value, or an empty string, which removes the annotation, if it is nil.
func encodeOptional[T any](value *T) string {
	if value == nil {
		return ""
	}
	return toJSON(value)
}

// parseKubernetes parses AnnotationKubernetes. It returns nil if the annotation is missing or malformed.
func parseKubernetes(annotation string) *guard.Kubernetes {
	var published guard.Kubernetes
	if json.Unmarshal([]byte(annotation), &published) != nil {
		return nil
	}
	binary, err := version.ParseGeneric(published.Version)
	if err != nil || published.EffectiveVersion() == nil {
		return nil
	}
	// The result is rebuilt from the parsed versions, because another client may have written any text.
	parsed := &guard.Kubernetes{Version: binary.String(), Upgrade: guard.UpgradeFinal}
	if published.EmulatedVersion != "" {
		parsed.EmulatedVersion = published.EffectiveVersion().String()
		parsed.Upgrade = guard.UpgradeReversible
	}
	return parsed
}
