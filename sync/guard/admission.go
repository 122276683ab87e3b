package guard

import (
	"path"
	"slices"
	"strconv"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/render"
)

// This file finds API servers that would reject new Pods of kube-proxy and network plugins. Running Pods keep running, so no
// node would notice.

const (
	privilegedFlag = "allow-privileged"
	// daemonSetUser creates the Pods of kube-proxy.
	daemonSetUser = "system:serviceaccount:kube-system:daemon-set-controller"
)

// checkPrivilegedPods objects to a change that turns --allow-privileged off or removes it, because its default is false
// (k8s.io/kubernetes/cmd/kube-apiserver/app/options).
func checkPrivilegedPods(before, after render.Manifests) (objections []Objection) {
	const reason = "the API server would no longer allow privileged Pods, so kube-proxy and most network and storage plugins " +
		"would get no new Pods; keep --allow-privileged=true, and limit such Pods with Pod Security"
	for _, step := range planTransitions(findInstances(before, apiServer), findInstances(after, apiServer)) {
		if step.added == nil || !slices.ContainsFunc(step.removed, allowsPrivilegedPods) {
			continue
		}
		if next := *step.added; !allowsPrivilegedPods(next) && controlplane.IsResolved(next.settings.Get(privilegedFlag)) {
			objections = append(objections, PrivilegedPods.Object(reason, next.name).attribute(next.name, harm{component: apiServer}))
		}
	}
	return objections
}

func allowsPrivilegedPods(server instance) bool {
	isAllowed, _ := strconv.ParseBool(server.settings.Get(privilegedFlag)) // An unset flag is false.
	return isAllowed
}

// podSecurityConfig is a part of PodSecurityConfiguration in k8s.io/pod-security-admission.
type podSecurityConfig struct {
	Defaults   struct{ Enforce string }
	Exemptions struct{ Namespaces, Usernames []string }
}

// findPodSecurityDefaults objects to a default level of Pod Security that forbids a privileged DaemonSet in kube-system.
func findPodSecurityDefaults(set render.Manifests, read FileReader) (objections []Objection) {
	const reason = "--admission-control-config-file sets a Pod Security default that rejects new Pods of kube-proxy and network plugins, " +
		"unless their namespace has the label pod-security.kubernetes.io/enforce=privileged; " +
		"add kube-system and the network plugin's namespace to exemptions.namespaces"
	for _, m := range set {
		server, _ := controlplane.Find(m.Pod, apiServer)
		if slices.Contains(splitValues(server.Values("disable-admission-plugins")), "PodSecurity") {
			continue
		}
		config := readPodSecurity(m, server, read)
		isExempt := slices.Contains(config.Exemptions.Namespaces, "kube-system") || slices.Contains(config.Exemptions.Usernames, daemonSetUser)
		if slices.Contains([]string{"baseline", "restricted"}, config.Defaults.Enforce) && !isExempt {
			objections = append(objections, PodSecurityDefault.Object(reason, m).attribute(m.String(), harm{component: apiServer}))
		}
	}
	return objections
}

// readPodSecurity returns the plugin's configuration, which is empty if it cannot be read. The first entry counts, and
// its embedded configuration takes precedence over its path (k8s.io/apiserver/pkg/admission/config.go).
func readPodSecurity(m render.Manifest, server controlplane.Component, read FileReader) (config podSecurityConfig) {
	file := server.Get("admission-control-config-file")
	if file == "" {
		return config
	}
	var admission struct {
		Plugins []struct {
			Name, Path    string
			Configuration *podSecurityConfig
		}
	}
	_ = read.Decode(m, server.Container, file, &admission) // An unreadable file lists no plugins.
	for _, plugin := range admission.Plugins {
		switch {
		case plugin.Name != "PodSecurity":
			continue
		case plugin.Configuration != nil:
			return *plugin.Configuration
		case plugin.Path == "":
			return config
		case !path.IsAbs(plugin.Path):
			plugin.Path = path.Join(path.Dir(file), plugin.Path)
		}
		_ = read.Decode(m, server.Container, plugin.Path, &config) // An unreadable file sets no default.
		break
	}
	return config
}
