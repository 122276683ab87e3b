package peers_test

import (
	"context"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/peers"
)

func (c *cluster) wantLost(names ...string) {
	c.t.Helper()
	if lost := c.wantUnready().Lost; !slices.Equal(lost, names) {
		c.t.Errorf("Lost = %q, want %q", lost, names)
	}
}

// lose makes API servers that have been ready stay down until they count as gone.
func (c *cluster) lose(addresses ...string) {
	c.wantUnready()
	for _, address := range addresses {
		c.servers[address] = refuses
	}
	c.observeFor(peers.UnreadyTimeout + 2*time.Minute)
}

func TestTracker_FindsTheLastAPIServer(t *testing.T) {
	runCluster(t, "both peers are lost, also after a restart of the agent, until one returns", 3, func(t *testing.T, c *cluster) {
		c.lose(second, third)
		c.restart()
		c.wantLost("n2", "n3")
		c.servers[third] = http.StatusOK
		c.wantLost()
	})
	runCluster(t, "the warning says whether the node still restarts its API server", 3, func(t *testing.T, c *cluster) {
		for _, step := range []struct{ address, want string }{{second, "without waiting"}, {third, "holds back"}} {
			c.lose(step.address)
			warnings := c.tracker.Warnings(t.Context(), c.inPlace.ListPods())
			if message := warnings[len(warnings)-1].Message; !strings.Contains(message, step.want) {
				t.Errorf("the warning is %q, want %q", message, step.want)
			}
		}
	})
	runCluster(t, "a node whose own server is down has nothing to keep, even within its time slice", 3, func(_ *testing.T, c *cluster) {
		c.lose(second, third)
		time.Sleep(c.wantUnready().Wait)
		c.servers[local] = refuses
		c.wantLost()
	})
	runCluster(t, "a member that has never had an API server does not count", 3, func(_ *testing.T, c *cluster) {
		c.servers[second], c.servers[third] = refuses, refuses
		c.observeFor(peers.UnreadyTimeout)
		c.wantLost()
	})
	runCluster(t, "a member that was removed does not count", 3, func(_ *testing.T, c *cluster) {
		c.servers[third] = refuses
		c.observeFor(peers.UnreadyTimeout)
		c.lose(second)
		c.wantLost("n2")
		c.members.Remove(1)
		c.wantLost()
	})
	runCluster(t, "members that have become etcd hosts do not count", 3, func(_ *testing.T, c *cluster) {
		c.config.ListEtcdHosts = func(context.Context) ([]string, error) { return []string{"192.0.2.2", "192.0.2.3"}, nil }
		c.restart()
		c.lose(second, third)
		c.wantLost()
	})
	runCluster(t, "deleting the file makes the node forget its peers", 3, func(t *testing.T, c *cluster) {
		c.lose(second, third)
		if err := os.Remove(c.config.File); err != nil {
			t.Fatal(err)
		}
		c.restart()
		c.observeFor(peers.UnreadyTimeout)
		c.wantLost()
	})
	runWithExternalEtcd(t, "a peer whose Node is deleted does not count", func(_ *testing.T, c *cluster, nodes *nodeList) {
		c.lose(second)
		c.wantLost("cp-2")
		delete(nodes.addresses, "cp-2")
		time.Sleep(time.Minute)
		c.wantLost()
	})
}
