//go:build e2efleet

package multinode

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
)

func TestRestart_OnThreeNodes(t *testing.T) {
	ctx := limit(t, 25*time.Minute)
	w := newImportedWorld(ctx, t, gracefulSettings)
	w.adoptWithSlots(ctx, "certificates: {restart: true}\n")
	w.run("perch restart", func(t *testing.T) { w.restartSchedulers(ctx, t) })
	w.run("renewed certificates", func(t *testing.T) { w.renewCertificates(ctx, t) })
	w.run("a broken host file", func(t *testing.T) { w.renewWithBrokenFile(ctx, t) })
	w.checkNoPodHasFailed(t)
}

// onAllNodes runs a function for all nodes at the same time.
func (w *world) onAllNodes(run func(*cluster.Member) error) {
	w.t.Helper()
	var errs [3]error
	var running sync.WaitGroup
	for i, m := range w.Nodes {
		running.Go(func() { errs[i] = run(m) })
	}
	running.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) restartSchedulers(ctx context.Context, t *testing.T) {
	before := strings.Split(w.uids(ctx), "\n")
	w.onAllNodes(func(m *cluster.Member) error {
		output, err := m.Do(ctx, m.Agent().Command("restart", "--pod", "kube-scheduler", "--wait")...)
		w.Say("%s: %s", m.Name, output)
		return err
	})
	for i, after := range strings.Split(w.uids(ctx), "\n") {
		if isRestarted := after != before[i]; isRestarted != strings.Contains(after, "kube-scheduler") {
			t.Errorf("%q became %q, want a new UID only for the schedulers", before[i], after)
		}
	}
}

// certificateStatus is the part of `perch status -o json` that describes certificates.
type certificateStatus struct {
	File         string
	Ends         time.Time
	NeedsRestart bool
}

func (w *world) readCertificates(ctx context.Context, m *cluster.Member) []certificateStatus {
	w.t.Helper()
	argv := m.Agent().Command("status", "-o", "json")
	var status struct{ Certificates []certificateStatus }
	testutil.In(w.t, "").WithContext(ctx).Query(argv[0], argv[1:]...).Decode(&status)
	return status.Certificates
}

func (w *world) renewCertificates(ctx context.Context, t *testing.T) {
	first := w.Nodes[0]
	// Unlike the serving certificate, this one counts as loaded only after a restart.
	clientCertificate := func() certificateStatus {
		all := w.readCertificates(ctx, first)
		return all[slices.IndexFunc(all, func(c certificateStatus) bool { return filepath.Base(c.File) == "apiserver-etcd-client.crt" })]
	}
	original := clientCertificate()
	observers := w.Observe()
	var renewedAt time.Time
	result := w.observeClients(ctx, func() {
		w.renewAllFiles(ctx, t)
		renewedAt = time.Now()
		if reported := clientCertificate(); !reported.NeedsRestart || !reported.Ends.Equal(original.Ends) {
			t.Errorf("after the renewal, the status reports %+v, want the certificate that expires at %s", reported, original.Ends)
		}
		w.await(12*time.Minute, "all nodes have restarted", func() bool {
			return !slices.ContainsFunc(w.Nodes[:], func(m *cluster.Member) bool {
				log := w.rawLog(m)
				return strings.Count(log, "restarting Pods") < 2 || !m.Runs(w.commit)
			})
		})
	})
	observers.Stop(t)
	w.neverTwo(observers, cluster.InFlight)
	checkOnlyDroppedProposals(t, result)

	for _, m := range w.Nodes {
		pods := w.awaitContainerStatuses(ctx, m, cluster.Components...)
		for _, component := range cluster.Components {
			if running := pods[component].Status.ContainerStatuses[0].State.Running; running == nil || running.StartedAt.Time.Before(renewedAt) {
				t.Errorf("%s on %s has not started since the renewal", component, m.Name)
			}
		}
		for _, file := range []string{"pki/apiserver.crt", "pki/etcd/peer.crt", "controller-manager.conf", "scheduler.conf"} {
			if info, err := os.Stat(filepath.Join(m.KubeconfigDir, file)); err != nil || renewedAt.Sub(info.ModTime()) > time.Minute {
				t.Errorf("kubeadm has not renewed %s on %s: %v", file, m.Name, err)
			}
		}
		w.await(time.Minute, m.Name+" reports only current certificates", func() bool {
			return !slices.ContainsFunc(w.readCertificates(ctx, m), func(c certificateStatus) bool { return c.NeedsRestart })
		})
		if restarts := strings.Count(w.rawLog(m), "restarting Pods"); restarts != 2 {
			t.Errorf("%s has restarted Pods %d times, want once on request and once for the renewal", m.Name, restarts)
		}
	}
	if renewed := clientCertificate(); !renewed.Ends.After(original.Ends) {
		t.Errorf("after the restart, the certificate expires at %s, want a time after %s", renewed.Ends, original.Ends)
	}
}

func (w *world) renewAllFiles(ctx context.Context, t *testing.T) {
	components, err := built.Components()
	if err != nil {
		t.Fatal(err)
	}
	w.onAllNodes(func(m *cluster.Member) error {
		_, err := m.Do(ctx, filepath.Join(components, "kubernetes", "kubeadm"), "certs", "renew", "all", "--config", filepath.Join(m.Dir, "kubeadm.yaml"))
		return err
	})
}

// renewWithBrokenFile breaks a file that the API servers read only when they start.
func (w *world) renewWithBrokenFile(ctx context.Context, t *testing.T) {
	key, err := os.ReadFile(filepath.Join(w.Nodes[0].PKI, "sa.pub"))
	if err != nil {
		t.Fatal(err)
	}
	writeKey := func(content []byte) {
		w.onAllNodes(func(m *cluster.Member) error { return os.WriteFile(filepath.Join(m.PKI, "sa.pub"), content, 0o600) })
	}
	awaitLoaded := func(suffix string) {
		for _, m := range w.Nodes {
			w.await(10*time.Minute, m.Name+" has loaded *"+suffix, func() bool {
				time.Sleep(3 * time.Second)
				isOutdated := func(c certificateStatus) bool { return c.NeedsRestart && strings.HasSuffix(c.File, suffix) }
				return !slices.ContainsFunc(w.readCertificates(ctx, m), isOutdated) && m.Runs(w.commit)
			})
		}
	}
	awaitVerdict := func(hasWarning bool) {
		var output string
		w.await(3*time.Minute, "the verdict follows the file", func() bool {
			time.Sleep(3 * time.Second)
			output, err = w.Nodes[0].Do(ctx, w.Nodes[0].Agent().Command("fleet", "status", "--kubeconfig", w.Kubeconfig)...)
			text := strings.Join(strings.Fields(output), " ")
			isReported := strings.Contains(text, "Needs attention") && strings.Contains(text, "kube-apiserver could not start again")
			return err == nil && isReported == hasWarning && w.holder() == ""
		})
		w.Say("%s", output)
	}
	before := w.listAPIServerContainers(ctx)
	observers := w.Observe()
	writeKey([]byte("broken"))
	w.renewAllFiles(ctx, t)
	awaitLoaded("scheduler.conf")
	awaitVerdict(true)
	status, _ := w.Nodes[0].Do(ctx, w.Nodes[0].Agent().Command("status")...) // The output is only logged.
	w.Say("%s", status)
	if after := w.listAPIServerContainers(ctx); !slices.Equal(before, after) {
		t.Fatalf("the API servers %q have become %q", before, after)
	}

	writeKey(key)
	awaitLoaded("")
	awaitVerdict(false)
	observers.Stop(t)
	w.neverTwo(observers, cluster.InFlight)
	for i, after := range w.listAPIServerContainers(ctx) {
		if after == before[i] {
			t.Errorf("the API server of %s has not restarted", w.Nodes[i].Name)
		}
	}
}

func (w *world) listAPIServerContainers(ctx context.Context) (ids []string) {
	for _, m := range w.Nodes {
		pods := w.awaitContainerStatuses(ctx, m, "kube-apiserver")
		ids = append(ids, pods["kube-apiserver"].Status.ContainerStatuses[0].ContainerID)
	}
	return ids
}
