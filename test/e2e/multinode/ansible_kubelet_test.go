//go:build e2efleet

package multinode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

const (
	uncheckedMessage = "were not checked"
	// kubeadmConfigFlag has a test node's kubelet read the file that kubeadm writes, as a real node's does.
	kubeadmConfigFlag = "--config=/var/lib/kubelet/config.yaml"

	// The running kubelet, node.OldKubelet, knows this gate, and the target of the upgrade does not.
	removedGate          = "featureGates: {SidecarContainers: true}\n"
	removedGateRejection = "unrecognized feature gate: SidecarContainers"
)

// checkPlaybook runs only the check, on one node.
const checkPlaybook = `- hosts: cp-1
  gather_facts: false
  tasks: [ansible.builtin.import_role: {name: %q, tasks_from: check_kubelet}]
`

// uploadScript has the kubeadm $2 upload the configuration $1, without the add-ons, for which the nodes have no images.
const uploadScript = `sed '/^kind: ClusterConfiguration/a proxy: {disabled: true}\ndns: {disabled: true}' "$1" >"$1.upload"
"$2" init phase upload-config all --config="$1.upload" --kubeconfig="$3"`

// packageScript builds an apt repository in $1, with the kubelet $2 as the version $3.
const packageScript = `cd "$1"
mkdir -p root/DEBIAN root/usr/bin
cp "$2" root/usr/bin/kubelet
printf '%s\n' 'Package: kubelet' "Version: $3-1.1" 'Architecture: all' 'Maintainer: Operator <operator@example.com>' \
  'Description: kubelet' >root/DEBIAN/control
chmod 755 root/DEBIAN
dpkg-deb -Znone --build root .
rm -r root
dpkg-deb --field kubelet_*.deb >Packages
printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n' kubelet_*.deb "$(stat -c %s kubelet_*.deb)" "$(sha256sum <kubelet_*.deb | cut -c-64)" >>Packages`

// aptScript gives a node, which has its own /etc and /var/lib, the only package source $1.
const aptScript = `rm -rf /etc/apt
mkdir -p /etc/apt/apt.conf.d /etc/apt/preferences.d /var/lib/apt/lists /var/lib/apt/cache /var/lib/dpkg
touch /var/lib/dpkg/status
echo 'Dir::Cache "/var/lib/apt/cache"; APT::Sandbox::User "root";' >/etc/apt/apt.conf
echo "$1" >/etc/apt/sources.list
apt-get update`

// reportingKubelet prints what it can see of the node. The format's argument lists the paths that must be hidden.
const reportingKubelet = `#!/usr/bin/sh
[ "$1" != --version ] || exec echo Kubernetes v1.0.0
for path in %s; do [ ! -e $path ] || visible="$visible $path"; done
interfaces=$(grep -o -e lo: -e eth0: /proc/net/dev)
writable=$(grep ' rw[, ]' /proc/mounts | cut -d' ' -f2)
echo "user $(id -u), visible [$visible], interfaces" $interfaces, writable $writable
`

// kubeletCheck is a cluster with old kubelets, on which the playbook checks newer kubelets.
type kubeletCheck struct {
	*ansible
	components string
	// kubeletConfig is the valid content of the ConfigMap kubelet-config.
	kubeletConfig string
}

func TestPlaybook_ChecksTheNewKubelet(t *testing.T) {
	ctx := limit(t, 40*time.Minute)
	w := startClusterWithOldKubelets(ctx, t)
	c := &kubeletCheck{ansible: w.newAnsible(ctx)}
	var err error
	c.components, err = built.Components()
	role := filepath.Join(testutil.FindRoot(), "examples/ansible/roles/maintenance")
	if err := errors.Join(err, c.write("check.yaml", fmt.Sprintf(checkPlaybook, role))); err != nil {
		t.Fatal(err)
	}
	for _, m := range w.Nodes {
		// Up to 1.33, kubeadm keeps the runtime's socket in this annotation.
		c.kubectl(ctx, "annotate", "--overwrite", "node/"+m.Name, "kubeadm.alpha.kubernetes.io/cri-socket="+m.CRIEndpoint)
	}
	// Since 1.35, a kubelet refuses the cgroup v1 of some test machines.
	c.kubeletConfig = c.readConfigMap(ctx, "kubelet-config", "kubelet") + "failCgroupV1: false\n"

	w.run("the preparation stops at a removed gate", func(t *testing.T) { c.testPreparation(ctx, t) })
	w.run("the kubelet sees nothing of the node", func(*testing.T) { c.testSandbox(ctx) })
	w.run("all sources of settings count", func(*testing.T) { c.testSources(ctx) })
	w.run("a flag that kubeadm removes does not count", func(*testing.T) { c.testRemovedFlag(ctx) })
	for _, versions := range []struct{ kubelet, kubeadm string }{
		{"kubernetes-1.31", "kubernetes-1.32"}, // The playbook needs a kubeadm from 1.32 on.
		{"kubernetes-1.32", "kubernetes-1.32"},
		{"kubernetes-1.33", "kubernetes-1.33"},
		{"kubernetes-1.34", "kubernetes-1.35"}, // The tests have no kubeadm of 1.34.
		{"kubernetes-1.35", "kubernetes-1.35"},
		{"kubernetes-1.36", "kubernetes-1.36"},
		{"kubernetes", "kubernetes"},
		{"kubernetes-next", "kubernetes-next"},
	} {
		w.run("the kubelet of "+versions.kubelet+" gives a verdict", func(*testing.T) {
			c.useKubeadm(ctx, versions.kubeadm)
			c.setKubeletConfig(ctx, "")
			c.wantAccepted(c.check(ctx, versions.kubelet))
			c.setKubeletConfig(ctx, "featureGates: {NoSuchGate: true}\n")
			c.wantRejected(c.check(ctx, versions.kubelet), "unrecognized feature gate: NoSuchGate")
			c.setKubeletConfig(ctx, "imageGCHighThresholdPercent: 300\n")
			c.wantRejected(c.check(ctx, versions.kubelet), "must be between 0 and 100")
			c.setKubeletConfig(ctx, "evictionHard: {memory.available: 500MB}\n")
			c.wantRejected(c.check(ctx, versions.kubelet), "evictionHard memory.available is '500MB'")
		})
	}
}

// startClusterWithOldKubelets returns a cluster with kubeadm's ConfigMaps, whose kubelets read kubeadm's files.
func startClusterWithOldKubelets(ctx context.Context, t *testing.T) *world {
	t.Helper()
	// Without a Pod network, kubeadm waits a minute for the Job of each preflight check.
	options := cluster.Options{Kubeadm: true, Kubelet: node.OldKubelet, HasPodNetwork: true, Grace: time.Minute}
	w := &world{t: t, Cluster: cluster.Start(t, options)}
	const copyFiles = `cp "$1" "$2" /var/lib/kubelet; echo "containerRuntimeEndpoint: $3" >/var/lib/kubelet/instance-config.yaml`
	w.onAllNodes(func(m *cluster.Member) error {
		_, err := m.Do(ctx, "sh", "-ec", copyFiles, "sh", m.KubeletConfig, m.KubeadmFlags, m.CRIEndpoint)
		return errors.Join(err, m.RestartKubeletWith(ctx, kubeadmConfigFlag))
	})
	if err := w.Boot(ctx); err != nil {
		t.Fatal(err)
	}
	first := w.Nodes[0]
	_, err := first.Do(ctx, "sh", "-ec", uploadScript, "sh", filepath.Join(first.Dir, "kubeadm.yaml"), first.Kubeadm(), w.Kubeconfig)
	if err := errors.Join(err, w.Apply(ctx, []byte(kubeadmAdmins))); err != nil {
		t.Fatal(err)
	}
	return w
}

// testPreparation runs the whole first part, with the role's own tasks for apt. cp-3 cannot download the package.
func (c *kubeletCheck) testPreparation(ctx context.Context, t *testing.T) {
	t.Helper()
	repository := t.TempDir()
	kubelet := filepath.Join(c.components, "kubernetes", "kubelet")
	testutil.Run(t, "bash", "-ec", packageScript, "bash", repository, kubelet, node.KubernetesVersion[1:]).Want(0)
	source := "deb [trusted=yes] file:" + repository + " ./"
	c.runOnNode(ctx, c.Nodes[0], aptScript, source)
	c.runOnNode(ctx, c.Nodes[1], aptScript, source)
	c.runOnNode(ctx, c.Nodes[2], aptScript, "")
	defer func() { c.moreArgs = nil }()
	useApt := []string{"-e", "maintenance_unpack_kubelet_tasks=unpack_kubelet.yaml"}
	const listFiles = "find /var/lib/kubelet /var/lib/dpkg /etc/kubernetes/ -printf '%p %T@\n' | sort; find /tmp -maxdepth 1 -name 'kubelet-check.*'"
	files := c.runOnNode(ctx, c.Nodes[0], listFiles)
	containers := c.describeContainers(ctx)

	rejectThenFailToDownload := func() {
		c.moreArgs = useApt
		c.setKubeletConfig(ctx, removedGate)
		output, err := c.playUpgrade(ctx, "prepare")
		c.wantFailure(output, err, "would not start on cp-1", "would not start on cp-2", removedGateRejection, "cp-3 "+uncheckedMessage)
		if strings.Contains(output, "Try the drain") {
			t.Errorf("the playbook has continued after the rejection:\n%s", output)
		}
		c.setKubeletConfig(ctx, "")
		output, err = c.playUpgrade(ctx, "prepare")
		c.wantFailure(output, err, "cp-3 "+uncheckedMessage, "Unable to locate package")
		if strings.Contains(output, "would not start") || strings.Contains(output, "Try the drain") {
			t.Errorf("want only the failure of the download:\n%s", output)
		}
	}
	rejectThenFailToDownload()
	useCurrentAnsible(t)
	rejectThenFailToDownload()

	c.setKubeletConfig(ctx, removedGate)
	c.moreArgs = []string{"-e", "maintenance_check_kubelet=false"}
	c.prepareUpgrade(ctx)

	if after := c.runOnNode(ctx, c.Nodes[0], listFiles); after != files {
		t.Errorf("got the files:\n%s\nwant:\n%s", after, files)
	}
	if after := c.describeContainers(ctx); after != containers {
		t.Errorf("got the containers:\n%s\nwant:\n%s", after, containers)
	}
}

func (c *kubeletCheck) testSandbox(ctx context.Context) {
	c.t.Helper()
	first := c.Nodes[0]
	hidden := []string{
		"/var/lib/kubelet", "/etc/kubernetes", "/run", first.RootDir,
		strings.TrimPrefix(first.CRIEndpoint, "unix://"), fmt.Sprint("/proc/", os.Getpid()),
	}
	if err := c.write("kubelet", fmt.Sprintf(reportingKubelet, strings.Join(hidden, " "))); err != nil {
		c.t.Fatal(err)
	}
	for version, want := range map[string]string{
		"v1.0.0": `user 65534, visible [], interfaces lo:, writable /tmp"`,
		"v1.0.1": "does not report v1.0.1",
	} {
		result := c.checkProgram(ctx, filepath.Join(c.dir, "kubelet"), version)
		c.wantFailure(result.output, result.err, uncheckedMessage, want)
	}
}

func (c *kubeletCheck) testSources(ctx context.Context) {
	c.t.Helper()
	dir := c.t.TempDir()
	const header = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n"
	write := func(name, content string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
	withPatches := []string{"-e", "maintenance_kubeadm_patches=" + dir}

	// A patch can remove a gate of the ConfigMap, and add one.
	c.setKubeletConfig(ctx, removedGate)
	write("kubeletconfiguration+merge.yaml", "featureGates: null\n")
	c.wantAccepted(c.check(ctx, "kubernetes", withPatches...))
	// A kubelet with a file of its own does not read the ConfigMap's settings.
	c.restartKubelet(ctx)
	c.wantAccepted(c.check(ctx, "kubernetes"))
	c.restartKubelet(ctx, kubeadmConfigFlag)
	c.setKubeletConfig(ctx, "")
	write("kubeletconfiguration+merge.yaml", removedGate)
	c.wantRejected(c.check(ctx, "kubernetes", withPatches...), removedGateRejection)
	write("kubeletconfiguration+merge.yaml", "logging: {format: json}\ntlsCipherSuites: [NoSuchCipher]\n")
	c.wantRejected(c.check(ctx, "kubernetes", withPatches...), "Cipher suite NoSuchCipher not supported")

	write("50-gates.conf", header+"enforceNodeAllocatable: [none]\n"+removedGate)
	c.restartKubelet(ctx, kubeadmConfigFlag, "--config-dir", dir)
	c.wantRejected(c.check(ctx, "kubernetes"), removedGateRejection)

	c.restartKubelet(ctx, kubeadmConfigFlag, "--feature-gates=SidecarContainers=true")
	c.wantRejected(c.check(ctx, "kubernetes"), removedGateRejection)

	// The check must not wait for the lock of the running kubelet.
	c.restartKubelet(ctx, kubeadmConfigFlag, "--lock-file="+filepath.Join(dir, "lock"))
	c.wantAccepted(c.check(ctx, "kubernetes"))
	c.restartKubelet(ctx, kubeadmConfigFlag)
}

func (c *kubeletCheck) testRemovedFlag(ctx context.Context) {
	c.t.Helper()
	const flag = "--pod-infra-container-image=registry.k8s.io/pause:3.10"
	c.useKubeadm(ctx, "kubernetes-1.35")
	c.setKubeletConfig(ctx, "")
	c.restartKubelet(ctx, kubeadmConfigFlag, flag)
	// kubeadm removes the flag only from its own file.
	c.wantRejected(c.check(ctx, "kubernetes-1.35"), "unknown flag: --pod-infra-container-image")
	c.runOnNode(ctx, c.Nodes[0], `sed -i "s|\"$| $1\"|" /var/lib/kubelet/kubeadm-flags.env`, flag)
	c.wantAccepted(c.check(ctx, "kubernetes-1.35"))
	c.restartKubelet(ctx, kubeadmConfigFlag)
}

// checkResult is the outcome of checkPlaybook.
type checkResult struct {
	output string
	err    error
}

// check runs the check with the kubelet in a directory of the components.
func (c *kubeletCheck) check(ctx context.Context, component string, args ...string) checkResult {
	c.t.Helper()
	kubelet := filepath.Join(c.components, component, "kubelet")
	version := strings.Fields(testutil.Run(c.t, kubelet, "--version").Want(0))[1]
	return c.checkProgram(ctx, kubelet, version, args...)
}

func (c *kubeletCheck) checkProgram(ctx context.Context, kubelet, version string, args ...string) checkResult {
	args = append([]string{"-e", "new_kubelet=" + kubelet, "-e", "maintenance_version=" + version}, args...)
	output, err := c.play(ctx, filepath.Join(c.dir, "check.yaml"), args...)
	return checkResult{output, err}
}

func (c *kubeletCheck) wantAccepted(result checkResult) {
	c.t.Helper()
	if result.err != nil {
		c.t.Errorf("got %v, want no failure:\n%s", result.err, result.output)
	}
}

func (c *kubeletCheck) wantRejected(result checkResult, message string) {
	c.t.Helper()
	c.wantFailure(result.output, result.err, "would not start on cp-1", message)
}

// useKubeadm installs another kubeadm on cp-1, and records the minor version from which that kubeadm upgrades.
func (c *kubeletCheck) useKubeadm(ctx context.Context, component string) {
	c.t.Helper()
	kubeadm, link := filepath.Join(c.components, component, "kubeadm"), filepath.Join(c.dir, "cp-1", "kubeadm")
	var minor int
	_, err := fmt.Sscanf(testutil.Run(c.t, kubeadm, "version", "--output=short").Want(0), "v1.%d.", &minor)
	if err := errors.Join(err, os.Remove(link), os.Symlink(kubeadm, link)); err != nil {
		c.t.Fatal(err)
	}
	config := c.readConfigMap(ctx, "kubeadm-config", "ClusterConfiguration")
	before, rest, _ := strings.Cut(config, "kubernetesVersion: ")
	_, after, _ := strings.Cut(rest, "\n")
	c.writeConfigMap(ctx, "kubeadm-config", "ClusterConfiguration", fmt.Sprintf("%skubernetesVersion: v1.%d.0\n%s", before, minor-1, after))
}

// setKubeletConfig sets the ConfigMap to the valid settings and some more.
func (c *kubeletCheck) setKubeletConfig(ctx context.Context, settings string) {
	c.t.Helper()
	c.writeConfigMap(ctx, "kubelet-config", "kubelet", c.kubeletConfig+settings)
}

func (c *kubeletCheck) readConfigMap(ctx context.Context, name, key string) string {
	c.t.Helper()
	return c.kubectl(ctx, "get", "configmap", name, "--namespace=kube-system", "--output=jsonpath={.data."+key+"}")
}

func (c *kubeletCheck) writeConfigMap(ctx context.Context, name, key, value string) {
	c.t.Helper()
	patch, err := json.Marshal(map[string]any{"data": map[string]string{key: value}})
	if err != nil {
		c.t.Fatal(err)
	}
	c.kubectl(ctx, "patch", "configmap", name, "--namespace=kube-system", "--patch", string(patch))
}

func (c *kubeletCheck) restartKubelet(ctx context.Context, flags ...string) {
	c.t.Helper()
	if err := c.Nodes[0].RestartKubeletWith(ctx, flags...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *kubeletCheck) runOnNode(ctx context.Context, m *cluster.Member, script string, args ...string) string {
	c.t.Helper()
	output, err := m.Do(ctx, append([]string{"sh", "-ec", script, "sh"}, args...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	return output
}
