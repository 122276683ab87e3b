package scaffold

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

const gracefulHeader = `# Settings that keep clients from noticing the restart of a control-plane node. They need several nodes, and a load balancer
# that removes an API server within 3 seconds of a failing /readyz; see upgrade.md in perch's manual.
#
# This component takes effect once ../../base/kustomization.yaml lists it, which restarts each Pod that it patches:
#   components: [../` + GracefulDir + `]
`

const releaseLeaseHeader = `# Makes the controller manager release its Lease when it terminates, so that another node takes over at once. The feature
# gate is alpha. It requires Kubernetes 1.36 or later, and is unsupported with --emulated-version.
#
# This component takes effect once ../../base/kustomization.yaml lists it, which restarts each controller manager:
#   components: [../` + releaseLeaseDir + `]
`

// patchTarget locates the flags of a component, which are in the same place on all nodes.
type patchTarget struct {
	namespace string
	pod       string
	container int
	// field is command or args, whichever ends the command line.
	field string
}

// sharedComponent is a control-plane component on all nodes that run it.
type sharedComponent struct {
	patchTarget
	pods      []*corev1.Pod
	instances []controlplane.Component
}

// findSharedComponent returns false if no node runs a component, or if one patch cannot append a flag to all its instances.
func findSharedComponent(nodes [][]*corev1.Pod, name string) (sharedComponent, bool) {
	var shared sharedComponent
	for _, pods := range nodes {
		pod, instance, found := controlplane.FindAmong(pods, name)
		if !found {
			continue
		}
		target := patchTarget{namespace: pod.Namespace, pod: pod.Name, field: "command"}
		target.container = slices.IndexFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == instance.Container.Name })
		if len(instance.Container.Args) > 0 {
			target.field = "args"
		}
		_, isDirect := instance.Invocation()
		isConsistent := len(shared.pods) == 0 || shared.patchTarget == target
		if !isDirect || !isConsistent || target.container < 0 {
			return sharedComponent{}, false
		}
		shared.patchTarget = target
		shared.pods = append(shared.pods, pod)
		shared.instances = append(shared.instances, instance)
	}
	return shared, len(shared.pods) > 0
}

// hasFlag reports whether any node sets a flag to a value that contains text.
func (s sharedComponent) hasFlag(flag, text string) bool {
	return slices.ContainsFunc(s.instances, func(c controlplane.Component) bool {
		return slices.ContainsFunc(c.Values(flag), func(value string) bool { return strings.Contains(value, text) })
	})
}

// formatPatch returns an item for the list of patches.
func (t patchTarget) formatPatch(operations string) string {
	return fmt.Sprintf("- target: %s\n  patch: |\n%s", formatTarget(t.namespace, t.pod), operations)
}

func (t patchTarget) formatAppend(comment, flag string) string {
	return fmt.Sprintf("    # %s\n    - {op: add, path: /spec/containers/%d/%s/-, value: %q}\n", comment, t.container, t.field, flag)
}

func generateGracefulComponent(nodes [][]*corev1.Pod) string {
	list := formatEtcdServers(nodes)
	patches := formatStartupProbePatches(nodes)
	listsSeveralMembers := func(pods []*corev1.Pod) bool { return controlplane.ListSharedEndpoints(pods) != nil }
	if list != "" || slices.ContainsFunc(nodes, listsSeveralMembers) {
		patch, isSafe := formatMemberPatch(nodes)
		patches += patch
		if !isSafe {
			list = ""
		}
	}
	return formatGracefulComponent(nodes, gracefulHeader, patches, list)
}

// formatMemberPatch returns a patch that keeps the members beside the API servers from starting an empty cluster, or "" if
// no patch can. It is appended even to a member that has the flag, because kubeadm upgrade drops that copy. isSafe is false
// if a member can still start an empty cluster.
func formatMemberPatch(nodes [][]*corev1.Pod) (patch string, isSafe bool) {
	var memberPods [][]*corev1.Pod
	isSafe = true
	for _, pods := range nodes {
		_, server, _ := controlplane.FindAmong(pods, controlplane.APIServer)
		if pod, member, found := controlplane.FindLocalEtcd(pods, server); found {
			memberPods = append(memberPods, []*corev1.Pod{pod})
			isSafe = isSafe && !member.StartsEmptyCluster()
		}
	}
	members, found := findSharedComponent(memberPods, controlplane.Etcd)
	if !found || slices.ContainsFunc(members.instances, controlplane.Component.HasClusterStateVariable) {
		return "", isSafe
	}
	const comment = "Exit without data, instead of serving an empty cluster to the API servers of all nodes. The last copy of the flag wins."
	return members.formatPatch(members.formatAppend(comment, controlplane.ExistingClusterArgument)), true
}

// formatGracefulComponent leaves out the flags that a node already has, because an appended flag would override them.
func formatGracefulComponent(nodes [][]*corev1.Pod, header, patches, replacements string) string {
	servers, found := findSharedComponent(nodes, controlplane.APIServer)
	if !found {
		return ""
	}
	operations := ""
	added := map[string]string{}
	for _, flag := range controlplane.ShutdownFlags {
		if !servers.hasFlag(flag.Name, "") {
			operations += servers.formatAppend(flag.Purpose, flag.String())
			added[flag.Name] = flag.Value
		}
	}
	operations += formatGracePeriod(servers, added)
	if operations != "" {
		patches = servers.formatPatch(operations) + patches
	}
	body := replacements
	if patches != "" {
		body = "patches:\n" + patches + body
	}
	if body == "" {
		return ""
	}
	return header + componentType + body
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

const etcdServersPrefix = "--etcd-servers="

// formatEtcdServers returns a replacement that lists all etcd members, or "". A second --etcd-servers would extend the list,
// and a JSON patch would depend on the position of the flag.
func formatEtcdServers(nodes [][]*corev1.Pod) string {
	servers, found := findSharedComponent(nodes, controlplane.APIServer)
	topology := controlplane.InferTopology(nodes)
	if !found || len(topology.EtcdURLs) < 2 {
		return ""
	}
	isComplete := true
	for i, server := range servers.instances {
		container := servers.pods[i].Spec.Containers[servers.container]
		words := container.Command
		if servers.field == "args" {
			words = container.Args
		}
		isReplaceable := len(server.Values("etcd-servers")) == 1 && slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, etcdServersPrefix) })
		if !isReplaceable || !topology.IsUsedBy(server) || server.Get("etcd-cafile") == "" {
			return ""
		}
		isComplete = isComplete && topology.CountListedMembers(server) >= topology.EtcdMembers
	}
	if isComplete {
		return ""
	}
	return fmt.Sprintf(`replacements:
# Use the other etcd members while one restarts. These must be the members of one cluster, each with a server certificate for
# its address. perch node add and perch node remove keep the list current.
- sourceValue: %s
  targets:
  - select: {kind: Pod, namespace: %s, name: %s}
    fieldPaths: ["spec.containers.%d.%s.[=%s]"]
`, quoteYAML(etcdServersPrefix+strings.Join(topology.EtcdURLs, ",")), quoteYAML(servers.namespace), quoteYAML(regexp.QuoteMeta(servers.pod)),
		servers.container, servers.field, etcdServersPrefix)
}

// generateReleaseLeaseComponent appends a second --feature-gates flag. The controller manager merges repeated flags, but
// rejects a mix of gates with and without the "kube:" prefix (k8s.io/component-base/compatibility/registry.go).
func generateReleaseLeaseComponent(nodes [][]*corev1.Pod) string {
	managers, found := findSharedComponent(nodes, controlplane.ControllerManager)
	if !found || managers.hasFlag("feature-gates", controlplane.ReleaseLeaseGate) {
		return ""
	}
	gate := controlplane.ReleaseLeaseGate + "=true"
	if managers.hasFlag("feature-gates", "kube:") {
		gate = "kube:" + gate
	}
	operation := managers.formatAppend("A repeated --feature-gates flag adds to the earlier ones.", "--feature-gates="+gate)
	return releaseLeaseHeader + componentType + "patches:\n" + managers.formatPatch(operation)
}
