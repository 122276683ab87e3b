//go:build e2e

package singlenode

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestOldestStack adopts and changes a kubeadm control plane on Kubernetes 1.31, containerd 1.7 and etcd 3.5. Each subtest
// builds on the previous ones. The test measures downtime, so it does not run in parallel with other tests.
func TestOldestStack(t *testing.T) {
	r, s := startKubeadmStack(t, node.Options{Name: "oldest", OldestStack: true, NetworkReady: true})
	r.wantVersions(node.OldestKubelet, "1.7")

	r.sub("Adoption", s.testAdoption)
	// This subtest needs the controller manager, which exits and backs off whenever the API server is down.
	r.sub("Service", testServiceEndpoints)
	r.sub("PowerCut", s.testPowerCut)
	r.sub("UpdateInPlace", s.testUpdateInPlace)
	r.sub("EtcdUpgrade", s.testEtcdUpgrade)
	r.sub("BadFlag", s.testBadFlag)
}

// kubeadmStack holds the state that the subtests on one kubeadm control plane share.
type kubeadmStack struct {
	apiServer *node.Absence
}

// startKubeadmStack starts a node that runs kubeadm's manifests, and stores a ConfigMap. It does not start perch.
func startKubeadmStack(t *testing.T, options node.Options) (*rig, kubeadmStack) {
	t.Helper()
	r := newRig(t, options)
	r.runsWhatKubeadmWrote(func(manifest []byte) []byte { return manifest })
	if err := r.n.GrantKubeletClient(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := createConfigMap(t.Context(), r.n); err != nil {
		t.Fatal(err)
	}
	s := kubeadmStack{apiServer: node.WatchAbsence(t.Context(), r.n.APIServerReady)}
	t.Cleanup(s.apiServer.Close)
	return r, s
}

// testAdoption checks that perch init and the first sync neither write a manifest nor restart a container.
func (s kubeadmStack) testAdoption(r *rig) {
	before := r.running()
	manifests := r.manifests()
	began := time.Now()
	testutil.Run(r, binary, "init", r.git.Dir, "--node", r.n.Name, "--manifests", r.n.ManifestDir).Want(0)
	commit := r.pushed("Adopt the node")
	if code, out := r.perch("plan"); code != 0 || !strings.Contains(out, "No changes.") {
		r.Fatalf("perch plan exited with %d, want 0 and no changes:\n%s", code, out)
	}
	r.start()
	r.until(time.Minute, "the commit is confirmed", func() bool { return r.confirmed(commit) })
	polls := r.git.requests.Load()
	r.until(time.Minute, "three more polls", func() bool { return r.git.requests.Load() >= polls+3 })

	if after := r.running(); !maps.Equal(before, after) {
		r.Errorf("running Pods = %s, want %s", after, before)
	}
	if !maps.Equal(manifests, r.manifests()) {
		r.Error("adoption modified the manifest directory")
	}
	s.reportDowntime(r, "adoption", began)
}

// testPowerCut cuts the power right after perch writes a manifest, and checks that the change completes without Git.
func (s kubeadmStack) testPowerCut(r *rig) {
	// The flag also shortens the API server restarts of the following subtests.
	const flag = "--shutdown-watch-termination-grace-period=2s"
	manifests := r.manifests()
	r.addFlag(apiserverFile, "kube-apiserver", flag)
	r.start()
	began := time.Now()
	commit := r.pushed("Shorten API server restarts")
	r.written("kube-apiserver.yaml", manifests)

	r.kill()
	if err := r.n.PowerOff(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.tl.Add("test   cut the power")
	if r.status().InFlight == nil {
		r.Fatal("no change was in progress when the power was cut")
	}
	r.git.away.Store(true)
	defer r.git.away.Store(false)
	if err := r.n.PowerOn(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.start()
	r.until(4*time.Minute, "the commit is confirmed without Git", func() bool { return r.confirmed(commit) })

	s.reportDowntime(r, "power cut during a flag change", began)
	r.allReady()
	if command := r.pods()["kube-apiserver"].Spec.Containers[0].Command; !slices.Contains(command, flag) {
		r.Errorf("the API server runs without %s: %q", flag, command)
	}
}

func (s kubeadmStack) testUpdateInPlace(r *rig) {
	const repository = "registry.k8s.io/kube-apiserver:"
	r.start()
	began := time.Now()
	r.updateInPlace("kube-apiserver", apiserverFile, repository+r.n.KubeadmVersion(), repository+r.n.FormerVersion())
	s.reportDowntime(r, "API server image, in place", began)
}

func (s kubeadmStack) testEtcdUpgrade(r *rig) {
	r.wantEtcdVersion("3.5")
	r.start()
	began := time.Now()
	r.updateInPlace("etcd", etcdFile, node.Etcd35, node.Etcd36)
	s.reportDowntime(r, "etcd 3.5 to 3.6, in place", began)
	r.wantEtcdVersion("3.6")
}

// testBadFlag checks that perch rolls back an API server that crash-loops, and replaces no other Pod. If the API
// server has not been ready for a full minute since the power cut, the rollback may also restart the kubelet.
func (s kubeadmStack) testBadFlag(r *rig) {
	const flag = node.CrashingAPIServerFlag
	before := r.pods()
	confirmed := *r.status().Confirmed
	r.addFlag(apiserverFile, "kube-apiserver", flag)
	r.start()
	began := time.Now()
	commit := r.pushed("Add a bad flag")
	r.awaitRollback(4*time.Minute, commit)
	s.reportDowntime(r, "bad flag and rollback", began)

	status := r.status()
	if *status.Confirmed != confirmed {
		r.Errorf("confirmed revision = %v, want %v", *status.Confirmed, confirmed)
	}
	if reason := status.Rejected[0].Reason; !strings.Contains(reason, "kube-apiserver") || !strings.Contains(reason, "is crash-looping") {
		r.Errorf("reason = %q, want a crash-looping API server", reason)
	}
	if strings.Contains(r.manifests()["kube-apiserver.yaml"], flag) {
		r.Errorf("the manifest still contains %s", flag)
	}
	after := r.pods()
	for name, pod := range before {
		if name != "kube-apiserver" && after[name].UID != pod.UID {
			r.Errorf("Pod %s was replaced", name)
		}
	}
}

// reportDowntime waits for the API server, checks that it still has its data, and prints its downtime since began.
func (s kubeadmStack) reportDowntime(r *rig, change string, began time.Time) {
	r.Helper()
	r.until(time.Minute, "the API server is ready", func() bool { return s.apiServer.Steady(2 * time.Second) })
	if err := exampleStory().recall(r); err != nil {
		r.Errorf("read the ConfigMap that was created before adoption: %v", err)
	}
	from, to := s.apiServer.Gap(began)
	r.tl.Add("RESULT %s: API server down for %.1f s", change, to.Sub(from).Seconds())
}

// wantVersions checks the versions that the running components report. The arguments are minor versions.
func (r *rig) wantVersions(kubelet, containerd string) {
	r.Helper()
	var object corev1.Node
	if err := r.n.APIGet(r.Context(), "/api/v1/nodes/"+r.n.Name, &object); err != nil {
		r.Fatal(err)
	}
	var server struct{ GitVersion string }
	if err := r.n.APIGet(r.Context(), "/version", &server); err != nil {
		r.Fatal(err)
	}
	info := object.Status.NodeInfo
	r.tl.Add("test   kubelet %s, API server %s, %s", info.KubeletVersion, server.GitVersion, info.ContainerRuntimeVersion)
	for version, prefix := range map[string]string{
		"kubelet " + info.KubeletVersion:  "kubelet v" + kubelet + ".",
		"API server " + server.GitVersion: "API server " + r.n.KubeadmVersion(),
		info.ContainerRuntimeVersion:      "containerd://" + containerd + ".",
	} {
		if !strings.HasPrefix(version, prefix) {
			r.Fatalf("the node runs %s, want the prefix %q", version, prefix)
		}
	}
}

func (r *rig) wantEtcdVersion(minor string) {
	r.Helper()
	r.until(time.Minute, "the etcd cluster version is "+minor, func() bool {
		version, err := r.n.EtcdClusterVersion(r.Context())
		return err == nil && version == minor+".0"
	})
}
