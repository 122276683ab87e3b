package simulator

import (
	"context"
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/state"
)

var simulateInterruptions = flag.Int("simulate.interruptions", 8, "number of seeds in which a change of etcd interrupts the API server")

// maxInterruption is how long an API server may be unhealthy while its etcd is replaced and restored, if nothing else happens.
const maxInterruption = 15 * time.Second

func (k kubelet) ProbeAPIServer(ctx context.Context, server render.Manifest) (time.Time, bool) {
	startedAt, _ := k.InspectContainer(server.File)
	return startedAt, k.CheckReachable(ctx, nil) == nil && k.CheckHealth(server.File) == nil
}

// isInterruption reports whether a Pod is an unchanged API server, whose only etcd a change replaces.
func (n *simNode) isInterruption(change state.Transaction, pod string) bool {
	from, to := n.world.names(change.From.Commit).on(n.name)[pod], n.world.names(change.To.Commit).on(n.name)[pod]
	return pod+".yaml" == apiServerFile && from == to && strings.HasPrefix(to, withEtcdServers) && n.changesEtcd(change)
}

func TestFleet_InterruptsAPIServersForTheirEtcd(t *testing.T) {
	playSeeds(t, listSeeds(*simulateInterruptions, nil), "-simulate.interruptions", playInterruption)
}

func playInterruption(t *testing.T, l *lab, seed uint64) (broken, story string) {
	random := rand.New(rand.NewPCG(seed, 15))
	good := content{"etcd": withEtcdServers + "1", "kube-apiserver": withEtcdServers + "1"}
	begin := start{nodes: 3, found: true, runs: good["etcd"], content: good, keen: true, groups: oneGroup}
	if random.IntN(2) == 0 {
		begin.nodes, begin.usesSlotsAlone = 1, true
	}
	u := startUpgrade(t, l, begin, random)
	defer u.end()
	u.awaitWithoutRetry(u.newest)
	u.sleepMinutes(2, 4)

	next := content{"etcd": withEtcdServers + "2", "kube-apiserver": good["kube-apiserver"]}
	exits := seed%2 == 1
	if exits {
		next["etcd"] += ":" + fakes.BehaviorExits
	}
	u.pushAndSync(next, u.nodes...)
	n := u.awaitInterruption()
	if n == nil {
		return "interruption: no node has interrupted its API server", u.told()
	}
	if accident := []string{"", "restart the agent", "cut the power", "shut down and boot"}[seed/2%4]; accident != "" {
		time.Sleep(time.Duration(random.IntN(8000))*time.Millisecond + aside)
		victim := n
		if random.IntN(3) == 0 {
			victim = u.pickNode()
		}
		u.do(event{what: accident, node: victim.index, a: random.IntN(1000)})
	} else if time.Sleep(maxInterruption); n.kubelet.CheckHealth(apiServerFile) != nil {
		u.fault("interruption: the API server of %s is still down after %s", n.name, maxInterruption)
	}
	if exits {
		u.sleepMinutes(20, 30)
		u.pushAndSync(good, u.nodes...)
	}
	u.awaitWithoutRetry(u.newest)
	return u.broken(), u.told()
}

// awaitInterruption returns the first node that writes its API server, or nil.
func (u *upgrade) awaitInterruption() *simNode {
	isInterrupted := func(n *simNode) bool {
		server, err := n.kubelet.RunningManifest(apiServerFile)
		return err != nil && server.Stamp.Attempt > 0
	}
	for end := time.Now().Add(10 * time.Minute); time.Now().Before(end); time.Sleep(200*time.Millisecond + aside) {
		if i := slices.IndexFunc(u.nodes, isInterrupted); i >= 0 {
			return u.nodes[i]
		}
	}
	return nil
}
