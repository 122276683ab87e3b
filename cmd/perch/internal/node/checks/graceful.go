package checks

import (
	"context"
	"crypto/x509"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/sync/certificates"
	"github.com/perch-gitops/perch/sync/etcd"
)

// checkGraceful evaluates the repository's manifests if they are available, because that is where a setting is changed.
func checkGraceful(ctx context.Context, n *Node) Result {
	manifests := n.installed
	if n.revision != nil {
		manifests = n.revision.Manifests
	}
	pods := manifests.ListPods()
	if _, _, found := controlplane.FindAmong(pods, controlplane.APIServer); !found {
		return skip("this node runs no API server")
	}
	var problems []Result
	for _, pod := range pods {
		if problem := controlplane.CheckEmptyStart(pod, controlplane.ListSharedEndpoints(pods)); problem != nil {
			problems = append(problems, warn(problem.Message, "in the repository, "+problem.Fix))
		}
	}
	topology := n.observeTopology(ctx)
	if !topology.IsMultiNode {
		return combine(problems, skip("no other control plane node is known"))
	}
	for _, problem := range controlplane.CheckGracefulSettings(pods, topology) {
		problems = append(problems, warn(problem.Message, "in the repository, "+problem.Fix))
	}
	problems = append(problems, checkEtcdServerCertificate(n.installed.ListPods(), topology)...)
	return combine(problems, pass("the API server has the settings for a graceful restart"))
}

// observeTopology asks the local etcd for its members. Without one, it counts the control plane nodes in the fleet file.
func (n *Node) observeTopology(ctx context.Context) controlplane.Topology {
	fromFleet := controlplane.Topology{IsMultiNode: n.controlPlaneNodes > 1}
	pod, _, found := findLocalEtcd(n.installed.ListPods())
	client := n.Config.NewEtcd(etcd.Config{})
	if !found || client == nil {
		return fromFleet
	}
	membership, err := client.Membership(ctx, pod)
	if err != nil {
		return fromFleet // The etcd check reports the error.
	}
	var topology controlplane.Topology
	for _, member := range membership.Members {
		if hasStarted := member.Name != ""; hasStarted {
			topology.EtcdMembers++
		}
		if i := slices.IndexFunc(member.ClientURLs, controlplane.IsRemoteEtcdURL); i >= 0 {
			topology.EtcdURLs = append(topology.EtcdURLs, member.ClientURLs[i])
		}
	}
	slices.Sort(topology.EtcdURLs)
	if len(topology.EtcdURLs) < topology.EtcdMembers {
		topology.EtcdURLs = nil
	}
	topology.IsMultiNode = topology.EtcdMembers > 1
	return topology
}

func findLocalEtcd(pods []*corev1.Pod) (*corev1.Pod, controlplane.Component, bool) {
	_, server, _ := controlplane.FindAmong(pods, controlplane.APIServer)
	return controlplane.FindLocalEtcd(pods, server)
}

// checkEtcdServerCertificate warns if API servers could not verify the local member at the URL under which they should list
// it. They would stay healthy on the other members, so nothing else reveals that.
func checkEtcdServerCertificate(pods []*corev1.Pod, topology controlplane.Topology) []Result {
	pod, member, found := findLocalEtcd(pods)
	if !found {
		return nil
	}
	file, err := controlplane.HostFile(pod, member.Container, member.Get("cert-file"))
	if err != nil {
		return nil
	}
	certificate := readCertificate(file)
	if certificate == nil {
		return nil // The certificates check reports an unreadable file.
	}
	var problems []Result
	for _, advertised := range member.List("advertise-client-urls") {
		parsed, err := url.Parse(advertised)
		if err == nil && slices.Contains(topology.EtcdURLs, advertised) && certificate.VerifyHostname(parsed.Hostname()) != nil {
			problems = append(problems, warn(fmt.Sprintf("%s is not valid for %s, so API servers cannot use this etcd member at %s", file, parsed.Hostname(), advertised),
				"issue a certificate that includes this address; with kubeadm, add it to etcd.local.serverCertSANs"))
		}
	}
	return problems
}

// readCertificate returns the first certificate in a PEM file, or nil.
func readCertificate(file string) *x509.Certificate {
	data, _ := os.ReadFile(file) //nolint:gosec // The path comes from a static Pod.
	if all := certificates.ParseValid(data); len(all) > 0 {
		return all[0]
	}
	return nil
}

// countControlPlaneNodes returns the number of nodes with the control plane label in a commit's fleet file.
func countControlPlaneNodes(tree fs.FS) int {
	data, err := fs.ReadFile(tree, nodeselect.File)
	if err != nil {
		return 0
	}
	fleet, _ := nodeselect.Parse(data) //nolint:errcheck // The manifests check reports an invalid fleet file.
	count := 0
	for _, node := range fleet.Nodes {
		if _, hasLabel := node.Labels["node-role.kubernetes.io/control-plane"]; hasLabel {
			count++
		}
	}
	return count
}
