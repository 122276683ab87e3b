package rollout_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/perch-gitops/perch/internal/controlplane"
	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/health"
	"github.com/perch-gitops/perch/sync/rehearsal"
	"github.com/perch-gitops/perch/sync/rollout"
	"github.com/perch-gitops/perch/sync/state"
	"github.com/perch-gitops/perch/sync/temppod"
	"github.com/perch-gitops/perch/sync/volumes"
)

// checkProbe provokes one check.
type checkProbe struct {
	name string
	// pods describes the Pods of the change as "IMAGE FLAGS -> IMAGE FLAGS", or as "IMAGE FLAGS" if one does not change.
	pods []string
	// provoke gives the check a reason to act. It may be nil.
	provoke func(n *probedNode)
	// objection is a part of the check's error. If it is empty, the check shows itself by calling noteRequest.
	objection string
}

const (
	probedServer     = "kube-apiserver:v1.36.3"
	probedEtcd       = "etcd:3.6.11 --data-dir=/host/etcd"
	probedEncryption = probedServer + " --encryption-provider-config=/host/"
	etcdFlagChange   = probedEtcd + " -> " + probedEtcd + " --max-wals=1"
	etcdUpgrade      = probedEtcd + " -> etcd:3.7.3 --data-dir=/host/etcd"
	serverFlagChange = probedServer + " -> " + probedServer + " --v=2"
	serverWithFile   = probedServer + " " + fakes.HostFileFlag
)

var checkProbes = []checkProbe{
	{name: "Blocked", objection: "is blocked on this node", provoke: func(n *probedNode) {
		n.editState(func(stored *state.State) { stored.Reject(state.Rejection{Origin: n.next.Origin}) })
	}},
	{name: "Holds", objection: "changes Pod kube-system/vip", provoke: func(n *probedNode) { n.hold(holdPod("vip")) }},
	{name: "Pause", objection: "pause: true", provoke: func(n *probedNode) {
		n.AcquireSlot = nil
		n.next.Place.Group.Pause = true
	}},
	{name: "Window", objection: "maintenance window", provoke: func(n *probedNode) { n.next = opensIn(n.t, 5, n.next) }},
	{name: "Kubelet", objection: "could not verify the health", provoke: func(n *probedNode) {
		n.answers = func(context.Context) error { return errors.New("connection refused") }
	}},
	{
		name: "HostGuards", objection: guard.ListenAddress.Name,
		pods:    []string{probedServer + " -> " + probedServer + " --bind-address=192.0.2.99"},
		provoke: func(n *probedNode) { n.Host = disconnectedHost{} },
	},
	{
		name: "CommitGuards", objection: guard.LocalEtcdServers.Name,
		pods: []string{
			"etcd:3.6.11 --listen-client-urls=https://127.0.0.1:2379",
			probedServer + " --etcd-servers=https://127.0.0.1:2379 -> " + probedServer + " --etcd-servers=https://127.0.0.1:2479",
		},
	},
	{
		name: "EndpointAddress", objection: "names that address",
		pods:    []string{"vip:1 --address=192.0.2.10 -> vip:1 --address=192.0.2.20"},
		provoke: (*probedNode).connect,
	},
	{
		name: "EtcdListeners", objection: "client port 2379 -> 2479",
		pods:    []string{formatListeningEtcd("2379") + " -> " + formatListeningEtcd("2479")},
		provoke: (*probedNode).connect,
	},
	{name: "EndpointRetry", objection: "is not retried while the control-plane endpoint", provoke: func(n *probedNode) {
		n.connect()
		n.isEndpointDown = func() bool { return true }
		n.deferTarget(state.CheckEndpoint)
	}},
	{
		name: "AccessRetry", objection: "does not serve the agent", pods: []string{serverFlagChange},
		provoke: func(n *probedNode) {
			n.connect()
			n.accessErr = func() error { return errors.New("forbidden") }
			n.deferTarget(state.CheckAccess)
		},
	},
	{name: "ReadableEtcdData", objection: "cannot read etcd's data", pods: []string{etcdUpgrade}, provoke: func(n *probedNode) {
		dir := filepath.Join(n.runtime.HostDir, "etcd", "member", "snap")
		requireNoError(n.t, os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "db"), nil, 0))
		dropCapabilities(n.t)
	}},
	{
		name: "EtcdDowngrade", objection: "storage version is 3.7",
		pods:    []string{"etcd:latest --data-dir=/host/etcd -> " + probedEtcd},
		provoke: func(n *probedNode) { n.Etcd.DataFormat.StorageVersion = version.MajorMinor(3, 7) },
	},
	{
		name: "Connections", objection: "nothing listens at a new address",
		pods: []string{
			probedServer + " --etcd-servers=https://127.0.0.1:2379 -> " + probedServer + " --etcd-servers=https://127.0.0.1:2479",
		},
		provoke: func(n *probedNode) { n.Host = disconnectedHost{} },
	},
	{name: "Images", objection: "no such image", provoke: func(n *probedNode) {
		n.Images = func(context.Context, render.Manifests) error { return errors.New("no such image") }
	}},
	{name: "FleetBlock", provoke: func(n *probedNode) {
		n.CheckFix = func(context.Context, state.Revision) error { return n.noteRequest() }
	}},
	{
		name: "KeyOrder", objection: "another API server",
		pods: []string{probedEncryption + "old -> " + probedEncryption + "new-old"},
		provoke: func(n *probedNode) {
			n.ReadVersions = func(context.Context, time.Duration) ([]guard.ClusterNode, error) {
				return []guard.ClusterNode{{Name: "cp-2", IsControlPlane: true}}, nil
			}
		},
	},
	{
		name: "ClusterSkew", objection: "failed to read the versions",
		pods:    []string{probedServer + " -> kube-apiserver:v1.37.2"},
		provoke: func(n *probedNode) { publishVersion(n.machine, "", errors.New("connection refused")) },
	},
	{name: "Regression", objection: "cannot be undone", pods: []string{etcdUpgrade}, provoke: func(n *probedNode) {
		n.FindRegression = func(context.Context) (string, error) { return "a Pod is failing on cp-2", nil }
	}},
	{
		name: "KeySurvey", objection: "cannot search etcd",
		pods: []string{probedEncryption + "new-old -> " + probedEncryption + "new"},
	},
	{name: "Quorum", objection: "once etcd can spare it", pods: []string{etcdFlagChange}, provoke: func(n *probedNode) {
		n.member.objection = &guard.Objection{Rule: guard.EtcdHealth, Reason: "member cp-2 is still a learner"}
	}},
	{name: "Slot", provoke: func(n *probedNode) {
		n.AcquireSlot = func(context.Context, state.Revision, bool) error { return n.noteRequest() }
	}},
	{
		name: "Rehearsal", objection: "failed its rehearsal", pods: []string{probedServer + " -> " + serverWithFile},
		provoke: func(n *probedNode) { n.useRehearsals("broken") },
	},
	{
		name: "HostFiles", objection: "could not start again",
		pods: []string{serverWithFile + " -> " + serverWithFile + " --v=2"},
		provoke: func(n *probedNode) {
			n.useRehearsals("broken")
			n.restart.Pods = []string{"kube-system/kube-apiserver"}
		},
	},
	{
		name: "FinishedRehearsal", objection: "did not finish",
		pods: []string{serverWithFile + " -> " + serverWithFile + " --v=2"},
		provoke: func(n *probedNode) {
			n.useRehearsals("{}")
			n.runtime.Impair(fakes.LowMemory, time.Hour)
		},
	},
	{name: "Leaders", provoke: func(n *probedNode) {
		n.ReadLease = func(context.Context, render.Manifest) (health.Lease, error) {
			return health.Lease{}, errors.Join(n.noteRequest(), controlplane.ErrNoElection)
		}
	}},
	{name: "WorkingCluster", provoke: func(n *probedNode) {
		n.connect()
		n.isEndpointDown = func() bool { return n.noteRequest() != nil }
	}},
	{name: "SnapshotSpace", pods: []string{etcdFlagChange}, provoke: func(n *probedNode) {
		n.Etcd.CheckSnapshotSpace = func(context.Context, render.Manifest) error { return n.noteRequest() }
	}},
	{name: "Snapshot", pods: []string{etcdFlagChange}, provoke: func(n *probedNode) {
		n.Etcd.Snapshot = func(context.Context, render.Manifest) error { return n.noteRequest() }
	}},
	{name: "StopWarnings", provoke: func(n *probedNode) { n.onWarning = func() { n.hasAsked = true } }},
	{name: "RoomForPods", objection: "has no space left for a new Pod", provoke: func(n *probedNode) {
		n.Node = &fullNode{Node: n.Node, dir: "/var/log/pods"}
	}},
	{name: "StartTest", objection: "has created no sandbox", provoke: func(n *probedNode) {
		n.useRehearsals("{}")
		n.runtime.WithholdSandboxes(time.Hour)
	}},
	{
		name: "Interruption",
		pods: []string{
			probedServer + " --etcd-servers=https://192.0.2.30:2379",
			formatListeningEtcd("2379") + " -> " + formatListeningEtcd("2379") + " --max-wals=1",
		},
		provoke: func(n *probedNode) {
			n.useRehearsals("{}")
			n.onServerProbe = func() { _ = n.noteRequest() }
		},
	},
}

func formatListeningEtcd(port string) string {
	return fmt.Sprintf("etcd:3.6.11 --listen-client-urls=%s --advertise-client-urls=%[1]s", "https://192.0.2.30:"+port)
}

// probedNode is a node on which every check passes unless a probe provokes it.
type probedNode struct {
	*usedCluster
	member  *member
	runtime fakes.HostFileKubelet

	next    state.Revision
	restart rollout.Restart
	// onBegin is called once a change has passed its checks. The other two are called by the checks.
	onBegin, onWarning, onServerProbe func()

	// kind is empty until the change has begun.
	kind     state.ChangeKind
	hasAsked bool
}

func newProbedNode(t *testing.T) *probedNode {
	t.Helper()
	nothing := func() {}
	n := &probedNode{member: &member{}, onBegin: nothing, onWarning: nothing, onServerProbe: nothing}
	n.usedCluster = &usedCluster{machine: newMachine(t), isEndpointDown: func() bool { return false }, onHealthCheck: nothing}
	n.runtime = fakes.HostFileKubelet{Kubelet: fakes.NewKubelet(n.dir), HostDir: t.TempDir()}
	n.Node = probedKubelet{node: node{of: n.machine}, probed: n}
	n.Volumes = volumes.New(t.TempDir())
	n.useEtcd(n.member.hooks())
	return n
}

// noteRequest records that a check has asked a dependency before the change began. It returns nil.
func (n *probedNode) noteRequest() error {
	n.hasAsked = n.hasAsked || n.kind == ""
	return nil
}

// newRevisions returns the ends of a change. Both have a controller manager, and a Pod vip that changes.
func (n *probedNode) newRevisions(pods []string) (before, after state.Revision) {
	before, after = revision("c1"), revision("c2")
	after.ContentID = "content-c2"
	common := []string{"kube-controller-manager:v1.36.3", "vip:1 --address=192.0.2.10 -> vip:2 --address=192.0.2.10"}
	for _, text := range append(common, pods...) {
		old, next, isChanged := strings.Cut(text, " -> ")
		if !isChanged {
			next = old
		}
		before = n.withPod(before, old)
		after = n.withPod(after, next)
	}
	return before, after
}

func (n *probedNode) withPod(r state.Revision, text string) state.Revision {
	name, _, _ := strings.Cut(text, ":")
	others := r.Manifests
	r.Manifests = render.Manifests{manifestOf(n.t, name+".yaml", n.formatPod(text))}
	for _, m := range others {
		if m.Name != name {
			r.Manifests = append(r.Manifests, m)
		}
	}
	return withPods(r)
}

// formatPod returns the manifest for "IMAGE FLAGS". It also writes the encryption configuration, whose name lists its keys.
func (n *probedNode) formatPod(text string) string {
	if keys, isEncrypting := strings.CutPrefix(text, probedEncryption); isEncrypting {
		config := "resources:\n- resources: [secrets]\n  providers:\n"
		for key := range strings.SplitSeq(keys, "-") {
			secret := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%32s", key))
			config += fmt.Sprintf("  - secretbox: {keys: [{name: %s, secret: %s}]}\n", key, secret)
		}
		requireNoError(n.t, os.WriteFile(filepath.Join(n.runtime.HostDir, keys), []byte(config), 0o600))
	}
	words := strings.Fields(text)
	name, _, _ := strings.Cut(words[0], ":")
	return fmt.Sprintf(`apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: kube-system}
spec:
  hostNetwork: %t
  volumes: [{name: host, hostPath: {path: %q}}]
  containers:
  - name: main
    image: %q
    command: ['%s']
    volumeMounts: [{name: host, mountPath: /host}]
`, name, name != "vip", n.runtime.HostDir, words[0], strings.Join(append([]string{name}, words[1:]...), "', '"))
}

// useRehearsals lets the node run temporary Pods, and writes the file that fakes.HostFileFlag names.
func (n *probedNode) useRehearsals(hostFile string) {
	requireNoError(n.t, os.WriteFile(filepath.Join(n.runtime.HostDir, "config"), []byte(hostFile), 0o600))
	n.Rehearser = &rehearsal.Rehearser{Runner: temppod.Runner{
		Dir: n.Dir, Node: n.runtime, Host: n.runtime, Log: n.Log, MaxPods: fakes.MaxPods, EtcdImage: "etcd:3.6.11",
		RealVolumes: volumes.New(n.t.TempDir()), VolumesDir: filepath.Join(n.t.TempDir(), "volumes"), Heartbeat: func() {},
	}}
}

func (n *probedNode) editState(edit func(*state.State)) {
	stored := n.Store.State()
	edit(&stored)
	requireNoError(n.t, n.Store.Save(stored))
}

// deferTarget records that the target was rolled back for a check of the cluster, and that its backoff has expired.
func (n *probedNode) deferTarget(check string) {
	n.editState(func(stored *state.State) {
		stored.Defer(state.Rejection{Origin: n.next.Origin, Check: check, RejectedAt: time.Now().Add(-time.Hour)})
	})
}

type probedKubelet struct {
	node
	probed *probedNode
}

func (k probedKubelet) MeasureAPIServerDowntime(
	ctx context.Context, wasReady bool, sets ...render.Manifests,
) func() health.Downtime {
	k.probed.onBegin()
	return k.node.MeasureAPIServerDowntime(ctx, wasReady, sets...)
}

func (k probedKubelet) ProbeAPIServer(context.Context, render.Manifest) (time.Time, bool) {
	k.probed.onServerProbe()
	return time.Time{}, false
}

type probedCaller struct {
	rollout.Caller
	node *probedNode
}

func (c probedCaller) WarnBeforeStop(context.Context) { c.node.onWarning() }

// disconnectedHost has no address, and only etcd's usual port accepts connections.
type disconnectedHost struct{ rollout.UnknownHost }

func (disconnectedHost) LacksAddress(context.Context, string) bool { return true }

func (disconnectedHost) Connect(_ context.Context, endpoint controlplane.Endpoint) guard.Connection {
	if endpoint.Port == 2379 {
		return guard.ConnectionAccepted
	}
	return guard.ConnectionFailed
}
