package review

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/internal/controlplane"
)

// maxEtcdMembers is the largest size that etcd recommends for a cluster (https://etcd.io/docs/v3.6/faq/). More members
// than this are taken to be separate clusters, such as those of single-node sites.
const maxEtcdMembers = 7

// etcdMember holds the settings that identify an etcd member.
type etcdMember struct {
	target Target
	pod    string
	name   string
	// peerURLs holds the advertised URLs at which other nodes can reach the member.
	peerURLs []string
	// initialCluster holds the entries of --initial-cluster.
	initialCluster []string
}

// warnAboutEtcdIdentities warns about members of one cluster that share a name or a peer URL. Both must be unique
// (https://etcd.io/docs/v3.6/op-guide/clustering/), but a running member takes its peers from its data directory, so
// the mistake may go unnoticed until a member is replaced or restored.
func warnAboutEtcdIdentities(c *comparison) {
	if c.after.options.NodeName != "" {
		return // All overlays were rendered for the same node.
	}
	samples := slices.Collect(maps.Values(c.after.options.Samples))
	isKnown := func(value string) bool {
		hasSample := slices.ContainsFunc(samples, func(sample string) bool { return sample != "" && strings.Contains(value, sample) })
		return controlplane.IsResolved(value) && !hasSample
	}
	members := listEtcdMembers(c.after)
	for i, member := range members {
		for _, peer := range findEtcdPeers(members, i) {
			var shared []string
			if member.name == peer.name && isKnown(member.name) {
				shared = append(shared, fmt.Sprintf("the name %q", member.name))
			}
			for _, peerURL := range member.peerURLs {
				if slices.Contains(peer.peerURLs, peerURL) && isKnown(peerURL) {
					shared = append(shared, "the peer URL "+peerURL)
				}
			}
			if len(shared) > 0 {
				c.warnings.addFor(member.target, Finding{Pod: member.pod, Message: "several etcd members have " + strings.Join(shared, " and ") +
					"; in one cluster, each member needs its own --name and --initial-advertise-peer-urls, so check the variables of these nodes"})
			}
		}
	}
}

// warnAboutEmptyStarts warns about the members that could serve an empty cluster to the API servers of healthy nodes.
func warnAboutEmptyStarts(c *comparison) {
	endpoints := c.after.listSharedEndpoints()
	for _, result := range c.after.listValidResults() {
		for _, m := range result.Manifests {
			problem := controlplane.CheckEmptyStart(m.Pod, endpoints)
			if problem == nil {
				continue
			}
			if message := problem.Message + "; " + problem.Fix; !c.isRefused(problem.Pod, message) {
				file, _ := c.after.batch.LocateArgument(m, "", "")
				c.warnings.addFor(result.Target, Finding{File: file, Pod: problem.Pod, Message: message})
			}
		}
	}
}

// listSharedEndpoints returns the --etcd-servers of all API servers that list several members.
func (f *Fleet) listSharedEndpoints() (endpoints []string) {
	for _, result := range f.listValidResults() {
		endpoints = append(endpoints, controlplane.ListSharedEndpoints(withoutStandIns(result.Manifests).ListPods())...)
	}
	slices.Sort(endpoints)
	return slices.Compact(endpoints)
}

// listEtcdMembers returns the members whose settings are known and that can have peers on other nodes. It omits unused
// overlays, which may be alternatives for the same node.
func listEtcdMembers(f *Fleet) (members []etcdMember) {
	for _, result := range f.listValidResults() {
		for _, m := range withoutStandIns(result.Manifests) {
			etcd, isEtcd := controlplane.Find(m.Pod, controlplane.Etcd)
			if !isEtcd || etcd.IncompleteReason != "" || etcd.Get("config-file") != "" {
				continue
			}
			member := etcdMember{
				target:         result.Target,
				pod:            m.String(),
				name:           cmp.Or(etcd.Get("name"), "default"),
				peerURLs:       slices.DeleteFunc(etcd.List("initial-advertise-peer-urls"), isLoopbackURL),
				initialCluster: etcd.List("initial-cluster"),
			}
			// An overlay is rendered once for all its nodes, so it does not reveal the values of each.
			if len(member.peerURLs) > 0 && result.knownNodes == 1 {
				members = append(members, member)
			}
		}
	}
	return members
}

// findEtcdPeers returns the other members that appear to be in the cluster of members[index].
func findEtcdPeers(members []etcdMember, index int) (peers []etcdMember) {
	for i, other := range members {
		if i == index || !members[index].mayShareCluster(other) {
			continue
		}
		if peers = append(peers, other); len(peers) >= maxEtcdMembers {
			return nil
		}
	}
	return peers
}

// mayShareCluster follows the rule of controlplane.InferTopology: kubeadm upgrade reduces --initial-cluster to the local
// member, so Pods with the same name count as one cluster unless their lists contradict that.
func (m etcdMember) mayShareCluster(other etcdMember) bool {
	if len(m.initialCluster) > 1 && len(other.initialCluster) > 1 {
		return slices.ContainsFunc(m.initialCluster, func(entry string) bool { return slices.Contains(other.initialCluster, entry) })
	}
	return m.pod == other.pod
}

func isLoopbackURL(text string) bool {
	parsed, err := url.Parse(text)
	if err != nil {
		return false
	}
	address, err := netip.ParseAddr(parsed.Hostname())
	return parsed.Hostname() == "localhost" || (err == nil && address.IsLoopback())
}
