package peers_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/state"
)

// nodeList holds the control-plane Nodes of a cluster with an external etcd.
type nodeList struct {
	addresses map[string][]string
	err       error
	requests  int
}

func runWithExternalEtcd(t *testing.T, name string, test func(*testing.T, *cluster, *nodeList)) {
	runCluster(t, name, 1, func(t *testing.T, c *cluster) {
		nodes := &nodeList{addresses: map[string][]string{"cp-1": {"192.0.2.1"}, "cp-2": {"192.0.2.2"}}}
		c.inPlace = c.inPlace[1:]
		c.config.HasSlots = true
		c.config.NodeName = "cp-1"
		c.config.ListNodes = func(context.Context) (map[string][]string, error) {
			nodes.requests++
			return nodes.addresses, nodes.err
		}
		c.restart()
		test(t, c, nodes)
	})
}

func TestTracker_FindsPeersThroughTheNodes(t *testing.T) {
	runWithExternalEtcd(t, "a node waits only while a peer is unready", func(t *testing.T, c *cluster, _ *nodeList) {
		c.wantUnready()
		c.servers[second] = refuses
		c.wantUnready("cp-2")
		c.servers[second] = http.StatusUnauthorized
		c.wantUnready()
	})
	runWithExternalEtcd(t, "two nodes have different time slices", func(t *testing.T, c *cluster, _ *nodeList) {
		c.servers["192.0.2.1:6443"] = http.StatusOK
		time.Sleep(c.wantUnready().Wait)
		c.config.NodeName = "cp-2"
		c.restart()
		if wait := c.wantUnready().Wait; wait != 15*time.Second {
			t.Errorf("Wait = %s in the slice of the other node, want 15s", wait)
		}
	})
	runWithExternalEtcd(t, "the peers are remembered while the API is down", func(t *testing.T, c *cluster, nodes *nodeList) {
		nodes.addresses["cp-2"] = append(nodes.addresses["cp-2"], "2001:db8::2")
		c.wantUnready()
		*nodes = nodeList{err: errors.New("no API server is available")}
		c.servers[second] = refuses
		c.restart()
		c.wantUnready("cp-2")
		if urls := peers.ListAPIServers(c.config.File, "6443"); !slices.Equal(urls, []string{"https://" + second, "https://[2001:db8::2]:6443"}) {
			t.Errorf("ListAPIServers() = %q", urls)
		}
		c.servers[local] = refuses
		c.wantUnready()
	})
	runWithExternalEtcd(t, "a node that has never read the Nodes proceeds", func(t *testing.T, c *cluster, nodes *nodeList) {
		nodes.err = errors.New("no API server is available")
		if verdict := c.wantUnready(); verdict.Wait != 0 || verdict.OverlapRisk == "" {
			t.Errorf("verdict = %+v, want only a risk", verdict)
		}
	})
	runWithExternalEtcd(t, "a dead peer is a warning until its Node is deleted", func(t *testing.T, c *cluster, nodes *nodeList) {
		c.servers[second] = refuses
		c.observeFor(peers.UnreadyTimeout)
		c.wantWarnings(state.WarningPeers)
		delete(nodes.addresses, "cp-2")
		time.Sleep(time.Minute)
		c.wantWarnings()
		if verdict := c.wantUnready(); verdict.Wait != 0 || verdict.OverlapRisk != "" {
			t.Errorf("verdict = %+v on the only node", verdict)
		}
	})
	runWithExternalEtcd(t, "an idle node seldom reads the Nodes, but a stop does", func(t *testing.T, c *cluster, nodes *nodeList) {
		if c.observeFor(5 * time.Minute); nodes.requests != 1 {
			t.Errorf("there were %d requests, want 1", nodes.requests)
		}
		nodes.addresses["cp-4"] = []string{"192.0.2.4"}
		c.wantUnready("cp-4")
	})
}

func TestTracker_ExpectsNoAPIServerOnEtcdHosts(t *testing.T) {
	listThird := func(context.Context) ([]string, error) { return []string{"192.0.2.3"}, nil }
	runCluster(t, "a stacked node waits only for the other members", 3, func(t *testing.T, c *cluster) {
		c.config.ListEtcdHosts = listThird
		c.restart()
		c.servers[second], c.servers[third] = refuses, refuses
		c.wantUnready("n2")
		if urls := peers.ListAPIServers(c.config.File, "6443"); !slices.Equal(urls, []string{"https://" + second}) {
			t.Errorf("ListAPIServers() = %q", urls)
		}
	})
	runCluster(t, "an API server that has been seen outweighs the Nodes", 3, func(t *testing.T, c *cluster) {
		c.config.ListEtcdHosts = listThird
		c.restart()
		c.servers[second] = refuses
		c.wantUnready("n2")
		c.servers[third] = refuses
		c.wantUnready("n2", "n3")
	})
	runCluster(t, "an etcd host has no peers", 3, func(t *testing.T, c *cluster) {
		c.inPlace = c.inPlace[:1]
		c.servers[second] = refuses
		c.wantUnready()
		if urls := peers.ListAPIServers(c.config.File, "6443"); len(urls) > 0 {
			t.Errorf("ListAPIServers() = %q", urls)
		}
	})
}
