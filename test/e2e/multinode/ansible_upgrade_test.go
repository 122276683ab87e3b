//go:build e2efleet

package multinode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/clients"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

// TestPlaybook_UpgradesWithPerch follows the manual through a minor upgrade, with etcd and the kubelets, and with the agent's default timings.
func TestPlaybook_UpgradesWithPerch(t *testing.T) {
	ctx := limit(t, 45*time.Minute)
	w := startKubeadmCluster(ctx, t)
	w.adoptKubeadmCluster(ctx)
	a := w.newAnsible(ctx)
	w.run("it stops before kubeadm installs kube-proxy", func(t *testing.T) {
		a.editKubeadmConfig(ctx, "proxy: {disabled: true}", "proxy: {disabled: false}")
		if output, err := a.playUpgrade(ctx, "prepare"); err == nil || !strings.Contains(output, "Set proxy.disabled to true") {
			t.Errorf("got %v, want a refusal:\n%s", err, output)
		}
		a.editKubeadmConfig(ctx, "proxy: {disabled: false}", "proxy: {disabled: true}")
	})
	w.run("upgrade", func(*testing.T) { a.measureUpgrade(ctx) })
}

// TestPlaybook_UpgradesWithoutEmulation restarts each Pod once, as kubeadm does.
func TestPlaybook_UpgradesWithoutEmulation(t *testing.T) {
	ctx := limit(t, 35*time.Minute)
	w := startKubeadmCluster(ctx, t)
	w.adoptKubeadmCluster(ctx)
	a := w.newAnsible(ctx)
	w.run("upgrade", func(*testing.T) { a.measureUpgrade(ctx, "--no-emulation") })
}

// measureUpgrade passes the flags to perch upgrade.
func (a *ansible) measureUpgrade(ctx context.Context, flags ...string) {
	a.t.Helper()
	var stepsTime time.Duration
	steps := a.observeClients(ctx, func() {
		started := time.Now()
		a.mergeUpgradeSteps(ctx, append(a.prepareUpgrade(ctx), flags...))
		stepsTime = time.Since(started)
	})
	for _, m := range a.Nodes {
		snapshots, err := filepath.Glob(filepath.Join(m.Agent().State, "etcd", "*"))
		if err != nil || len(snapshots) < 2 {
			a.t.Errorf("%s has the snapshots %q, %v; want one from before the upgrade of etcd, and one from before the final step", m.Name, snapshots, err)
		}
	}
	before := a.describeContainers(ctx)
	finishTime, finish := a.finishUpgrade(ctx)
	a.Say("the whole upgrade took %.0f s", (stepsTime + finishTime).Seconds())
	checkOnlyDroppedProposals(a.t, steps)
	if len(finish.Failed) > 0 {
		a.t.Errorf("%d requests failed after perch's steps, want none", len(finish.Failed))
	}
	if after := a.describeContainers(ctx); after != before {
		a.t.Errorf("the new kubelets run:\n%s\nwant:\n%s", after, before)
	}
	a.wantNoBlame(a.t)
}

// TestPlaybook_UpgradesWithoutPerch measures the baseline, in which kubeadm upgrades the static Pods too.
func TestPlaybook_UpgradesWithoutPerch(t *testing.T) {
	ctx := limit(t, 35*time.Minute)
	w := startKubeadmCluster(ctx, t)
	a := w.newAnsible(ctx)
	var took time.Duration
	w.run("prepare", func(*testing.T) {
		started := time.Now()
		a.prepareUpgrade(ctx)
		took = time.Since(started)
	})
	w.run("finish", func(*testing.T) {
		finishTime, _ := a.finishUpgrade(ctx)
		w.Say("the whole upgrade took %.0f s", (took + finishTime).Seconds())
	})
}

// TestPlaybook_UpgradesWithOnlyFastRestarts measures a whole upgrade with the settings of the README's first push. Each API
// server uses only its own etcd member, so requests may fail.
func TestPlaybook_UpgradesWithOnlyFastRestarts(t *testing.T) {
	ctx := limit(t, 45*time.Minute)
	w := startKubeadmClusterUsing(ctx, t, cluster.Options{HAProxy: readExampleBalancer(t)}, false)
	w.adoptKubeadmCluster(ctx)
	a := w.newAnsible(ctx)
	var took time.Duration
	w.run("steps", func(*testing.T) {
		a.observeClients(ctx, func() {
			started := time.Now()
			a.mergeUpgradeSteps(ctx, a.prepareUpgrade(ctx))
			took = time.Since(started)
		})
	})
	w.run("finish", func(*testing.T) {
		finishTime, _ := a.finishUpgrade(ctx)
		w.Say("the whole upgrade took %.0f s", (took + finishTime).Seconds())
	})
}

// fastKubeadmSettings gives kubeadm the flags of the component for fast restarts. The nodes have no images for new add-ons.
const fastKubeadmSettings = `kind: ClusterConfiguration
proxy: {disabled: true}
dns: {disabled: true}
apiServer:
  extraArgs:
  - {name: shutdown-delay-duration, value: 3s}
  - {name: shutdown-watch-termination-grace-period, value: 2s}
`

// allMembersSetting continues fastKubeadmSettings with the list of the graceful component.
const allMembersSetting = `  - {name: etcd-servers, value: "https://%s:2379,https://%s:2379,https://%s:2379"}
`

// writeProbePatches gives kubeadm the startup probes of the component for fast restarts.
func writeProbePatches(dir string) error {
	const patch = "spec: {containers: [{name: %s, startupProbe: {initialDelaySeconds: 1, periodSeconds: 1, failureThreshold: 250}}]}"
	err := os.MkdirAll(dir, 0o700)
	for _, name := range cluster.Components[1:] {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name+".yaml"), fmt.Appendf(nil, patch, name), 0o600))
	}
	return err
}

// startKubeadmCluster returns three nodes as the previous kubeadm makes them, with an etcd that is recent enough for 3.7.
func startKubeadmCluster(ctx context.Context, t *testing.T) *world {
	t.Helper()
	return startKubeadmClusterWith(ctx, t, cluster.Options{HAProxy: readExampleBalancer(t)})
}

func readExampleBalancer(t *testing.T) string {
	t.Helper()
	balancer, err := os.ReadFile("../../../examples/configmaps/load-balancer/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	return string(balancer)
}

func startKubeadmClusterWith(ctx context.Context, t *testing.T, options cluster.Options) *world {
	t.Helper()
	return startKubeadmClusterUsing(ctx, t, options, true)
}

// startKubeadmClusterUsing lets each API server use all etcd members if usesAllMembers is true, and otherwise its own.
func startKubeadmClusterUsing(ctx context.Context, t *testing.T, options cluster.Options, usesAllMembers bool) *world {
	t.Helper()
	options.Kubeadm = true
	options.HasPodNetwork = true // Otherwise kubeadm waits a minute for the Job of each preflight check.
	options.Kubelet = node.OldKubelet
	w := &world{t: t, Cluster: cluster.Start(t, options)}
	if options.InUse {
		w.onAllNodes((*cluster.Member).StartLoadBalancer)
	}
	settings := fastKubeadmSettings
	if usesAllMembers {
		settings += fmt.Sprintf(allMembersSetting, w.Nodes[0].IP, w.Nodes[1].IP, w.Nodes[2].IP)
	}
	w.onAllNodes(func(m *cluster.Member) error {
		if err := writeProbePatches(m.KubeadmPatchesDir()); err != nil {
			return err
		}
		return m.StartEditedPreviousControlPlane(ctx, node.Etcd36, func(config string) string {
			return strings.Replace(config, "kind: ClusterConfiguration\n", settings, 1)
		})
	})
	first := w.Nodes[0]
	err := errors.Join(w.AwaitWell(ctx), w.MarkControlPlanes(ctx), first.GrantKubeletClient(ctx), first.UploadKubeadmConfig(ctx))
	if err := errors.Join(err, w.Apply(ctx, []byte(kubeadmAdmins))); err != nil {
		t.Fatal(err)
	}
	return w
}

// kubeadmAdmins is the binding with which kubeadm init authorizes admin.conf.
const kubeadmAdmins = `apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "kubeadm:cluster-admins"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: "kubeadm:cluster-admins"}]
`

func (w *world) adoptKubeadmCluster(ctx context.Context) {
	w.t.Helper()
	w.git = &cluster.Repository{Repo: gittest.New(w.t)}
	w.git.URL, _ = w.git.Serve(w.Switch.IP)
	args := []string{"init", w.git.Dir}
	for _, m := range w.Nodes {
		args = append(args, "--from", m.Name+"="+m.StaticPodPath())
	}
	testutil.In(w.t, "").WithContext(ctx).Run(perch, args...).Want(0)
	w.commit = w.git.CommitAll("Adopt the control plane")
	w.schedule = "@every 30s"
	w.health = "deadline: 5m, soak: 30s"
	w.adoptWithSlots(ctx, "")
}

func (a *ansible) editKubeadmConfig(ctx context.Context, from, to string) {
	a.t.Helper()
	first := a.Nodes[0]
	err := first.EditKubeadmConfig(func(text string) string { return strings.Replace(text, from, to, 1) })
	if err := errors.Join(err, first.UploadKubeadmConfig(ctx)); err != nil {
		a.t.Fatal(err)
	}
}

func (a *ansible) playUpgrade(ctx context.Context, part string) (string, error) {
	patches := filepath.Join(a.dir, "patches")
	if err := writeProbePatches(patches); err != nil {
		return "", err
	}
	return a.play(ctx, "upgrade.yaml", "--tags", part, "-e", "maintenance_version="+node.KubernetesVersion, "-e", "maintenance_kubeadm_patches="+patches)
}

// prepareUpgrade returns the arguments of the perch command that the playbook prints, if any.
func (a *ansible) prepareUpgrade(ctx context.Context) []string {
	a.t.Helper()
	output, err := a.playUpgrade(ctx, "prepare")
	if err != nil {
		a.t.Fatalf("prepare: %v\n%s", err, output)
	}
	return strings.Fields(regexp.MustCompile(`upgrade --to \S+ --etcd [\w.-]+`).FindString(output))
}

// mergeUpgradeSteps commits all steps at once, because the barriers keep them in order, and waits for the last one.
func (a *ansible) mergeUpgradeSteps(ctx context.Context, args []string) {
	a.t.Helper()
	for {
		var result struct{ Commit string }
		testutil.In(a.t, "").WithContext(ctx).Query(perch, append(args, a.git.Dir, "-o", "json")...).Decode(&result).Want(0)
		if result.Commit == "" {
			break
		}
		testutil.In(a.t, "", gittest.Env...).WithContext(ctx).Run("sh", "-c", result.Commit).Want(0)
	}
	a.awaitAll(a.git.Head(), 25*time.Minute)
}

// finishUpgrade kills the playbook once the first kubelet has restarted, and runs it again. It returns the time of both runs.
func (a *ansible) finishUpgrade(ctx context.Context) (took time.Duration, result clients.Result) {
	a.t.Helper()
	firstRun, interrupt := context.WithCancel(ctx)
	defer interrupt()
	stop := a.serveRestarts(ctx, func(m *cluster.Member) error {
		defer interrupt()
		return m.UpgradeKubelet(ctx)
	})
	defer stop()
	result = a.observeClients(ctx, func() {
		started := time.Now()
		if output, err := a.playUpgrade(firstRun, "finish"); firstRun.Err() == nil {
			a.t.Fatalf("the playbook has restarted no kubelet: %v\n%s", err, output)
		}
		if output, err := a.playUpgrade(ctx, "finish"); err != nil {
			a.t.Fatalf("finish: %v\n%s", err, output)
		}
		took = time.Since(started)
	})
	for _, m := range a.Nodes {
		(&upgradeWorld{world: a.world}).wantServedVersion(ctx, m, node.KubernetesVersion, strings.TrimPrefix(node.NewestKubelet, "1."))
	}
	versions := a.kubectl(ctx, "get", "nodes", "--output=jsonpath={.items[*].status.nodeInfo.kubeletVersion}")
	recorded := a.kubectl(ctx, "get", "configmap/kubeadm-config", "--namespace=kube-system", "--output=jsonpath={.data.ClusterConfiguration}")
	if strings.Count(versions, node.KubernetesVersion) != len(a.Nodes) || !strings.Contains(recorded, "kubernetesVersion: "+node.KubernetesVersion) {
		a.t.Errorf("got the kubelets %s, and this configuration of kubeadm:\n%s", versions, recorded)
	}
	a.wantOnlyCordoned(ctx, "")
	return took, result
}
