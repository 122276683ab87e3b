package rule

import (
	"errors"
	"testing"
	"time"

	"github.com/perch-gitops/perch/sync/lifecycle"
)

func waitingServer(name string, change ...func(*Node)) Node {
	node := waiting(name, change...)
	node.IsControlPlane = true
	return node
}

func decideWait(t *testing.T, node string, fleet *Fleet) *RetryAfterError {
	t.Helper()
	wait, isWaiting := errors.AsType[*RetryAfterError](Decide(wants(node, 1), fleet).Err)
	if !isWaiting {
		t.Fatalf("node %s does not wait", node)
	}
	return wait
}

func TestDecide_TellsOnlyTheNextServerThatItIsNext(t *testing.T) {
	waitsForPeers := func(n *Node) { n.WaitingFor = lifecycle.CheckPeers }
	etcdHost := func(n *Node) { n.IsEtcdHost = true }
	// Node a holds the slot, and node c asks.
	for name, tt := range map[string]struct {
		b, c Node
		want bool
	}{
		"the node before it has finished":         {waitingServer("b", runsIt), waitingServer("c"), true},
		"it is an etcd host":                      {waitingServer("b", runsIt), waiting("c", etcdHost), true},
		"it is a worker":                          {waitingServer("b", runsIt), waiting("c"), false},
		"it is retrying the commit":               {waitingServer("b", runsIt), waitingServer("c", backingOff), false},
		"another node is ahead":                   {waitingServer("b"), waitingServer("c"), false},
		"the node before it is held":              {waitingServer("b", holdsPod), waitingServer("c"), true},
		"the node before it waits for the holder": {waitingServer("b", waitsForPeers), waitingServer("c"), false},
		"the node after it waits for the holder":  {waitingServer("d", waitsForPeers), waitingServer("c"), true},
		"another node is down":                    {waitingServer("b", runsIt, notReady), waitingServer("c"), false},
	} {
		t.Run(name, func(t *testing.T) {
			fleet := in(Group{Members: []Node{waitingServer("a"), tt.b, tt.c}, Slots: slots("a")})
			if got := decideWait(t, "c", fleet).IsNextInQueue; got != tt.want {
				t.Errorf("IsNextInQueue = %t, want %t", got, tt.want)
			}
		})
	}
}

func TestDecide_LetsOnlyServersAskOftenDuringARecentTurn(t *testing.T) {
	members := []Node{waitingServer("a"), waitingServer("b"), waitingServer("c"), waiting("w")}
	for _, tt := range []struct {
		node          string
		heldFor, want time.Duration
	}{
		{"b", 4 * time.Minute, time.Second},
		{"c", 4 * time.Minute, 5 * time.Second},
		{"w", 4 * time.Minute, 30 * time.Second},
		{"b", 6 * time.Minute, 5 * time.Second},
		{"c", 6 * time.Minute, 30 * time.Second},
	} {
		fleet := in(Group{Members: members, Slots: slots("a")}, at(noon.Add(tt.heldFor)))
		if got := decideWait(t, tt.node, fleet).After; got != tt.want {
			t.Errorf("after %s, node %s asks again in %s, want %s", tt.heldFor, tt.node, got, tt.want)
		}
	}
}
