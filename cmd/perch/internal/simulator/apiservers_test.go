package simulator

import (
	"net/http"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/sync/peers"
)

// This file checks that the agents of a fleet leave at least one API server ready, with or without rollout slots.

const apiServerFile = "kube-apiserver.yaml"

// restartLog records when the agent of each node has last stopped a ready API server, other than for a rollback.
type restartLog struct {
	mutex     sync.Mutex
	stoppedAt map[*simNode]time.Time
	// aloneFiles has the key NODE/FILE for each manifest that an operator has restarted with --alone.
	aloneFiles sync.Map
}

func (n *simNode) newPeerTransport() http.RoundTripper {
	servers := fakes.APIServers{File: apiServerFile, Local: n.index}
	for _, node := range n.world.nodes {
		servers.Kubelets = append(servers.Kubelets, node.kubelet)
	}
	return probeRecorder{servers, n}
}

// probeRecorder notes when a node has last probed an API server of another node that was not ready.
type probeRecorder struct {
	servers fakes.APIServers
	node    *simNode
}

func (r probeRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := r.servers.RoundTrip(request)
	isPeer := request.URL.Hostname() != "127.0.0.1"
	if isPeer && r.node.world.etcd.IsPartitioned(r.node.index) {
		response, err = nil, syscall.EHOSTUNREACH
	}
	if isPeer && (err != nil || response.StatusCode != http.StatusOK) {
		r.node.sawUnreadyPeer.Store(time.Now().UnixNano())
	}
	return response, err
}

// mustWaitForPeers reports whether a commit would interrupt the node's API server, and another one has not been ready since the push. Even a fix has to
// wait then, and the rollback that it was to replace continues.
func (n *simNode) mustWaitForPeers(next content, pushed time.Time) bool {
	interrupts := slices.ContainsFunc([]string{"etcd", "kube-apiserver"}, func(pod string) bool {
		runs, _ := n.kubelet.RunningManifest(pod + ".yaml")
		return next[pod] != "" && next[pod] != versionOf(runs)
	})
	return interrupts && n.sawUnreadyPeer.Load() >= pushed.UnixNano()
}

// hasSlots reports whether the nodes have a kubeconfig with which they take rollout slots.
func (w *world) hasSlots() bool {
	return (len(w.nodes) > 1 || w.begin.usesSlotsAlone) && !w.begin.noKubeconfig
}

func (n *simNode) isAPIServerReady() bool { return n.kubelet.CheckHealth(apiServerFile) == nil }

// checkAPIServerRestart is called before an agent changes the manifest of the API server or of etcd. A ready API server may be interrupted only while no
// other one is down because its agent has restarted it. With three nodes, agents therefore never take away the last one.
func (n *simNode) checkAPIServerRestart(p *process, file string) {
	w := n.world
	change := p.state().InProgress
	if change == nil || change.IsRollingBack() || p.failing() != nil || !n.isAPIServerReady() {
		return
	}
	endsRollback := change.From.Digest == change.To.Digest && len(change.ReplacedDigests) > 0
	hasStalled := n.drags("manifests/"+file) > 0 || n.drags("state/state.json") > 0 // then the write comes long after the check
	member, _ := n.kubelet.RunningManifest("etcd.yaml")
	if endsRollback || hasStalled || member.Pod == nil {
		return
	}
	w.restarts.mutex.Lock()
	defer w.restarts.mutex.Unlock()
	for _, other := range w.nodes {
		stoppedAt, wasStopped := w.restarts.stoppedAt[other]
		if other == n || !wasStopped || !w.etcd.IsMember(other.index) || !w.etcd.IsMember(n.index) {
			continue
		}
		if since := time.Since(stoppedAt); since < peers.UnreadyTimeout && !other.isAPIServerReady() && !n.isRestartingAlone(change, file) {
			w.fault("available: node %s changes %s while the API server of %s, which was restarted %s ago, is not ready", n.name, file, other.name, since.Round(time.Second))
		}
	}
	if file == apiServerFile {
		w.restarts.stoppedAt[n] = time.Now()
	}
}

// checkRepairIsPrompt is called before an agent repairs a tool's manifest. A repair waits for no other node, so it may replace
// only a Pod that the tool has just restarted.
func (n *simNode) checkRepairIsPrompt(file string) {
	writtenAt, _ := n.toolWrites.Load(file)
	if at, _ := writtenAt.(time.Time); time.Since(at) > restarts+repairDeadline {
		n.world.fault("available: node %s restarts the Pod of %s without any safeguard, %s after the tool", n.name, file, time.Since(at).Round(time.Second))
	}
}

// forgetFinishedRestarts is called before anything can stop an API server. Whatever stops one that is ready again is a new cause.
func (w *world) forgetFinishedRestarts() {
	w.restarts.mutex.Lock()
	defer w.restarts.mutex.Unlock()
	for n := range w.restarts.stoppedAt {
		if n.isAPIServerReady() {
			delete(w.restarts.stoppedAt, n)
		}
	}
}

func TestFleet_RestartsAPIServersOneAtATimeWithoutAKubeconfig(t *testing.T) {
	lab := newLab(t)
	pushAPIServer := func(w *world, version string) string {
		w.content = content{"etcd": w.content["etcd"], "kube-apiserver": version}
		commit := w.push("another API server")
		for _, n := range w.nodes {
			n.ask()
			time.Sleep(apart)
		}
		return commit
	}
	for name, test := range map[string]struct {
		act  func(w *world)
		want string // the version of the API server that all nodes run in the end
	}{
		"a push":                            {func(w *world) { pushAPIServer(w, "3") }, "3"},
		"a push of a server that is slow":   {func(w *world) { pushAPIServer(w, "4:slow") }, "4:slow"},
		"a push that every node rolls back": {func(w *world) { pushAPIServer(w, "3:bad") }, "1"},
		"a push that also changes etcd": {func(w *world) {
			w.content = content{"etcd": "3"}
			pushAPIServer(w, "3")
		}, "3"},
		"an operator's rollback on all nodes": {func(w *world) {
			w.arrive(pushAPIServer(w, "3"))
			for _, n := range w.nodes {
				n.operate(n.requestRollback())
				time.Sleep(apart)
			}
		}, "1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, lab, start{nodes: 3, found: true, runs: "1", noKubeconfig: true, content: content{"etcd": "1", "kube-apiserver": "1"}}, true)
				defer w.end()
				w.arrive(w.newest)
				test.act(w)
				for range 15 * 60 {
					time.Sleep(time.Second + aside)
					if ready := slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool { return !n.isAPIServerReady() }); len(ready) < 2 {
						t.Fatalf("%d of 3 API servers are ready\n%s", len(ready), w.told())
					}
				}
				for _, n := range w.nodes {
					if runs, err := n.kubelet.RunningManifest(apiServerFile); err != nil || versionOf(runs) != test.want {
						t.Errorf("node %s runs API server %q (%v), want %q\n%s", n.name, versionOf(runs), err, test.want, w.told())
					}
				}
				if broken := w.broken(); broken != "" {
					t.Errorf("%s\n%s", broken, w.told())
				}
			})
		})
	}
}

func TestFleet_StopsWaitingForAnAPIServerThatIsGone(t *testing.T) {
	lab := newLab(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, lab, start{nodes: 3, found: true, runs: "1", noKubeconfig: true, content: content{"etcd": "1", "kube-apiserver": "1"}}, true)
		defer w.end()
		w.arrive(w.newest)
		first, dead := w.nodes[0], w.nodes[2]
		dead.stop()
		dead.kubelet.Break("", time.Hour)
		wantVersion := func(want string) {
			t.Helper()
			if runs, _ := first.kubelet.RunningManifest(apiServerFile); versionOf(runs) != want {
				t.Fatalf("node %s runs API server %q, want %q\n%s", first.name, versionOf(runs), want, w.told())
			}
		}
		push := func(version string) {
			w.content = content{"etcd": "1", "kube-apiserver": version}
			w.push("another API server")
			first.ask()
		}

		push("3")
		time.Sleep(peers.UnreadyTimeout - time.Second)
		wantVersion("1")
		time.Sleep(3 * time.Minute)
		wantVersion("3")

		time.Sleep(20 * time.Minute)
		push("2")
		time.Sleep(2 * time.Minute)
		wantVersion("2")
	})
}

func TestFleet_WaitsForAPeerThatRecoveredDuringAChange(t *testing.T) {
	lab := newLab(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, lab, start{nodes: 3, found: true, runs: "1", noKubeconfig: true, content: content{"etcd": "1", "kube-apiserver": "1"}}, true)
		defer w.end()
		w.arrive(w.newest)
		first, peer := w.nodes[0], w.nodes[2]
		w.nodes[1].stop()
		peer.stop()
		peer.kubelet.Break("", 15*time.Minute+30*time.Second)
		time.Sleep(15 * time.Minute)

		// The peer is ready for one minute, while the first node waits in vain for a Pod to become healthy.
		w.pushAndSync(content{"etcd": "1", "kube-apiserver": "1", "web": "3:bad"}, first)
		time.Sleep(90 * time.Second)
		if !peer.isAPIServerReady() {
			t.Fatalf("the API server of %s has not recovered\n%s", peer.name, w.told())
		}
		peer.kubelet.Break("", 8*time.Minute)
		time.Sleep(2 * time.Minute)

		w.pushAndSync(content{"etcd": "1", "kube-apiserver": "3"}, first)
		time.Sleep(5 * time.Minute)
		if !first.runsVersion(apiServerFile, "1") {
			t.Fatalf("node %s did not wait for %s\n%s", first.name, peer.name, w.told())
		}
		time.Sleep(5 * time.Minute)
		if !first.runsVersion(apiServerFile, "3") {
			t.Errorf("node %s did not continue after %s recovered\n%s", first.name, peer.name, w.told())
		}
	})
}
