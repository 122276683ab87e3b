package scaffold

import (
	"cmp"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

const fastRestartsHeader = `# Settings that shorten the restarts of the Kubernetes components. They suit every cluster, and leave etcd alone.
#
# This component takes effect once ../../base/kustomization.yaml lists it, which restarts each Pod that it patches:
#   components: [../` + FastRestartsDir + `]
`

const defaultFlagsComment = "# Each flag is added only if the API server lacks it. To use another value, set the flag in the base.\n"

func generateFastRestartsComponent(nodes [][]*corev1.Pod) string {
	servers, found := findSharedComponent(nodes, controlplane.APIServer)
	if !found {
		return ""
	}
	return formatComponent(fastRestartsHeader, formatRestartSettings(nodes, servers, "", ""))
}

// formatRestartSettings returns the fields of a component with the settings for fast restarts that the nodes lack, followed
// by more patches and by more replacements in the API server. Applying those settings twice has the same result as once.
func formatRestartSettings(nodes [][]*corev1.Pod, servers sharedComponent, morePatches, moreReplacements string) string {
	replacements := ""
	added := map[string]string{}
	for _, flag := range controlplane.ListShutdownFlags(len(servers.pods)) {
		if !servers.hasFlag(flag.Name, "") {
			replacements += servers.formatDefaultFlag(flag)
			added[flag.Name] = flag.Value
		}
	}
	if replacements != "" {
		replacements = defaultFlagsComment + replacements
	}
	replacements += moreReplacements

	patches := ""
	// Even without an operation, the patch tests the position of the container that the replacements edit.
	if operations := formatGracePeriod(servers, added) + servers.formatStartupProbe(); operations != "" || replacements != "" {
		patches = servers.formatPatch(operations)
	}
	for _, name := range []string{controlplane.ControllerManager, controlplane.Scheduler} {
		if client, found := findSharedComponent(nodes, name); found && client.formatStartupProbe() != "" {
			patches += client.formatPatch(client.formatStartupProbe())
		}
	}
	return formatField("patches", patches+morePatches) + formatField("replacements", replacements)
}

func formatField(name, items string) string {
	if items == "" {
		return ""
	}
	return name + ":\n" + items
}

// formatDefaultFlag returns a replacement that appends a flag unless the container has it, which no patch can express.
//
// If no word matches the pattern NAME|NAME=VALUE, kustomize appends the pattern itself (PathMatcher.doSeq in
// sigs.k8s.io/kustomize/kyaml/yaml). It then sets the text before the first "=" of each match to NAME. That turns the pattern
// into the flag, and leaves an existing flag as it is.
func (t patchTarget) formatDefaultFlag(flag controlplane.ShutdownFlag) string {
	name := "--" + flag.Name
	return fmt.Sprintf("# %s\n- sourceValue: %q\n  targets:\n%s    options: {create: true, delimiter: \"=\", index: 0}\n",
		flag.Purpose, name, t.formatWordTarget(name+"|"+flag.String()))
}

// formatGracePeriod returns an operation that extends the grace period if it is too short for the added flags, or "".
func formatGracePeriod(servers sharedComponent, added map[string]string) string {
	var needed, longest int64
	isTooShort := false
	for i, server := range servers.instances {
		seconds := controlplane.ShutdownSeconds(func(flag string) string { return cmp.Or(added[flag], server.Get(flag)) })
		granted := controlplane.GracePeriodSeconds(servers.pods[i])
		isTooShort = isTooShort || granted <= seconds
		needed = max(needed, seconds)
		longest = max(longest, granted)
	}
	if !isTooShort {
		return ""
	}
	const marginSeconds = 10 // Requests in flight need time, too.
	return fmt.Sprintf("    # The kubelet must not kill the server before it has shut down.\n    - {op: add, path: /spec/terminationGracePeriodSeconds, value: %d}\n",
		max(longest, needed+marginSeconds, corev1.DefaultTerminationGracePeriodSeconds))
}
