package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/perch-gitops/perch/sync/etcd"
)

// This file finds the peers of a node without an etcd member through the Nodes, and the members that have no API server.

const (
	// checkNodesInterval is the minimum time between two requests for the Nodes before a stop, or while a peer is missing.
	checkNodesInterval = 10 * time.Second
	// idleNodesInterval replaces it otherwise.
	idleNodesInterval = 10 * time.Minute
)

var errNoControlPlaneNodes = errors.New("this node does not run an etcd member, and no Node has the control-plane role")

// discoverPeers updates the list of peers from the local etcd member or, if there is none, from the Nodes.
func (t *Tracker) discoverPeers(ctx context.Context, member *corev1.Pod, nodesInterval time.Duration) error {
	err := t.updateMembership(ctx, member)
	if !errors.Is(err, errNoLocalEtcd) || t.config.ListNodes == nil {
		t.record.Nodes = nil
		t.nodesListedAt = time.Time{}
		return err
	}
	// The Node of an unready peer may have been deleted.
	if t.nodesErr != nil || slices.ContainsFunc(t.record.Peers, func(p peer) bool { return !p.isReady() }) {
		nodesInterval = checkNodesInterval
	}
	if time.Since(t.nodesListedAt).Abs() >= nodesInterval {
		t.nodesErr = t.updateNodes(ctx)
		t.nodesListedAt = time.Now()
	}
	// The last known list remains in use while the API is down, which is when it matters most.
	if t.record.Nodes != nil {
		return nil
	}
	return cmp.Or(t.nodesErr, errNoControlPlaneNodes)
}

// updateNodes records the Nodes in the form of members, so that they get time slices in the same way.
func (t *Tracker) updateNodes(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	addresses, err := t.config.ListNodes(ctx)
	if err != nil {
		return fmt.Errorf("list the control-plane Nodes: %w", err)
	}
	if len(addresses) == 0 {
		t.record.Nodes = nil
		return nil
	}
	nodes := &etcd.Membership{Local: hashNodeName(t.config.NodeName)}
	for name, hosts := range addresses {
		node := etcd.Member{ID: hashNodeName(name), Name: name}
		for _, host := range hosts {
			node.ClientURLs = append(node.ClientURLs, "https://"+net.JoinHostPort(host, "")) // Only the host is used.
		}
		nodes.Members = append(nodes.Members, node)
	}
	slices.SortFunc(nodes.Members, func(a, b etcd.Member) int { return cmp.Compare(a.ID, b.ID) })
	t.record.Nodes = nodes
	return nil
}

// hashNodeName returns the ID of a Node. It orders the time slices, so all releases must agree on it.
func hashNodeName(name string) uint64 {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name))
	return hash.Sum64()
}

// apiServerNodes returns the nodes that are expected to run an API server.
func (r *record) apiServerNodes() etcd.Membership {
	return ptr.Deref(r.Nodes, r.Membership)
}

// dropEtcdHosts omits the results of members that have joined the cluster as etcd hosts, such as a third member beside two
// control-plane nodes. The Nodes are read only for a member on which no API server has ever been seen, or whose API
// server is gone, because a commit may have removed it.
func (t *Tracker) dropEtcdHosts(ctx context.Context, results []peerResult, nodesInterval time.Duration) []peerResult {
	lacksAPIServer := func(result peerResult) bool {
		known := t.record.findPeer(result.member.ID)
		return result.problem != "" && (known.LastReadyURL == "" || known.isGone())
	}
	if t.record.Nodes != nil || !slices.ContainsFunc(results, lacksAPIServer) {
		t.record.EtcdHosts = nil
		return results
	}
	if t.config.ListEtcdHosts != nil && time.Since(t.etcdHostsListedAt).Abs() >= nodesInterval {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		if hosts, err := t.config.ListEtcdHosts(ctx); err == nil {
			t.record.EtcdHosts = hosts
		}
		t.etcdHostsListedAt = time.Now()
	}
	return slices.DeleteFunc(results, func(result peerResult) bool { return lacksAPIServer(result) && t.record.isEtcdHost(result.member) })
}

func (r *record) isEtcdHost(member etcd.Member) bool {
	return slices.ContainsFunc(remoteHosts(member), func(host string) bool { return slices.Contains(r.EtcdHosts, host) })
}
