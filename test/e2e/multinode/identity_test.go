//go:build e2efleet

package multinode

import (
	"context"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/test/framework/cluster"
)

// TestKubeletIdentity_WorksWithoutTheLocalAPIServer runs agents that have only the credentials of their kubelets, each
// of which is configured for its local API server. Each step continues from the previous one.
func TestKubeletIdentity_WorksWithoutTheLocalAPIServer(t *testing.T) {
	w := newKubeletIdentityWorld(t)
	first, second, third := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	step := func(name string, run func(context.Context)) bool {
		return t.Run(name, func(inner *testing.T) {
			w.t = inner
			defer func() { w.t = t }()
			run(limit(inner, 6*time.Minute))
		})
	}
	const goodEtcd, badEtcd = "--etcd-servers=https://127.0.0.1:2379", "--etcd-servers=https://127.0.0.1:2378"
	var bad string

	step("the kubelet rotates its certificate under the running agent", func(ctx context.Context) {
		w.rotateKubeletCertificate(ctx, first)
	})

	isPublished := step("a rollback is published", func(ctx context.Context) {
		// The second node must not see the commit before its own API server is down.
		if err := errors.Join(second.Agent().Stop(), third.Agent().Stop()); err != nil {
			w.t.Fatal(err)
		}
		w.git.Edit("kube-apiserver", goodEtcd, badEtcd)
		w.git.Repo.Edit("perch.yaml", "overlays:", "overrides: [{guard: EtcdQuorum, of: '"+badEtcd+" without a local member'}]\noverlays:")
		bad = w.git.Push("Use the wrong etcd port")
		w.await(3*time.Minute, first.Name+" has installed the commit", func() bool {
			manifest, _ := os.ReadFile(filepath.Join(first.ManifestDir, "kube-apiserver.yaml"))
			return strings.Contains(string(manifest), badEtcd)
		})
		w.await(time.Minute, first.Name+" holds the slot", func() bool { return w.holder() == first.Name })
		// Without its certificate, the API server also stays down after the rollback.
		w.loseCertificate(ctx, first)
		w.await(4*time.Minute, first.Name+" has published the rollback", func() bool { return w.label(first.Name, "perch/condemned") == bad })
		w.wantAPIServerDown(ctx, first)
		first.Agent().Kill()
	})
	if !isPublished {
		return
	}

	step("a restarted agent sees the block through a peer", func(ctx context.Context) {
		// These files contain the address of the load balancer.
		for _, name := range []string{"admin.conf", "super-admin.conf"} {
			path := filepath.Join(second.KubeconfigDir, name)
			if err := os.Rename(path, path+".hidden"); err != nil {
				w.t.Fatal(err)
			}
			defer os.Rename(path+".hidden", path) //nolint:errcheck // The next step fails without the file.
		}
		w.loseCertificate(ctx, second)
		w.await(time.Minute, "the API server of "+second.Name+" is down", func() bool { return second.APIServerReady(ctx) != nil })
		if err := second.Agent().Restart(); err != nil {
			w.t.Fatal(err)
		}
		w.await(2*time.Minute, second.Name+" refuses the commit", func() bool {
			return strings.Contains(w.agentLog(second), "was rolled back on node "+first.Name)
		})
		status, err := second.Do(ctx, second.Agent().Command("fleet", "status")...)
		if err != nil || !strings.Contains(status, bad[:7]) {
			w.t.Errorf("perch fleet status on %s: %v\n%s", second.Name, err, status)
		}
		w.wantAPIServerDown(ctx, second)
		if !second.Runs(w.commit) {
			w.t.Errorf("%s has left the confirmed revision", second.Name)
		}
	})

	step("a replaced node does not bootstrap a second etcd cluster", func(ctx context.Context) {
		d := &disaster{world: w}
		d.loses(ctx, second)
		if err := second.Up(ctx); err != nil {
			w.t.Fatal(err)
		}
		w.await(2*time.Minute, "the remaining API server is ready", func() bool { return third.APIServerReady(ctx) == nil && len(w.Balancer.Ready()) == 1 })
		w.git.Edit("kube-apiserver", badEtcd, goodEtcd)
		d.foundsNothing(second)
		w.wantAPIServerDown(ctx, second)
	})
}

// newKubeletIdentityWorld starts three nodes, enrolls them, and lets their agents adopt the running Pods.
func newKubeletIdentityWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t: t, Cluster: cluster.Start(t, cluster.Options{})}
	ctx := limit(t, 10*time.Minute)
	for _, m := range w.Nodes {
		kubeconfig, err := os.ReadFile(filepath.Join(m.KubeconfigDir, "kubelet.conf"))
		if err != nil || !strings.Contains(string(kubeconfig), "server: https://"+m.IP+":6443") {
			t.Fatalf("kubeadm did not configure the kubelet of %s for its local API server (error: %v)", m.Name, err)
		}
	}
	w.enableCertificateRotation(ctx, w.Nodes[0])
	boot(t, w.Cluster)
	// The load balancer may drop a connection on a busy machine, and the command is idempotent.
	w.await(2*time.Minute, "the nodes are enrolled", func() bool {
		output, err := exec.CommandContext(ctx, perch, "fleet", "enroll", "--kubeconfig", w.Kubeconfig, "--selector", "node-role.kubernetes.io/control-plane").CombinedOutput()
		w.Say("perch fleet enroll:\n%s", output)
		return err == nil
	})
	w.git = w.Repository(ctx, "rollout: {groups: [{name: control-plane, nodeNames: [\"cp-*\"], maxUnavailable: 1}]}\n")
	w.commit = w.git.Push("Adopt the running Pods")
	for _, m := range w.Nodes {
		config, err := m.Configure(cluster.AgentConfiguration{Source: w.git.URL, Health: "deadline: 1m, soak: 3s", Kubernetes: "identity: kubelet"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.StartAgent(config); err != nil {
			t.Fatal(err)
		}
	}
	w.awaitAll(w.commit, 5*time.Minute)
	for _, m := range w.Nodes {
		w.await(time.Minute, m.Name+" has published its commit", func() bool { return w.label(m.Name, "perch/commit") == w.commit })
	}
	return w
}

func (w *world) enableCertificateRotation(ctx context.Context, m *cluster.Member) {
	w.t.Helper()
	config, err := os.ReadFile(m.KubeletConfig)
	if err != nil {
		w.t.Fatal(err)
	}
	if err := os.WriteFile(m.KubeletConfig, append(config, "\nrotateCertificates: true\n"...), 0o600); err != nil {
		w.t.Fatal(err)
	}
	if err := m.RestartKubelet(ctx); err != nil {
		w.t.Fatal(err)
	}
}

// rotateKubeletCertificate approves the request that a kubelet makes when it first starts with rotation enabled, and
// deletes the previous certificate.
func (w *world) rotateKubeletCertificate(ctx context.Context, m *cluster.Member) {
	w.t.Helper()
	const requests = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
	current := filepath.Join(m.RootDir, "pki", "kubelet-client-current.pem")
	previous, err := os.Readlink(current)
	if err != nil {
		w.t.Fatal(err)
	}
	w.await(3*time.Minute, "the kubelet of "+m.Name+" has a new certificate", func() bool {
		// Failed requests are repeated by the next call.
		var list certificatesv1.CertificateSigningRequestList
		_ = w.Do(ctx, http.MethodGet, requests, nil, &list)
		for _, request := range list.Items {
			if len(request.Status.Conditions) == 0 {
				request.Status.Conditions = []certificatesv1.CertificateSigningRequestCondition{{Type: certificatesv1.CertificateApproved, Status: corev1.ConditionTrue}}
				_ = w.Do(ctx, http.MethodPut, requests+"/"+request.Name+"/approval", request, nil)
			}
		}
		target, err := os.Readlink(current)
		return err == nil && target != previous
	})
	if err := os.Remove(previous); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) wantAPIServerDown(ctx context.Context, m *cluster.Member) {
	w.t.Helper()
	if m.APIServerReady(ctx) == nil {
		w.t.Errorf("the API server of %s is ready, so the agent did not need another one", m.Name)
	}
}
