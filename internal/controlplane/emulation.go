package controlplane

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// EmulatedVersion returns the Kubernetes minor version in --emulated-version, or nil if there is none. The flag may be
// repeated, and takes a list of VERSION or COMPONENT=VERSION, where the default component is "kube"
// (k8s.io/component-base/compatibility, toVersionMap).
func (s Settings) EmulatedVersion() *version.Version {
	for entry := range strings.SplitSeq(strings.Join(s.values["emulated-version"], ","), ",") {
		component, value, hasComponent := strings.Cut(entry, "=")
		if !hasComponent {
			component = "kube"
			value = entry
		}
		emulated, err := version.ParseMajorMinor(strings.TrimSpace(value))
		if err == nil && strings.TrimSpace(component) == "kube" {
			return emulated
		}
	}
	return nil
}

// EffectiveVersion returns the minor version whose APIs, features and storage formats the component uses: the emulated
// version, or else that of its image. It returns nil if the image tag is not a version.
func (c Component) EffectiveVersion() *version.Version {
	binary := c.Version()
	if binary == nil {
		return nil
	}
	if emulated := c.EmulatedVersion(); emulated != nil {
		return emulated
	}
	return version.MajorMinor(binary.Major(), binary.Minor())
}

// IsAPIClient reports whether a component must not be newer than the API server.
func IsAPIClient(name string) bool {
	return name == ControllerManager || name == Scheduler || name == CloudControllerManager
}
