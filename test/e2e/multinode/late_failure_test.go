//go:build e2efleet

package multinode

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"

	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

const managerLease = "kube-system/kube-controller-manager"

// TestLateFailure_KeepsAControllerManagerThatCanLead adopts three nodes with every default, and pushes a Pod range that lacks
// a worker's subnet. With it, a controller manager is healthy as a standby, and exits as soon as it leads.
func TestLateFailure_KeepsAControllerManagerThatCanLead(t *testing.T) {
	blocks := readAdoptionCommands(t)
	ctx := limit(t, 25*time.Minute)
	a := newAdoption(ctx, t)
	a.runOnLaptop(ctx, ".", blocks[0])
	for _, m := range a.Nodes {
		a.runOnNode(ctx, m, blocks[1], "The agent is running")
	}
	a.awaitCommit(ctx, a.readHead(), 2*time.Minute)
	worker := map[string]any{"metadata": map[string]string{"name": "worker"}, "spec": map[string]string{"podCIDR": "10.244.9.0/24"}}
	if err := a.Do(ctx, http.MethodPost, "/api/v1/nodes", worker, nil); err != nil {
		t.Fatal(err)
	}
	const push = " && " + pushCommand + "\n"

	a.run("the commit is blocked, and a leader returns", func(t *testing.T) {
		longestGap := a.measureLeaderGap(ctx)
		a.runOnLaptop(ctx, "fleet", `sed -i 's|^    - kube-controller-manager$|&\n    - --allocate-node-cidrs=true\n    - --cluster-cidr=10.244.0.0/22|' `+
			"base/kube-controller-manager.yaml\ngit commit -qam 'Set the Pod range'"+push)
		bad := a.readHead()
		var reason string
		a.await(12*time.Minute, "a node has blocked the commit", func() bool {
			return slices.ContainsFunc(a.Nodes[:], func(m *cluster.Member) bool {
				var status struct {
					Rejected []struct{ Commit, Reason string }
				}
				output, err := a.tryOnNode(ctx, m, "sleep 2; perch status -o json")
				if err != nil || json.Unmarshal([]byte(output), &status) != nil || len(status.Rejected) == 0 {
					return false
				}
				reason = status.Rejected[0].Reason
				return status.Rejected[0].Commit == bad
			})
		})
		if !strings.Contains(reason, "Lease "+managerLease) {
			t.Errorf("the reason does not name the Lease: %s", reason)
		}
		a.await(3*time.Minute, "a controller manager leads", func() bool { return a.hasWorkingLeader(ctx) })
		a.Say("the cluster had no working controller manager for %.0f s", longestGap().Seconds())
		if output := a.runOnLaptop(ctx, "fleet", "perch fleet status; perch fleet wait --timeout 1m || echo exit code $?"); !strings.Contains(output, "exit code 3") {
			t.Error("perch fleet wait does not report the rollback")
		}
	})
	a.run("a revert repairs every node", func(*testing.T) {
		a.runOnLaptop(ctx, "fleet", "git revert --no-edit HEAD"+push+"perch fleet wait --timeout 8m")
		for _, m := range a.Nodes {
			a.runOnNode(ctx, m, "! grep -q 10.244.0.0/22 /etc/kubernetes/manifests/kube-controller-manager.yaml")
			a.runOnNode(ctx, m, "perch status -o json", `"health": "Healthy"`)
		}
		a.await(time.Minute, "a controller manager leads", func() bool { return a.hasWorkingLeader(ctx) })
	})
}

// hasWorkingLeader reports whether a controller manager has renewed its Lease since it took it, and just now.
func (w *world) hasWorkingLeader(ctx context.Context) bool {
	var lease coordinationv1.Lease
	err := w.Do(ctx, http.MethodGet, "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager", nil, &lease)
	if err != nil || lease.Spec.RenewTime == nil || lease.Spec.AcquireTime == nil {
		return false
	}
	renewedAt := lease.Spec.RenewTime.Time
	return time.Since(renewedAt) < 5*time.Second && renewedAt.Sub(lease.Spec.AcquireTime.Time) >= 10*time.Second
}

// measureLeaderGap returns a function that returns the longest time without a working leader until it is called.
func (w *world) measureLeaderGap(ctx context.Context) func() time.Duration {
	ctx, cancel := context.WithCancel(ctx)
	var longest time.Duration
	var running sync.WaitGroup
	running.Go(func() {
		for seenAt := time.Now(); ctx.Err() == nil; time.Sleep(time.Second) {
			longest = max(longest, time.Since(seenAt))
			if w.hasWorkingLeader(ctx) {
				seenAt = time.Now()
			}
		}
	})
	stop := func() time.Duration {
		cancel()
		running.Wait()
		return longest
	}
	w.t.Cleanup(func() { stop() })
	return stop
}

const checkedApp = `apiVersion: v1
kind: Pod
metadata: {name: app, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - {name: app, image: %q, command: [app, "--listen=127.0.0.1:18080", "--note=good"]}
`

func TestLateFailure_StopsTheNextGroup(t *testing.T) {
	ctx := limit(t, 20*time.Minute)
	const groups = "rollout: {groups: [{name: canary, nodeNames: [cp-1]%s}, {name: rest, nodeNames: [cp-2, cp-3]}]}\n"
	w := newWorld(t, fmt.Sprintf(groups, ""))
	canary := w.Nodes[0]
	receiver, listEvents := startReceiver(t, w.Switch.IP)
	if err := canary.Agent().Stop(); err != nil {
		t.Fatal(err)
	}
	w.startAgent(ctx, canary, cluster.Balanced, fmt.Sprintf("notifications: [{%s, events: [Degraded, Recovered]}]\n", receiver))
	for _, m := range w.Nodes {
		w.git.Write(m.Name+"/app.yaml", fmt.Sprintf(checkedApp, node.App1))
		w.git.Repo.Edit(m.Name+"/kustomization.yaml", "resources:\n", "resources:\n- app.yaml\n")
	}
	good := w.git.Push("Add an app")
	w.awaitAll(good, 4*time.Minute)
	perchOn := func(args ...string) string {
		output, _ := canary.Do(ctx, canary.Agent().Command(args...)...) // The output tells the result.
		w.Say("perch %s\n%s", strings.Join(args, " "), output)
		return output
	}

	const soak = 5 * time.Minute
	w.git.Repo.Edit("perch.yaml", fmt.Sprintf(groups, ""), fmt.Sprintf(groups, ", soak: "+soak.String()))
	w.git.Edit("app", "--note=good", "--crash-after=1m")
	bad := w.git.Push("Crash after a minute")
	w.await(3*time.Minute, "the canary has confirmed the commit", func() bool { return canary.Runs(bad) })
	soakEnd := time.Now().Add(soak)
	w.await(soak, "the failure is reported", func() bool { return slices.Contains(listEvents(), "Degraded pod") })
	for command, want := range map[string]string{"status": "git revert " + bad[:12], "fleet status": "Pod kube-system/app on node cp-1 has been failing"} {
		w.await(time.Minute, "perch "+command+" names the failure", func() bool {
			time.Sleep(2 * time.Second)
			return strings.Contains(perchOn(strings.Fields(command)...), want)
		})
	}
	if output := perchOn("fleet", "wait", bad, "--timeout", "10s"); !strings.Contains(output, "is suspect on node cp-1") {
		t.Error("perch fleet wait does not report the regression")
	}
	time.Sleep(time.Until(soakEnd.Add(45 * time.Second))) // The next group would have started by then.
	for _, m := range w.Nodes[1:] {
		if stored, err := m.Remembers(); err != nil || stored.InFlight != nil || !m.Runs(good) {
			t.Errorf("%s has begun the suspect commit: %+v, %v", m.Name, stored, err)
		}
	}

	w.git.Git("revert", "--no-edit", bad)
	w.awaitAll(w.git.Head(), 4*time.Minute)
	w.await(2*time.Minute, "the recovery is reported", func() bool { return slices.Equal(listEvents(), []string{"Degraded pod", "Recovered pod"}) })
}

// startReceiver returns the settings for a receiver of notifications, and a function that lists their kinds and reasons.
func startReceiver(t *testing.T, ip string) (settings string, list func() []string) {
	t.Helper()
	var mutex sync.Mutex
	var events []string
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", ip+":0")
	if err != nil {
		t.Fatal(err)
	}
	receive := func(_ http.ResponseWriter, r *http.Request) {
		var payload struct{ Event, Reason string }
		if err := json.NewDecoder(r.Body).Decode(&payload); err != nil {
			t.Error(err)
		}
		mutex.Lock()
		defer mutex.Unlock()
		events = append(events, payload.Event+" "+payload.Reason)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(receive), ReadHeaderTimeout: time.Minute}}
	caFile := startTLS(t, server, ip)
	return fmt.Sprintf("url: %q, caFile: %q", server.URL, caFile), func() []string {
		mutex.Lock()
		defer mutex.Unlock()
		return slices.Clone(events)
	}
}

// startTLS starts a server with a certificate for an address, and returns the file of its CA.
func startTLS(t *testing.T, server *httptest.Server, ip string) string {
	t.Helper()
	ca := certtest.NewCA("test CA")
	caFile := filepath.Join(t.TempDir(), "ca.crt")
	if err := os.WriteFile(caFile, []byte(ca.CertificatePEM()), 0o600); err != nil {
		t.Fatal(err)
	}
	server.TLS = &tls.Config{Certificates: certtest.New(certtest.Leaf(ip, ip), ca).TLS(), MinVersion: tls.VersionTLS12}
	server.StartTLS()
	t.Cleanup(server.Close)
	return caFile
}

// checkNoPodHasFailed fails the test if an agent has taken a restart for a failure, or has skipped the check of a leader.
func (w *world) checkNoPodHasFailed(t *testing.T) {
	t.Helper()
	for _, m := range w.Nodes {
		for _, text := range []string{"is failing", "began to fail", "not checking that the new Pod can lead"} {
			if strings.Contains(w.rawLog(m), text) {
				t.Errorf("the log of %s contains %q:\n%s", m.Name, text, w.agentLog(m))
			}
		}
	}
}
