//go:build e2ekubeadm

package kubeadm

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/test/framework/node"
)

// A cluster of kubeadm goes from 1.36 to 1.37 by the commands of docs/operations.md. Then a second control-plane node joins it, by the steps of docs/disaster.md.
func TestAnUpgradeAndAJoinAsTheyAreWritten(t *testing.T) {
	u := newUpgraded(t, "cp-1")
	u.installsAddons()
	blocks := u.page("operations.md", "Upgrade Kubernetes by a minor version", 4)
	if testing.Short() {
		return // The smoke size ends before the upgrade.
	}
	u.upgradesEtcd(u.types(blocks[0]))
	u.upgradesControlPlane(blocks[1])
	u.upgradesAddons(blocks[2])
	u.upgradesKubelet(blocks[3])
	u.isJoinedBy("cp-2")
}

// installsAddons gives the cluster CoreDNS and kube-proxy. Neither gets a Pod that runs: they would need a Pod network, and this machine's iptables.
func (u *upgraded) installsAddons() {
	u.Helper()
	u.git.Edit("base/kube-controller-manager.yaml", "--controllers=*,", "--controllers=*,-daemonset-controller,")
	u.confirms(u.git.CommitAll("no Pods for DaemonSets"))
	u.tellKubeadm()
	if err := u.n.Cordon(u.Context()); err != nil {
		u.Fatal(err)
	}
	if err := u.n.KubeadmAddons(u.Context()); err != nil {
		u.Fatal(err)
	}
}

// upgradesEtcd goes to the minor version that kubeadm names, by way of a patch release that is made for that.
func (u *upgraded) upgradesEtcd(images string) {
	u.Helper()
	if !strings.Contains(images, "/etcd:"+u.etcd) {
		u.Fatalf("kubeadm does not name etcd %s:\n%s", u.etcd, images)
	}
	u.git.Edit("base/etcd.yaml", "registry.k8s.io/etcd:3.6.8-0", node.Etcd36)
	u.confirms(u.git.CommitAll("the last patch of etcd 3.6"))
	u.git.Edit("base/etcd.yaml", node.Etcd36, "registry.k8s.io/etcd:"+u.etcd)
	u.confirms(u.git.CommitAll("etcd 3.7"))
}

func (u *upgraded) upgradesControlPlane(block string) {
	u.Helper()
	clone := filepath.Join(u.n.Dir, "fleet")
	u.git.Git("config", "receive.denyCurrentBranch", "updateInstead")
	u.git.Git("clone", "-q", ".", clone)
	u.types("cd " + clone + "\n" + block)
	u.confirms(u.git.Head())
	u.runs(node.KubernetesVersion)
}

// upgradesAddons sees that kubeadm does what the page leaves to it, and nothing that is perch's. It renews no certificate either.
func (u *upgraded) upgradesAddons(block string) {
	u.Helper()
	containers, certificate, addons := u.containers(), u.types("cat /etc/kubernetes/pki/apiserver.crt"), u.addons()
	u.types(block)
	wanted := u.types("kubeadm config images list --kubernetes-version " + node.KubernetesVersion)
	for i, image := range u.addons() {
		if image == addons[i] || !strings.Contains(wanted, image+"\n") {
			u.Errorf("an add-on has gone from %s to %s, want one of\n%s", addons[i], image, wanted)
		}
	}
	var config corev1.ConfigMap
	u.get("/api/v1/namespaces/kube-system/configmaps/kubeadm-config", &config)
	if text := config.Data["ClusterConfiguration"]; !strings.Contains(text, "kubernetesVersion: "+node.KubernetesVersion) {
		u.Errorf("kubeadm does not know the new version:\n%s", text)
	}
	if u.types("cat /etc/kubernetes/pki/apiserver.crt") != certificate {
		u.Error("the API server's certificate was renewed, and the page says that it is not")
	}
	u.restartsNothing(containers)
}

// addons are the images of kube-proxy and CoreDNS.
func (u *upgraded) addons() []string {
	u.Helper()
	var proxy appsv1.DaemonSet
	var dns appsv1.Deployment
	u.get("/apis/apps/v1/namespaces/kube-system/daemonsets/kube-proxy", &proxy)
	u.get("/apis/apps/v1/namespaces/kube-system/deployments/coredns", &dns)
	return []string{proxy.Spec.Template.Spec.Containers[0].Image, dns.Spec.Template.Spec.Containers[0].Image}
}

// upgradesKubelet changes the kubelet below an agent that runs. The agent asks the new one by its Pods API.
func (u *upgraded) upgradesKubelet(block string) {
	u.Helper()
	before, found := strings.CutSuffix(strings.TrimSpace(block), "systemctl restart kubelet")
	if !found {
		u.Fatalf("the kubelet is not restarted in the end:\n%s", block)
	}
	u.types(before)
	if err := u.n.UpgradeKubelet(u.Context()); err != nil {
		u.Fatal(err)
	}
	u.git.Edit("base/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n    - --kube-api-qps=51\n")
	u.confirms(u.git.CommitAll("the scheduler asks a little more"))
	var now struct{ Health, Evidence string }
	if err := json.Unmarshal([]byte(u.perch(0, "status", "-o", "json")), &now); err != nil || now.Health != "Healthy" || !strings.Contains(now.Evidence, "Pods API") {
		u.Errorf("with the new kubelet the status is %+v: %v", now, err)
	}
	u.confirms(u.git.Revert()) // kubeadm does not know that flag, and a node is about to join
}

// isJoinedBy has kubeadm add a control-plane node, and takes that into the repository. No Pod restarts for it, and the next push reaches both nodes.
func (u *upgraded) isJoinedBy(name string) {
	u.Helper()
	member := *u.n.Member()
	member.IP = member.Switch.Address(12)
	joins := &upgraded{T: u.T, git: u.git, tl: u.tl}
	joins.n = node.Start(u.T, node.Options{Name: name, Kubeadm: true, Member: &member, Images: u.n.KubeadmEtcds()})
	// The test runs the kubelet, and has copied the certificate authorities.
	joins.types(fmt.Sprintf("kubeadm join --control-plane --discovery-file=/etc/kubernetes/admin.conf --node-name=%s --apiserver-advertise-address=%s --cri-socket=%s "+
		"--skip-phases=preflight,kubelet-start,kubelet-wait-bootstrap", name, member.IP, joins.n.CRIEndpoint))
	joins.configure()
	first, second := u.containers(), joins.containers()
	joins.perch(0, "init", "--into", u.git.Dir, "--node", name, "--manifests", joins.n.ManifestDir)
	commit := u.git.CommitAll("take over " + name)
	joins.startAgent()
	u.confirms(commit)
	joins.confirms(commit)
	u.restartsNothing(first)
	joins.restartsNothing(second)

	u.git.Edit("base/kube-scheduler.yaml", "    - kube-scheduler\n", "    - kube-scheduler\n    - --kube-api-burst=101\n")
	commit = u.git.CommitAll("the schedulers may ask more at once")
	for _, on := range []*upgraded{u, joins} {
		on.confirms(commit)
		if text := on.manifest("kube-scheduler"); !strings.Contains(text, "--kube-api-burst=101") {
			u.Errorf("an edit of base has not reached %s:\n%s", on.n.Name, text)
		}
	}
}

func (u *upgraded) get(path string, to any) {
	u.Helper()
	if err := u.n.APIGet(u.Context(), path, to); err != nil {
		u.Fatal(err)
	}
}

// page returns the blocks of commands below a heading of a document, which has to have so many.
func (u *upgraded) page(name, heading string, want int) (blocks []string) {
	u.Helper()
	data, err := os.ReadFile("../../../docs/" + name)
	if err != nil {
		u.Fatal(err)
	}
	_, text, _ := strings.Cut(string(data), "\n## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, block[1])
	}
	if len(blocks) != want {
		u.Fatalf("docs/%s has %d blocks of commands below %q, want %d", name, len(blocks), heading, want)
	}
	return blocks
}

// anyMachine lets kubeadm upgrade on a machine that was not made for Kubernetes, such as one with cgroups v1. All its other checks count.
const anyMachine = `kubeadm() { [ "$1" != upgrade ] || set -- "$@" --ignore-preflight-errors=SystemVerification; command kubeadm "$@"; }
`

// types runs commands on the node, with the newest kubeadm, and returns what they said.
func (u *upgraded) types(commands string) string {
	u.Helper()
	path := "PATH=" + filepath.Dir(u.n.Kubeadm()) + ":" + filepath.Dir(u.binary()) + ":" + os.Getenv("PATH")
	said, err := u.n.Do(u.Context(), append(append([]string{"env", path}, gittest.Env...), "bash", "-euc", anyMachine+commands)...)
	if err != nil {
		u.Fatalf("%s\n%v", commands, err)
	}
	u.tl.Add("test    typed: %s", strings.Join(strings.Fields(commands), " "))
	return said
}
