package rollout_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/lifecycle"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/standin"
	"github.com/perch-gitops/perch/sync/state"
)

// stackedNode is one of three control-plane nodes, with rollout slots. Its next revision changes etcd, ends an upgrade, and replaces
// the Pod dns with a stand-in.
type stackedNode struct {
	*machine
	member      *member
	first, next state.Revision

	// These fields describe the rest of the cluster.
	isPeerDown bool
	// downHosts lists further hosts whose API server is down.
	downHosts   []string
	peerVersion string
	regression  string
	regularPod  *standin.Observation
	fleet       *others
	// lateTimeSlices counts the waits for a time slice after the preflight checks.
	lateTimeSlices int
}

func runStacked(t *testing.T, name string, test func(*testing.T, *stackedNode)) {
	t.Helper()
	runInBubble(t, name, func(t *testing.T) {
		n := &stackedNode{member: &member{}, peerVersion: "1.36"}
		n.machine, n.regularPod = standsInFor(t)
		n.regularPod.Active = true
		n.first = n.newRevision(newAPIServerRevision(t, "c1", "v1.37.2", "--emulated-version=1.36"), "3.6.16", "")
		n.next = n.newRevision(newAPIServerRevision(t, "c2", "v1.37.2"), "3.6.17", standsIn)
		n.mustApply(n.first, lifecycle.Confirmed)
		n.connectPeers()
		n.useEtcd(n.member.hooks())
		n.Cluster.Etcd.TimeSliceDelay = func(context.Context, *corev1.Pod) time.Duration {
			if n.Store.State().InProgress != nil {
				n.lateTimeSlices++
			}
			return time.Second
		}
		n.fleet = n.among()
		n.FindRegression = func(context.Context) (string, error) { return n.regression, nil }
		n.ReadVersions = func(context.Context, time.Duration) ([]guard.ClusterNode, error) {
			return []guard.ClusterNode{{Name: "cp-2", IsReady: true, IsInGroup: true, Published: &guard.NodeVersions{Running: guard.Versions{APIServer: n.peerVersion}}}}, nil
		}
		test(t, n)
	})
}

func (n *stackedNode) newRevision(server state.Revision, etcdVersion, dnsAnnotations string) state.Revision {
	member := manifestOf(n.t, "etcd.yaml", strings.Replace(peerEtcdYAML, "3.6.16", etcdVersion, 1))
	server.Manifests = append(server.Manifests, member, manifestOf(n.t, "dns.yaml", dns("dns:1", dnsAnnotations)))
	return withPods(server)
}

// connectPeers adds three members, whose agents all use the restart lock.
func (n *stackedNode) connectPeers() {
	members := &fakes.Etcd{}
	for range 3 {
		dir := n.t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "etcd.yaml"), []byte(peerEtcdYAML), 0o600); err != nil {
			n.t.Fatal(err)
		}
		kubelet := fakes.NewKubelet(dir)
		kubelet.CountStaticPods()
		members.Add(kubelet, "etcd.yaml")
	}
	time.Sleep(time.Minute) // The members start.
	for _, node := range []int{2, 1, 0} {
		client := etcd.New(etcd.Config{Dial: fakes.RefuseConnection, Connect: members.Connect(node)})
		n.Cluster.Peers = peers.New(peers.Config{Etcd: client, Transport: n, File: filepath.Join(n.t.TempDir(), "peers.json")})
		n.Cluster.Peers.Observe(n.t.Context(), n.first.Manifests.ListPods())
	}
}

func (n *stackedNode) RoundTrip(request *http.Request) (*http.Response, error) {
	if host := request.URL.Hostname(); (n.isPeerDown && host == "192.0.2.2") || slices.Contains(n.downHosts, host) {
		return nil, syscall.ECONNREFUSED
	}
	return versionServers("{}").RoundTrip(request)
}

// duringSnapshot calls event in a snapshot that takes a minute.
func (n *stackedNode) duringSnapshot(event func()) {
	n.Etcd.Snapshot = func(context.Context, render.Manifest) error {
		time.Sleep(time.Minute)
		event()
		return nil
	}
}

func (n *stackedNode) duringTimeSlice(event func()) {
	n.Cluster.Etcd.TimeSliceDelay = func(context.Context, *corev1.Pod) time.Duration {
		event()
		return time.Second
	}
}

// wantWait checks which check delays a change, and that the change has not begun.
func (n *stackedNode) wantWait(err error, check string) {
	n.t.Helper()
	if objection, isWaiting := errors.AsType[*rollout.PreflightError](err); !isWaiting || objection.Check != check || len(n.Store.State().Records) > 1 {
		n.t.Errorf("the error is %v, want a wait for %s before the change", err, check)
	}
}

// obstacles holds events that must delay the next revision of a stackedNode, by the name of the check.
var obstacles = map[string]func(*stackedNode){
	lifecycle.CheckEtcd: func(n *stackedNode) {
		n.member.objection = &guard.Objection{Rule: guard.EtcdHealth, Reason: "member cp-2 is not healthy"}
	},
	lifecycle.CheckPeers:      func(n *stackedNode) { n.isPeerDown = true },
	lifecycle.CheckSkew:       func(n *stackedNode) { n.peerVersion = "1.35" },
	lifecycle.CheckRegression: func(n *stackedNode) { n.regression = "a Pod is failing on cp-2" },
	lifecycle.CheckStandIn:    func(n *stackedNode) { n.regularPod.Active = false },
	lifecycle.CheckHold:       func(n *stackedNode) { n.hold(holdNode) },
}

func TestPreflight_OccupiesNoSlotWhileItWaits(t *testing.T) {
	runStacked(t, "without an obstacle", func(t *testing.T, n *stackedNode) {
		n.mustApply(n.next, lifecycle.Confirmed)
		n.fleet.were(t, "c2")
	})
	for check, obstruct := range obstacles {
		runStacked(t, check, func(t *testing.T, n *stackedNode) {
			obstruct(n)
			n.wantWait(n.apply(n.next, lifecycle.Held), check)
			n.fleet.were(t, "")
		})
	}
	runUsedCluster(t, "endpoint", func(t *testing.T, c *usedCluster) {
		next := newUsedRevision(t, "c2", map[string]string{"vip": "--v=2"})
		c.onHealthCheck = func() { c.isEndpointDown = func() bool { return true } }
		c.mustApply(next, lifecycle.RolledBack)
		time.Sleep(time.Hour)
		fleet := c.among()
		c.mustApply(next, lifecycle.Refused, "endpoint is down")
		fleet.were(t, "")
	})
}

func TestPreflight_ChecksAgainAfterEachWait(t *testing.T) {
	runStacked(t, "skew after the slot", func(t *testing.T, n *stackedNode) {
		n.AcquireSlot = func(context.Context, state.Revision, bool) error {
			obstacles[lifecycle.CheckSkew](n)
			return nil
		}
		err := n.apply(n.next, lifecycle.Held)
		n.wantWait(err, lifecycle.CheckSkew)
		wantErrorText(t, err, "{guard: ClusterVersionSkew, of: ")
	})
	for _, check := range []string{lifecycle.CheckEtcd, lifecycle.CheckRegression, lifecycle.CheckStandIn, lifecycle.CheckHold} {
		runStacked(t, check+" after the snapshot", func(_ *testing.T, n *stackedNode) {
			n.duringSnapshot(func() { obstacles[check](n) })
			n.wantWait(n.apply(n.next, lifecycle.Held), check)
		})
	}
	for _, check := range []string{lifecycle.CheckEtcd, lifecycle.CheckPeers} {
		runStacked(t, check+" after the first time slice", func(t *testing.T, n *stackedNode) {
			n.AcquireSlot = nil
			n.duringTimeSlice(func() { obstacles[check](n) })
			n.duringSnapshot(func() { t.Error("a needless snapshot was taken") })
			n.wantWait(n.apply(n.next, lifecycle.Held), check)
		})
		runStacked(t, check+" after the time slice that follows the snapshot", func(_ *testing.T, n *stackedNode) {
			n.AcquireSlot = nil
			n.duringSnapshot(func() { n.duringTimeSlice(func() { obstacles[check](n) }) })
			n.wantWait(n.apply(n.next, lifecycle.Held), check)
		})
	}
	runStacked(t, "the fleet after the snapshot", func(t *testing.T, n *stackedNode) {
		n.duringSnapshot(func() { n.fleet.answer = notNow })
		n.CheckCurrent = func(context.Context, state.Revision) error {
			t.Error("the node keeps its slot during a needless poll")
			return nil
		}
		n.wantWait(n.apply(n.next, lifecycle.Held), lifecycle.CheckSlot)
	})
	runStacked(t, "Git after the snapshot", func(_ *testing.T, n *stackedNode) {
		var pollErr error
		n.duringSnapshot(func() { pollErr = errors.New("the commit was reverted") })
		n.CheckCurrent = func(context.Context, state.Revision) error { return pollErr }
		n.mustApply(n.next, lifecycle.Failed, "was reverted")
	})
	runStacked(t, "the fleet after the poll", func(_ *testing.T, n *stackedNode) {
		n.CheckCurrent = func(context.Context, state.Revision) error {
			time.Sleep(time.Minute)
			n.fleet.answer = notNow
			return nil
		}
		n.wantWait(n.apply(n.next, lifecycle.Held), lifecycle.CheckSlot)
	})
}

func TestPreflight_WaitsForARepairedPodBeforeItRecordsAnUpgrade(t *testing.T) {
	const name = "kube-scheduler"
	m := newMachine(t)
	m.mustApply(revisionOfText(t, "c1", name, controlPlanePod(name, "v1.36.3", "", "--v=4")), lifecycle.Confirmed)
	m.Repairer().Repair()
	m.write(name+".yaml", controlPlanePod(name, "v1.36.4", ""))
	m.Repairer().Repair()
	record := revisionOfText(t, "c2", name, controlPlanePod(name, "v1.36.4", "", "--v=4"))
	m.reportUnhealthy(name + ".yaml")
	m.mustApply(record, lifecycle.Held, "is healthy with the version")
	m.reportUnhealthy()
	m.mustApply(record, lifecycle.Unchanged)
}

func TestPreflight_OnlyLogsAProblemThatTheNodeAlreadyHas(t *testing.T) {
	const flag = "--min-compatibility-version=1.20"
	m := newMachine(t)
	var log strings.Builder
	m.Log.(*logrus.Logger).SetOutput(&log)
	m.write("kube-apiserver.yaml", string(newAPIServerRevision(t, "", "v1.37.2", flag).Manifests[0].Data))
	m.mustApply(newAPIServerRevision(t, "c1", "v1.37.2", flag, "--v=2"), lifecycle.Confirmed)
	if !strings.Contains(log.String(), "preexisting problem") {
		t.Errorf("the log does not name the problem:\n%s", &log)
	}
}

// newUndecryptableRevision returns a Pod with a Secret for which the node has no key.
func newUndecryptableRevision(t *testing.T) state.Revision {
	encrypted := &configmap.EncryptedFile{Digest: strings.Repeat("0", 64), Name: "key.yaml", Text: []byte("sops: {}")}
	volume := configmap.Directory{Files: []configmap.File{{Path: "key", Mode: 0o600, Secret: true, Encrypted: encrypted}}}
	r := revisionOfText(t, "c2", "dns", dns("dns:1", fmt.Sprintf("  annotations: {%s: %q}\n# %s\n", configmap.Annotation, volume.Digest(), volume.Path())))
	r.Manifests[0].Volumes = []configmap.Directory{volume}
	return r
}

func TestPreflight_RefusesASecretThatTheNodeCannotDecrypt(t *testing.T) {
	newMachine(t).mustApply(newUndecryptableRevision(t), lifecycle.Refused, "cannot decrypt a Secret")
}
