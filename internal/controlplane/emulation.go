package controlplane

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// ForwardCompatibleFlag makes an emulating API server also serve the newer versions of its enabled beta APIs.
const ForwardCompatibleFlag = "emulation-forward-compatible"

// firstForwardCompatibleRelease is the first version whose API server has ForwardCompatibleFlag.
var firstForwardCompatibleRelease = version.MajorMinor(1, 33)

// HasForwardCompatibleFlag reports whether the API server of a release accepts ForwardCompatibleFlag.
func HasForwardCompatibleFlag(binary *version.Version) bool {
	return binary.AtLeast(firstForwardCompatibleRelease)
}

// EmulationOnlyFlags returns the enabled flags with which an API server exits unless it emulates an older version
// (k8s.io/apiserver/pkg/server/options, ServerRunOptions.Validate).
func (s Settings) EmulationOnlyFlags() (flags []string) {
	for _, flag := range []string{ForwardCompatibleFlag, "runtime-config-" + ForwardCompatibleFlag} {
		if isEnabled, _ := strconv.ParseBool(s.Get(flag)); isEnabled {
			flags = append(flags, flag)
		}
	}
	return flags
}

var betaAPIPattern = regexp.MustCompile(`^api/(all|beta)$|/v\d+beta\d+(/|$)`)

// EnabledBetaAPIs returns the keys of --runtime-config that enable beta APIs.
//
// Once such an API has a newer version, the code of Kubernetes uses only that version. Emulation hides it without
// ForwardCompatibleFlag, so an API server that watches it never becomes ready.
func (s Settings) EnabledBetaAPIs() []string {
	return slices.DeleteFunc(s.EnabledKeys("runtime-config"), func(key string) bool { return !betaAPIPattern.MatchString(key) })
}

// EnabledKeys returns the sorted keys that are true in a flag of the form KEY=BOOL,KEY=BOOL. The last setting of a key
// counts, and a key without a value is true.
func (s Settings) EnabledKeys(flag string) []string {
	var enabled []string
	for key, value := range s.kubeValues(flag) {
		if isTrue, _ := strconv.ParseBool(value); isTrue || value == "" {
			enabled = append(enabled, key)
		}
	}
	slices.Sort(enabled)
	return enabled
}

// EmulatedVersion returns the Kubernetes minor version in --emulated-version, or nil if there is none.
func (s Settings) EmulatedVersion() *version.Version { return s.kubernetesVersion("emulated-version") }

// MinCompatibilityVersion returns the Kubernetes minor version in --min-compatibility-version, or nil if there is none.
// The API server chooses storage formats and CEL libraries that versions before it may not support.
func (s Settings) MinCompatibilityVersion() *version.Version {
	return s.kubernetesVersion("min-compatibility-version")
}

// kubernetesVersion parses a flag that may be repeated, and takes a list of VERSION or COMPONENT=VERSION, where the default
// component is "kube" (k8s.io/component-base/compatibility, toVersionMap).
func (s Settings) kubernetesVersion(flag string) *version.Version {
	for entry := range strings.SplitSeq(strings.Join(s.values[flag], ","), ",") {
		component, value, hasComponent := strings.Cut(entry, "=")
		if !hasComponent {
			component = "kube"
			value = entry
		}
		parsed, err := version.ParseMajorMinor(strings.TrimSpace(value))
		if err == nil && strings.TrimSpace(component) == "kube" {
			return parsed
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
