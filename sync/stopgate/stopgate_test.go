package stopgate_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/fakes"
	"github.com/perch-gitops/perch/internal/wait"
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/sync/etcd"
	"github.com/perch-gitops/perch/sync/guard"
	"github.com/perch-gitops/perch/sync/peers"
	"github.com/perch-gitops/perch/sync/stopgate"
)

// sliceRound is the time in which each of three members has one time slice.
const sliceRound = 45 * time.Second

// cluster is a control plane of three nodes. A test starts with the time slice of the first one.
type cluster struct {
	t                 *testing.T
	member, apiServer *corev1.Pod
	gates             []stopgate.Gate
	start             time.Time

	// These functions of the elapsed time describe the other nodes.
	isPeerDown, isMemberNeeded func(time.Duration) bool
	// onLock, if not nil, is called when etcd receives a request for the restart lock. The request fails with its error.
	onLock func() error
}

func (c *cluster) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.URL.Hostname() == "192.0.2.2" && c.isPeerDown(time.Since(c.start)) {
		return nil, syscall.ECONNREFUSED
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(""))}, nil
}

func (c *cluster) checkRestart(context.Context, *corev1.Pod, *corev1.Pod) ([]guard.Objection, error) {
	if c.isMemberNeeded(time.Since(c.start)) {
		return []guard.Objection{{Rule: guard.TwoEtcdMembers, Of: "needed", Reason: "a member is down"}}, nil
	}
	return nil, nil
}

func parsePod(t *testing.T, name, flag string) render.Manifest {
	t.Helper()
	const format = "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {hostNetwork: true, containers: [{name: c, image: i, command: [%[1]s, %q]}]}"
	m, err := render.Parse(name+".yaml", fmt.Appendf(nil, format, name, flag))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func runCluster(t *testing.T, name string, test func(*testing.T, *cluster)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			member := parsePod(t, "etcd", "--listen-client-urls=http://127.0.0.1:2379")
			c := &cluster{t: t, member: member.Pod, apiServer: parsePod(t, "kube-apiserver", "--v=1").Pod, isPeerDown: between(0, 0), isMemberNeeded: between(0, 0)}
			members := &fakes.Etcd{}
			for node := range 3 {
				dir := t.TempDir()
				if err := os.WriteFile(filepath.Join(dir, member.File), member.Data, 0o600); err != nil {
					t.Fatal(err)
				}
				kubelet := fakes.NewKubelet(dir)
				kubelet.CountStaticPods()
				members.Add(kubelet, member.File)
				c.addGate(etcd.New(etcd.Config{Dial: fakes.RefuseConnection, Connect: c.watchLock(members.Connect(node))}))
			}
			time.Sleep(2*sliceRound - time.Duration(time.Now().UnixNano())%sliceRound)
			c.start = time.Now()
			test(t, c)
		})
	})
}

func (c *cluster) addGate(client *etcd.Client) {
	log := logrus.New()
	log.SetOutput(io.Discard)
	c.gates = append(c.gates, stopgate.Gate{
		Cluster: stopgate.Cluster{
			Etcd:  &stopgate.Etcd{CheckRestart: c.checkRestart, CountVotes: client.CountVotes, TimeSliceDelay: client.TimeSliceDelay},
			Peers: peers.New(peers.Config{Etcd: client, Transport: c, File: filepath.Join(c.t.TempDir(), "peers.json")}),
		},
		Log:            log,
		ListPods:       func() ([]*corev1.Pod, error) { return []*corev1.Pod{c.member, c.apiServer}, nil },
		Sleep:          func(ctx context.Context, duration time.Duration) { wait.Sleep(ctx, duration) },
		ReportProgress: func(string) {},
	})
}

// register makes the given nodes promise to use the restart lock.
func (c *cluster) register(nodes ...int) {
	for _, node := range nodes {
		c.gates[node].Peers.Observe(c.t.Context(), []*corev1.Pod{c.member, c.apiServer})
	}
}

// wantOpenAfter checks at which time since the start a node may stop a Pod.
func (c *cluster) wantOpenAfter(node int, stop stopgate.Stop, want time.Duration) {
	c.t.Helper()
	if err := c.gates[node].Wait(c.t.Context(), stop); err != nil {
		c.t.Fatal(err)
	}
	if got := time.Since(c.start); got < want || got > want+time.Second {
		c.t.Errorf("the gate of node %d opened after %s, want %s", node, got, want)
	}
}

func between(from, to time.Duration) func(time.Duration) bool {
	return func(elapsed time.Duration) bool { return from <= elapsed && elapsed < to }
}

func TestGate_KeepsTheQuorum(t *testing.T) {
	runCluster(t, "a member that etcd needs is not stopped", func(t *testing.T, c *cluster) {
		c.isMemberNeeded = between(0, time.Hour)
		if err := c.gates[0].Wait(t.Context(), stopgate.Stop{Old: c.member}); !errors.As(err, new(*stopgate.QuorumError)) {
			t.Errorf("Wait() = %v, want a QuorumError", err)
		}
	})
	runCluster(t, "an override lets it stop", func(_ *testing.T, c *cluster) {
		c.isMemberNeeded = between(0, time.Hour)
		c.wantOpenAfter(0, stopgate.Stop{Old: c.member, Overrides: []nodeselect.Override{{Guard: nodeselect.EtcdQuorum, Of: "needed"}}}, 0)
	})
	runCluster(t, "the quorum is checked again after the wait for the time slice", func(_ *testing.T, c *cluster) {
		c.gates[1].Peers = nil // The lock would cause another check.
		c.isMemberNeeded = between(time.Second, 30*time.Second)
		c.wantOpenAfter(1, stopgate.Stop{Old: c.member}, sliceRound+sliceRound/3)
	})
	runCluster(t, "an objection that cannot be overridden is an error, so that no override is suggested", func(t *testing.T, c *cluster) {
		c.gates[0].Etcd.CheckRestart = func(context.Context, *corev1.Pod, *corev1.Pod) ([]guard.Objection, error) {
			return []guard.Objection{{Rule: guard.EtcdHealth, Reason: "a member is down"}}, nil
		}
		if objections, err := c.gates[0].QueryQuorum(t.Context(), stopgate.Stop{Old: c.member}); err == nil {
			t.Errorf("QueryQuorum() = %v, want an error", objections)
		}
	})
	runCluster(t, "an API server does not wait for etcd", func(_ *testing.T, c *cluster) {
		c.isMemberNeeded = between(0, time.Minute)
		c.wantOpenAfter(0, stopgate.Stop{Old: c.apiServer}, 0)
	})
	runCluster(t, "a gate without the checks of etcd opens", func(_ *testing.T, c *cluster) {
		c.gates[0].Etcd = nil
		c.wantOpenAfter(0, stopgate.Stop{Old: c.member}, 0)
	})
	runCluster(t, "other Pods do not wait", func(t *testing.T, c *cluster) {
		c.isMemberNeeded = between(0, time.Hour)
		c.isPeerDown = between(0, time.Hour)
		c.wantOpenAfter(2, stopgate.Stop{Old: parsePod(t, "kube-scheduler", "--v=1").Pod}, 0)
	})
}

func TestGate_WaitsForPeers(t *testing.T) {
	runCluster(t, "an API server stops in the first time slice after its peers are ready", func(_ *testing.T, c *cluster) {
		c.isPeerDown = between(0, 20*time.Second)
		c.wantOpenAfter(0, stopgate.Stop{Old: c.apiServer}, sliceRound)
	})
	runCluster(t, "a peer that was gone counts again if it has been ready during the wait for the time slice", func(_ *testing.T, c *cluster) {
		const returnsAt = 20 * sliceRound
		c.isPeerDown = func(elapsed time.Duration) bool {
			return elapsed < returnsAt+10*time.Second || between(returnsAt+20*time.Second, returnsAt+sliceRound)(elapsed)
		}
		for time.Since(c.start) < returnsAt {
			c.register(2)
			time.Sleep(sliceRound)
		}
		c.wantOpenAfter(2, stopgate.Stop{Old: c.member}, returnsAt+sliceRound+2*sliceRound/3)
	})
	runCluster(t, "an operator can skip the wait", func(_ *testing.T, c *cluster) {
		c.isPeerDown = between(0, time.Hour)
		c.wantOpenAfter(2, stopgate.Stop{Old: c.apiServer, IsAlone: func() bool { return true }}, 0)
		c.wantOpenAfter(0, stopgate.Stop{Old: c.member, IsAlone: func() bool { return true }}, 0)
	})
	runCluster(t, "the wait lasts while no operator has asked to skip it", func(_ *testing.T, c *cluster) {
		c.isPeerDown = between(0, 20*time.Second)
		c.wantOpenAfter(0, stopgate.Stop{Old: c.apiServer, IsAlone: func() bool { return false }}, sliceRound)
	})
	runCluster(t, "an operator cannot skip the time slice of etcd", func(_ *testing.T, c *cluster) {
		c.wantOpenAfter(1, stopgate.Stop{Old: c.member, IsAlone: func() bool { return true }}, sliceRound/3)
	})
}

func TestGate_WaitsForTheTimeSliceAfterEverySlowStep(t *testing.T) {
	runCluster(t, "after a snapshot", func(_ *testing.T, c *cluster) {
		saveData := func(ctx context.Context) bool { return wait.Sleep(ctx, 20*time.Second) }
		c.wantOpenAfter(0, stopgate.Stop{Old: c.member, SaveData: saveData}, sliceRound)
	})
	runCluster(t, "after a transfer of the leadership, which follows the first wait", func(t *testing.T, c *cluster) {
		var transfers []time.Duration
		c.gates[1].Etcd.TransferLeadership = func(ctx context.Context, _, _ *corev1.Pod) (string, error) {
			transfers = append(transfers, time.Since(c.start))
			wait.Sleep(ctx, 20*time.Second)
			return "cp-1", nil
		}
		c.wantOpenAfter(1, stopgate.Stop{Old: c.member}, sliceRound+sliceRound/3)
		if !slices.Equal(transfers, []time.Duration{sliceRound / 3}) {
			t.Errorf("transfers = %v, want one in the first time slice", transfers)
		}
	})
}

func TestGate_UsesTheRestartLock(t *testing.T) {
	runCluster(t, "the holder of a slot skips its time slice if all agents use the lock", func(_ *testing.T, c *cluster) {
		c.register(0, 1, 2)
		c.wantOpenAfter(2, stopgate.Stop{Old: c.apiServer, HasSlot: true}, 0)
	})
	runCluster(t, "it does not if one agent is not known to", func(_ *testing.T, c *cluster) {
		c.register(1, 2)
		c.wantOpenAfter(2, stopgate.Stop{Old: c.apiServer, HasSlot: true}, 2*sliceRound/3)
	})
	runCluster(t, "a node without a slot waits for its time slice", func(_ *testing.T, c *cluster) {
		c.register(0, 1, 2)
		c.wantOpenAfter(2, stopgate.Stop{Old: c.apiServer}, 2*sliceRound/3)
	})
	runCluster(t, "a second stop waits until the lock has expired", func(_ *testing.T, c *cluster) {
		c.register(0, 1, 2)
		c.wantOpenAfter(0, stopgate.Stop{Old: c.apiServer}, 0)
		c.wantOpenAfter(2, stopgate.Stop{Old: c.apiServer, HasSlot: true}, etcd.LockDuration)
	})
}

func TestGate_RepeatsItsChecksAfterADrain(t *testing.T) {
	const drainTime = 4 * time.Second
	newStop := func(c *cluster, duration time.Duration) stopgate.Stop {
		hasDrained := false
		return stopgate.Stop{Old: c.member, HasSlot: true, Drain: func(ctx context.Context) bool {
			defer func() { hasDrained = true }()
			return !hasDrained && wait.Sleep(ctx, duration)
		}}
	}
	runCluster(t, "the next node waits for a whole lock after it", func(_ *testing.T, c *cluster) {
		c.register(0, 1, 2)
		c.wantOpenAfter(0, newStop(c, drainTime), drainTime)
		c.wantOpenAfter(1, stopgate.Stop{Old: c.member, HasSlot: true}, drainTime+etcd.LockDuration)
	})
	runCluster(t, "a member that fails meanwhile is awaited", func(t *testing.T, c *cluster) {
		c.register(0, 1, 2)
		c.isMemberNeeded = between(time.Second, 40*time.Second)
		if err := c.gates[0].Wait(t.Context(), newStop(c, drainTime)); err != nil || time.Since(c.start) < 40*time.Second {
			t.Errorf("Wait() = %v after %s, want nil once the member is back", err, time.Since(c.start))
		}
	})
	runCluster(t, "a lock that has expired meanwhile is not used", func(t *testing.T, c *cluster) {
		c.register(0, 1, 2)
		stop := newStop(c, etcd.LockDuration+time.Second)
		drain := stop.Drain
		stop.Drain = func(ctx context.Context) bool {
			hasDrained := drain(ctx)
			if hasDrained {
				c.wantOpenAfter(1, stopgate.Stop{Old: c.member, HasSlot: true}, time.Since(c.start))
			}
			return hasDrained
		}
		c.wantOpenAfter(0, stop, 2*etcd.LockDuration+time.Second)
	})
	runCluster(t, "a time slice leaves no time for it", func(_ *testing.T, c *cluster) {
		c.register(0, 1)
		c.wantOpenAfter(0, newStop(c, drainTime), 0)
	})
}

func TestGate_RenewsOnlyItsOwnLock(t *testing.T) {
	runCluster(t, "a repeated stop does not wait, and the next node waits longer", func(_ *testing.T, c *cluster) {
		const pause = 3 * time.Second
		c.register(0, 1, 2)
		stop := stopgate.Stop{Old: c.member, HasSlot: true, RenewsLock: true}
		c.wantOpenAfter(0, stop, 0)
		time.Sleep(pause)
		c.wantOpenAfter(0, stop, pause)
		c.wantOpenAfter(1, stop, pause+etcd.LockDuration)
		c.wantOpenAfter(0, stop, time.Since(c.start)+etcd.LockDuration)
	})
}
