package simulator

import (
	"flag"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/state"
)

var simulateClients = flag.Int("simulate.clients", 14, "number of seeds in which the endpoint or a webhook fails")

const (
	// maxAddressOutage is how long one attempt of a commit may leave the endpoint without a holder, even if the agent crashes.
	maxAddressOutage = 5 * time.Minute
	// forever outlasts every scenario.
	forever = 1000 * time.Hour
)

// clientOutage is a fleet whose endpoint or webhook fails, because of a commit or by itself. The invariants of upgrades and of
// the simulator apply too.
type clientOutage struct {
	*upgrade
	*clientPaths
}

// clientScenarios each end with a newest commit that every node must reach without a further step of an operator.
var clientScenarios = []func(clientOutage){
	clientOutage.loseAddressWithCommit,
	clientOutage.loseWebhookWithCommit,
	clientOutage.loseEndpointBeforeCommit,
	clientOutage.loseEndpointDuringChange,
	clientOutage.loseWebhookAtRandom,
	clientOutage.fixDuringOutages,
	clientOutage.fixDuringRollback,
}

func TestFleet_KeepsTheClusterUsable(t *testing.T) {
	playSeeds(t, listSeeds(*simulateClients, failedClientSeeds), "-simulate.clients", playClientOutage)
}

func playClientOutage(t *testing.T, l *lab, seed uint64) (broken, story string) {
	random := rand.New(rand.NewPCG(seed, 11))
	paths := &clientPaths{
		lossInterval:    []int{0, 0, 2, 3}[random.IntN(4)],
		failureDuration: []time.Duration{time.Millisecond, 10 * time.Second, 30 * time.Second}[random.IntN(3)],
	}
	begin := start{nodes: 3, found: true, runs: "1", content: content{"etcd": "1", "kube-apiserver": "1", "web": "1"}, clientPaths: paths}
	begin.groups = []string{oneFirst, oneGroup, canaryFirst}[random.IntN(3)]
	begin.skipsRehearsals = [3]bool{true, true, true}
	o := clientOutage{upgrade: startUpgrade(t, l, begin, random), clientPaths: paths}
	defer o.end()
	o.awaitWithoutRetry(o.newest)
	o.running.Go(o.watchInvariants)

	clientScenarios[seed%uint64(len(clientScenarios))](o)
	o.awaitWithoutRetry(o.newest)
	o.breakUntil(&o.endpointDownUntil, 0)
	time.Sleep(3 * time.Minute)
	o.checkEndpointWarnings(false)
	return o.broken(), o.told()
}

// watchInvariants checks that no node is ever degraded, and that no commit takes the address away for long.
func (o clientOutage) watchInvariants() {
	heldAt := time.Now()
	for wait.Sleep(o.ctx, 10*time.Second+aside) {
		if o.hasAddressHolder() {
			heldAt = time.Now()
		} else if time.Since(heldAt) > maxAddressOutage && !o.isBroken(&o.endpointDownUntil) {
			o.fault("address: no node has been able to hold the endpoint for %s", maxAddressOutage)
		}
		if n := o.findNode(func(s state.State) bool { return s.Phase() == lifecycle.PhaseDegraded }); n != nil {
			o.fault("degraded: node %s is degraded although its Pods are healthy", n.name)
		}
	}
}

func (o clientOutage) findNode(condition func(state.State) bool) *simNode {
	for _, n := range o.nodes {
		if stored, err := n.stores(); err == nil && condition(stored) {
			return n
		}
	}
	return nil
}

// awaitNode returns the first node whose state fulfills a condition. If none does within two hours, that is a fault.
func (o clientOutage) awaitNode(what string, condition func(state.State) bool) *simNode {
	for deadline := time.Now().Add(2 * time.Hour); time.Now().Before(deadline); time.Sleep(2*time.Second + aside) {
		if n := o.findNode(condition); n != nil {
			return n
		}
	}
	o.fault("expected: no node %s", what)
	return o.nodes[0]
}

func isChanging(s state.State) bool  { return s.InProgress != nil }
func hasBlock(s state.State) bool    { return len(s.Rejected) > 0 }
func hasRollback(s state.State) bool { return len(s.Rejected)+len(s.Deferred) > 0 }

func (o clientOutage) pushPod(pod, version string) string {
	o.upgrade.mutex.Lock()
	o.content = maps.Clone(o.content)
	o.content[pod] = version
	commit := o.push("Change " + pod)
	o.upgrade.mutex.Unlock()
	o.tell(event{node: o.random.IntN(2)})
	return commit
}

// pushRemedy pushes a revert or another version of a Pod.
func (o clientOutage) pushRemedy(pod string) {
	o.pushPod(pod, []string{"1", "12"}[o.random.IntN(2)])
	o.crashSomeAgents()
}

func (o clientOutage) loseAddressWithCommit() {
	o.pushPod("web", "11:"+cannotHoldAddress)
	o.crashSomeAgents()
	n := o.awaitNode("blocks a commit that takes the address away", hasBlock)
	if stored, _ := n.stores(); hasBlock(stored) && !strings.Contains(stored.Rejected[0].Reason, "so revert it") {
		o.fault("named: the reason does not advise a revert: %s", stored.Rejected[0].Reason)
	}
	if o.random.IntN(2) == 0 { // Another commit still contains the mistake.
		o.pushPod("dns", "11")
	}
	o.sleepMinutes(0, 40)
	o.pushRemedy("web")
}

func (o clientOutage) loseWebhookWithCommit() {
	commit := o.pushPod("kube-apiserver", "11:"+reachesNoWebhook)
	o.crashSomeAgents()
	n := o.awaitNode("blocks a commit that reaches no webhook", hasBlock)
	stored, _ := n.stores()
	rollbacks := slices.DeleteFunc(slices.Clone(stored.Records), func(r state.Record) bool { return r.Outcome != lifecycle.RolledBack })
	if len(rollbacks) != 2 {
		o.fault("admission: node %s has blocked the commit after %d rollbacks, want 2", n.name, len(rollbacks))
	}
	o.sleepMinutes(0, 30)
	if n := o.findNode(func(s state.State) bool { return s.Confirmed.Commit == commit }); n != nil {
		o.fault("admission: node %s has confirmed an API server that reaches no webhook", n.name)
	}
	o.pushRemedy("kube-apiserver")
}

// loseEndpointBeforeCommit pushes a good commit while the endpoint is down, which must not delay it.
func (o clientOutage) loseEndpointBeforeCommit() {
	o.breakUntil(&o.endpointDownUntil, forever)
	time.Sleep(100 * time.Second)
	o.checkEndpointWarnings(false)
	time.Sleep(3 * time.Minute)
	o.checkEndpointWarnings(true)
	o.pushPod("web", "11")
	o.crashSomeAgents()
	o.awaitWithoutRetry(o.newest)
	if n := o.findNode(hasRollback); n != nil {
		o.fault("required: node %s has rolled back for an endpoint that was down before", n.name)
	}
}

// loseEndpointDuringChange breaks the endpoint after a good commit has begun, which must then wait for it or for an operator.
func (o clientOutage) loseEndpointDuringChange() {
	commit := o.pushPod("web", "11")
	n := o.awaitNode("begins the commit", isChanging)
	o.breakUntil(&o.endpointDownUntil, forever)
	o.crashSomeAgents()
	o.sleepMinutes(25, 90)
	if stored, _ := n.stores(); stored.Confirmed.Commit == commit || hasBlock(stored) {
		o.fault("endpoint: node %s has confirmed or blocked a commit after which the endpoint has never answered", n.name)
	}
	switch o.random.IntN(4) {
	case 0:
		o.breakUntil(&o.endpointDownUntil, 0)
	case 1:
		o.retryCommit(commit)
	case 2:
		for stored, _ := n.stores(); stored.Confirmed.Commit != commit && o.broken() == ""; stored, _ = n.stores() {
			n.retry(event{a: 1}) // The agent may die before it has stored the request.
			n.ask()
			time.Sleep(15 * time.Minute)
		}
	default:
		o.pushRemedy("web")
	}
}

// loseWebhookAtRandom breaks the webhook at any moment of a good rollout, which must not be rolled back.
func (o clientOutage) loseWebhookAtRandom() {
	o.pushPod("kube-apiserver", "11")
	if o.random.IntN(4) > 0 {
		o.awaitNode("begins the commit", isChanging)
	}
	time.Sleep(time.Duration(o.random.IntN(40_000)) * time.Millisecond)
	o.breakUntil(&o.webhookDownUntil, []time.Duration{time.Duration(o.random.IntN(180)) * time.Second, forever}[o.random.IntN(2)])
	o.crashSomeAgents()
	o.awaitWithoutRetry(o.newest)
	for _, n := range o.nodes {
		if stored, _ := n.stores(); slices.ContainsFunc(stored.Records, func(r state.Record) bool { return r.Outcome == lifecycle.RolledBack }) {
			o.fault("blamed: node %s has rolled back for a webhook that failed on all nodes", n.name)
		}
	}
}

// fixDuringOutages lets a bad commit spread while nothing works anyway. Its fix must arrive whether or not that has changed.
func (o clientOutage) fixDuringOutages() {
	o.breakUntil(&o.endpointDownUntil, forever)
	o.breakUntil(&o.webhookDownUntil, forever)
	o.pushPod("kube-apiserver", "11:"+reachesNoWebhook)
	o.sleepMinutes(0, 25)
	if o.random.IntN(2) == 0 {
		o.breakUntil(&o.webhookDownUntil, 0)
	}
	o.pushPod("web", "11")
	o.sleepMinutes(0, 5)
	o.pushRemedy("kube-apiserver")
}

// fixDuringRollback pushes the remedy at any moment of the change that loses the address, or of its rollback.
func (o clientOutage) fixDuringRollback() {
	commit := o.pushPod("web", "11:"+cannotHoldAddress)
	o.awaitNode("replaces the last holder of the address", func(s state.State) bool {
		return isChanging(s) && s.InProgress.To.Commit == commit && !o.hasAddressHolder()
	})
	time.Sleep(time.Duration(o.random.IntN(90_000)) * time.Millisecond)
	o.pushRemedy("web")
}

func (o clientOutage) checkEndpointWarnings(want bool) {
	for _, n := range o.nodes {
		last, err := state.ReadLastSync(n.state())
		if err != nil || last == nil {
			o.fault("status: node %s has no record of a sync: %v", n.name, err)
			continue
		}
		if got := slices.ContainsFunc(last.Warnings, func(w state.Warning) bool { return w.Kind == state.WarningEndpoint }); got != want {
			o.fault("warning: node %s warns about the endpoint: %t, want %t", n.name, got, want)
		}
	}
}
