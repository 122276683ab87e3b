//go:build e2efleet

package multinode

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
	"github.com/perch-gitops/perch/test/framework/released"
)

const (
	// resourcesLine is a line of kubeadm's manifest, and limitLine follows it with enough memory for an idle API server.
	resourcesLine = "    resources:"
	limitLine     = "      limits: {memory: 512Mi}"
	// bulkMegabytes is the size of the ConfigMaps whose list an API server cannot convert to YAML within that limit.
	bulkMegabytes = 50

	quickShutdownFlag = "--shutdown-watch-termination-grace-period=2s"
	// podChecksTime is long enough for an agent to check its Pods several times.
	podChecksTime = 75 * time.Second
)

func TestLateRollback_OnOneNode(t *testing.T) {
	ctx := limit(t, 30*time.Minute)
	c, m := newSingleNode(ctx, t)
	c.runInClone(ctx, "sed -i 's/^    - kube-apiserver$/&\\n    - "+quickShutdownFlag+"/' base/kube-apiserver.yaml\n"+
		"git commit -qam 'Shorten the shutdown'; "+pushCommand+"\nperch fleet wait --timeout 5m")
	good := c.readHead()
	checkNoRollback := func(t *testing.T) {
		c.await(6*time.Minute, "the control plane is ready", func() bool { return m.AwaitWell(limit(t, time.Second)) == nil })
		time.Sleep(podChecksTime)
		c.runOnNode(ctx, m, "perch status", "Running:", good[:12])
		if log := c.readAgentLog(m); strings.Contains(log, "rolling back") {
			t.Fatalf("the good commit was rolled back:\n%s", log)
		}
	}

	c.run("an outage of etcd rolls nothing back", func(t *testing.T) {
		// Without etcd, a new API server exits after 20 s. The test stops each etcd that the kubelet starts meanwhile.
		if err := errors.Join(m.SignalProgram("etcd", syscall.SIGSTOP), m.SignalProgram("kube-apiserver", syscall.SIGKILL)); err != nil {
			t.Fatal(err)
		}
		c.await(6*time.Minute, "the API server has exited four times", func() bool {
			_ = m.SignalProgram("etcd", syscall.SIGSTOP) // There may be none at this moment.
			pods, err := m.ControlPlane(ctx)
			statuses := pods["kube-apiserver"].Status.ContainerStatuses
			return err == nil && len(statuses) > 0 && statuses[0].RestartCount >= 3 && statuses[0].State.Running == nil
		})
		_ = m.SignalProgram("etcd", syscall.SIGCONT) // Otherwise the kubelet starts a new one.
		checkNoRollback(t)
	})
	c.run("a reboot rolls nothing back", func(t *testing.T) {
		if err := m.Reboot(ctx); err != nil {
			t.Fatal(err)
		}
		c.runOnNode(ctx, m, "systemctl start perch")
		checkNoRollback(t)
	})
	c.run("a memory limit that fails under load is rolled back", func(t *testing.T) {
		c.runInClone(ctx, "sed -i 's/^"+resourcesLine+"$/&\\n"+limitLine+"/' base/kube-apiserver.yaml\n"+
			"git commit -qam 'Limit the memory'; "+pushCommand+"\nperch fleet wait --timeout 5m")
		bad := c.readHead()
		stopLoad := c.startMemoryLoad(ctx, m)
		c.await(10*time.Minute, "the node rolls back", func() bool { return strings.Contains(c.readAgentLog(m), "rolling back") })
		c.await(8*time.Minute, "the node has rolled back", func() bool { return strings.Contains(c.readAgentLog(m), "rolled back: the node runs") })
		stopLoad()
		c.runOnNode(ctx, m, "perch status", "Rolled back", "ran out of memory", "began to fail after commit "+bad[:12])
		c.await(2*time.Minute, "the fleet knows", func() bool { return c.label(m.Name, "perch/condemned") == bad })
		if output := c.runInClone(ctx, "perch fleet status; perch fleet wait --timeout 1m || echo exit code $?"); !strings.Contains(output, "exit code 3") {
			t.Error("perch fleet wait does not report the rollback")
		}
		c.runInClone(ctx, "git revert --no-edit HEAD; "+pushCommand+"\nperch fleet wait --timeout 3m")
	})
}

func TestLateRollback_OnThreeNodes(t *testing.T) {
	releasedPerch := released.BuildBinary(t)
	ctx := limit(t, 40*time.Minute)
	f := &mixedFleet{world: newWorld(t, "")}
	upgraded, rebooted := f.Nodes[1], f.Nodes[2]

	f.run("an upgrade of perch and a reboot roll nothing back", func(t *testing.T) {
		f.switchAgent(t, upgraded, releasedPerch)
		f.git.AddFlag("kube-apiserver", quickShutdownFlag)
		f.commit = f.git.Push("Shorten the shutdown")
		f.awaitAll(f.commit, 10*time.Minute)
		f.switchAgent(t, upgraded, perch)
		if err := errors.Join(rebooted.Reboot(ctx), f.AwaitWell(ctx)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(podChecksTime)
		for _, m := range f.Nodes {
			if !m.Runs(f.commit) || strings.Contains(f.rawLog(m), "rolling back") {
				t.Fatalf("%s has rolled the good commit back", m.Name)
			}
		}
	})
	f.run("a memory limit that fails under load on all nodes is rolled back", func(t *testing.T) {
		f.git.Edit("kube-apiserver", resourcesLine, resourcesLine+"\n"+limitLine)
		bad := f.git.Push("Limit the memory")
		f.awaitAll(bad, 10*time.Minute)
		stopLoad := f.startMemoryLoad(ctx, f.Nodes[:]...)
		f.await(12*time.Minute, "all nodes roll back", func() bool {
			return !slices.ContainsFunc(f.Nodes[:], func(m *cluster.Member) bool { return !strings.Contains(f.rawLog(m), "rolling back") })
		})
		stopLoad()
		f.awaitAll(f.commit, 8*time.Minute)
		for _, m := range f.Nodes {
			f.await(2*time.Minute, m.Name+" has blocked the commit", func() bool { return f.label(m.Name, "perch/condemned") == bad })
			if stored, err := m.Remembers(); err != nil || len(stored.Rejected) != 1 {
				t.Errorf("%s has the blocks %+v (%v), want one", m.Name, stored.Rejected, err)
			}
		}
		f.Say("%s", f.runPerch(t, f.Nodes[0], "fleet", "status"))
	})
	f.run("the revert restarts nothing", func(t *testing.T) {
		before := f.uids(ctx)
		f.git.Git("revert", "--no-edit", "HEAD")
		f.awaitAll(f.git.Head(), 3*time.Minute)
		if after := f.uids(ctx); after != before {
			t.Errorf("the Pods were\n%s\nand are\n%s", before, after)
		}
	})
}

// startMemoryLoad stores large ConfigMaps, and keeps asking the API servers of some nodes for all of them until stop is called.
func (w *world) startMemoryLoad(ctx context.Context, members ...*cluster.Member) (stop func()) {
	w.t.Helper()
	const path = "/api/v1/namespaces/default/configmaps"
	for i := range bulkMegabytes {
		bulk := map[string]any{
			"metadata": map[string]string{"generateName": fmt.Sprint("bulk-", i)},
			"data":     map[string]string{"text": strings.Repeat("x", 1_000_000)},
		}
		if w.Do(ctx, http.MethodPost, path, bulk, nil) != nil { // The writes alone may exhaust the memory.
			time.Sleep(time.Second)
		}
	}
	certificate, err := node.ClientCertificate(w.Kubeconfig)
	if err != nil {
		w.t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, InsecureSkipVerify: true} //nolint:gosec // The test has started these servers.
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, m := range slices.Repeat(members, 2) {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(5 * time.Second) {
				_ = listAsYAML(ctx, client, "https://"+m.IP+":6443"+path) // The server is expected to die.
			}
		})
	}
	w.Say("the load has begun")
	stop = func() {
		cancel()
		running.Wait()
	}
	w.t.Cleanup(stop)
	return stop
}

// listAsYAML reads a list in a format that the API server cannot stream, and so builds in memory.
func listAsYAML(ctx context.Context, client *http.Client, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Accept", "application/yaml")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, response.Body)
	return errors.Join(err, response.Body.Close())
}
