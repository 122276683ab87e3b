package controlplane

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/lists"
)

// This file determines what an etcd member does if it starts without data (bootstrapCluster in
// server/etcdserver/bootstrap.go). A member with data ignores these flags.

const (
	// ClusterStateFlag is the flag that decides whether a member without data creates a cluster or joins one.
	ClusterStateFlag = "initial-cluster-state"
	// ExistingClusterArgument keeps a member from creating a cluster. It overrides an earlier copy of the flag.
	ExistingClusterArgument = "--" + ClusterStateFlag + "=existing"
)

// RequiresExistingCluster reports whether an etcd member refuses to create a cluster.
func (c Component) RequiresExistingCluster() bool { return c.Get(ClusterStateFlag) == "existing" }

// HasNoPeers reports whether the flags of an etcd member are known, and lead to no other member. That is so on kubeadm's
// first node, and on every node after kubeadm upgrade.
func (c Component) HasNoPeers() bool {
	isSet := func(flag string) bool { return c.Get(flag) != "" }
	if c.IncompleteReason != "" || slices.ContainsFunc([]string{"config-file", "discovery", "discovery-srv", "discovery-token"}, isSet) {
		return false
	}
	names := map[string]bool{} // A member has one entry for each of its peer URLs.
	for _, entry := range c.List("initial-cluster") {
		name, _, _ := strings.Cut(entry, "=")
		names[name] = true
	}
	return len(names) <= 1
}

// StartsEmptyCluster reports whether an etcd member is known to create a cluster of its own if it loses its data.
func (c Component) StartsEmptyCluster() bool {
	members := c.Get("initial-cluster")
	isKnown := IsResolved(c.Get(ClusterStateFlag)) && (IsResolved(members) || strings.Contains(members, "="))
	return isKnown && c.HasNoPeers() && !c.RequiresExistingCluster()
}

// ListSharedEndpoints returns the --etcd-servers of the API server among a node's Pods, if they lead to several members. The
// local member appears once, with its first advertised URL.
func ListSharedEndpoints(pods []*corev1.Pod) []string {
	_, server, _ := FindAmong(pods, APIServer)
	_, local, _ := FindLocalEtcd(pods, server)
	advertised := local.List("advertise-client-urls")
	var endpoints []string
	for _, endpoint := range server.EtcdServers() {
		isLocal := IsLoopbackURL(endpoint) || slices.Contains(advertised, endpoint) ||
			slices.Contains(local.List("listen-client-urls"), endpoint)
		if isLocal && len(advertised) > 0 {
			endpoint = advertised[0]
		}
		endpoints = lists.AppendUnique(endpoints, endpoint)
	}
	if len(endpoints) < 2 {
		return nil
	}
	return endpoints
}

// CheckEmptyStart returns a problem if a Pod's etcd member would serve an empty cluster at one of the endpoints, which are
// results of ListSharedEndpoints. An API server does not compare the cluster IDs of its endpoints, so it would acknowledge
// writes that the real cluster never gets, and stay ready.
func CheckEmptyStart(pod *corev1.Pod, endpoints []string) *SettingProblem {
	member, found := Find(pod, Etcd)
	if !found || !member.StartsEmptyCluster() || !MayLeadTo(endpoints, member.List("advertise-client-urls")) {
		return nil
	}
	edit := "append `- " + ExistingClusterArgument + "` to the flags of container " + member.Container.Name
	if member.HasClusterStateVariable() {
		edit = "set ETCD_INITIAL_CLUSTER_STATE to existing in container " + member.Container.Name
	}
	return &SettingProblem{
		Pod: pod.Namespace + "/" + pod.Name,
		Message: "if this etcd member loses its data, it starts an empty cluster, " +
			"and each API server that lists it beside other members in --etcd-servers loses writes",
		Fix: edit + ", so that it exits instead; this restarts etcd",
	}
}

// HasClusterStateVariable reports whether an etcd member takes ClusterStateFlag from its environment. It then exits if it
// also gets the flag (verifyEnv in pkg/flags/flag.go).
func (c Component) HasClusterStateVariable() bool {
	return c.Get(ClusterStateFlag) != "" && len(c.Values(ClusterStateFlag)) == 0
}

// MayLeadTo reports whether one of the endpoints can lead to an etcd member with the advertised URLs. A host name may stand for
// any address.
func MayLeadTo(endpoints, advertisedURLs []string) bool {
	for _, endpoint := range endpoints {
		wanted, isWantedIP := urlAddress(endpoint)
		for _, advertised := range advertisedURLs {
			own, isOwnIP := urlAddress(advertised)
			if urlPort(advertised) == urlPort(endpoint) && (!isOwnIP || !isWantedIP || own == wanted) {
				return true
			}
		}
	}
	return false
}
