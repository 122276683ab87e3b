package scaffold

import (
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

const gracefulHeader = `# Settings that keep clients from noticing the restart of a control-plane node. They need several nodes, and a load balancer
# that removes an API server within 3 seconds of a failing /readyz; see upgrade.md in perch's manual.
#
# This component takes effect once ../../base/kustomization.yaml lists it, which restarts each Pod that it patches:
#   components: [../` + gracefulDir + `]
`

const releaseLeaseHeader = `# Makes the controller manager release its Lease when it terminates, so that another node takes over at once. The feature
# gate is alpha. It requires Kubernetes 1.36 or later, and is unsupported with --emulated-version.
#
# This component takes effect once ../../base/kustomization.yaml lists it, which restarts each controller manager:
#   components: [../` + releaseLeaseDir + `]
`

// generateGracefulComponent returns the settings for fast restarts, and those that let API servers use all etcd members. If
// includesFastRestarts is true, it refers to that component, and the Pods must already have its settings.
func generateGracefulComponent(nodes [][]*corev1.Pod, includesFastRestarts bool) string {
	servers, found := findSharedComponent(nodes, controlplane.APIServer)
	if !found {
		return ""
	}
	list := formatEtcdServers(nodes)
	memberPatch := ""
	listsSeveralMembers := func(pods []*corev1.Pod) bool { return controlplane.ListSharedEndpoints(pods) != nil }
	if list != "" || slices.ContainsFunc(nodes, listsSeveralMembers) {
		var isSafe bool
		if memberPatch, isSafe = formatMemberPatch(nodes); !isSafe {
			list = ""
		}
	}
	body := formatRestartSettings(nodes, servers, memberPatch, list)
	if includesFastRestarts {
		body = "components: [../" + path.Base(FastRestartsDir) + "]\n" + body
	}
	return formatComponent(gracefulHeader, body)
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
	return fmt.Sprintf(`# Use the other etcd members while one restarts. These must be the members of one cluster, each with a server certificate for
# its address. perch node add and perch node remove keep the list current.
- sourceValue: %s
  targets:
%s`, quoteYAML(etcdServersPrefix+strings.Join(topology.EtcdURLs, ",")), servers.formatWordTarget(etcdServersPrefix))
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
	return formatComponent(releaseLeaseHeader, "patches:\n"+managers.formatPatch(operation))
}
