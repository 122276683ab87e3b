//go:build e2efleet

package hosts

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

var joinCommandPattern = regexp.MustCompile(`kubeadm join (\S+) --token (\S+) --discovery-token-ca-cert-hash (\S+)`)

func TestExternalEtcd_WithJoinedHosts(t *testing.T) {
	r := newRig(t, cluster.ExternalOptions{})
	r.wantNoRestart(r.joinHosts)
	stopTraffic := r.StartTraffic(t.Context())
	r.step("a crashing etcd stops at the first host", r.crashEtcd)
	r.step("a moved client port is refused", func() {
		r.wantNoRestart(func() {
			r.pushEdit("etcd", "s/:2379/:2479/")
			r.inClone("! perch validate . --since HEAD~", 0, "guard: EtcdClientPort")
			r.inClone("! perch fleet wait --timeout 3m", 0, "refused")
			r.git.Revert()
			r.awaitFleet()
		})
	})
	r.step("a wrong kubelet CA is refused", r.refuseWrongKubeletCA)
	r.step("an upgrade starts with etcd", r.upgrade)
	const maxFailureRate = 0.01
	if writes := stopTraffic().Writes; writes.FailureRate() > maxFailureRate {
		t.Errorf("%d writes have failed, and %d have succeeded", len(writes.Failures), writes.Answered)
	}
}

func (r *rig) joinHosts() {
	for _, h := range r.Hosts() {
		r.setUp(h, "")
	}
	server := r.ControlPlanes[0]
	values := joinCommandPattern.FindStringSubmatch(r.on(server, "kubeadm token create --print-join-command"))
	// These preflight checks concern the kernel, which the hosts share with this machine.
	const ofTheKernel = ",SystemVerification,Swap,FileContent--proc-sys-net-ipv4-ip_forward"
	block := strings.TrimSpace(manual.Blocks(r.t, page, "Join the hosts as Nodes", "sh")[0]) + ofTheKernel
	for _, h := range r.EtcdHosts {
		r.on(h, fmt.Sprintf("ENDPOINT=%s TOKEN=%s HASH=%s\n%s", values[1], values[2], values[3], block))
	}
	r.on(server, "perch fleet enroll etcd-1 etcd-2 etcd-3")
	for _, h := range r.EtcdHosts {
		r.on(h, "perch setup", "PASS coordination")
	}
	r.awaitOutput(server, "perch fleet status", "5 of 5 nodes updated")
}

// crashEtcd pushes a mistake that a rehearsal cannot find, because its etcd gets other URLs.
func (r *rig) crashEtcd() {
	before := r.listProcesses(r.EtcdHosts...)
	r.pushEdit("etcd", "s|--listen-metrics-urls=.*|&,http://127.0.0.1:10248|") // The kubelet has this port.
	r.inClone("! perch fleet wait --timeout 8m", 0, "rolled back")
	for _, h := range r.EtcdHosts {
		r.awaitOutput(h, "perch status | grep '^Last sync'", "Refused")
	}
	restarted := slices.DeleteFunc(r.listProcesses(r.EtcdHosts...), func(process string) bool { return slices.Contains(before, process) })
	if len(restarted) != 1 {
		r.t.Errorf("%d members have restarted, want one", len(restarted))
	}
	r.git.Revert()
	r.awaitFleet()
}

// upgrade pushes all steps at once, so that only the barrier keeps their order.
func (r *rig) upgrade() {
	_, tag, _ := strings.Cut(node.Etcd37, ":")
	command := "perch upgrade . --to " + node.KubernetesVersion + " --etcd " + tag
	for range 2 {
		var result struct{ Commit string }
		r.check(json.Unmarshal([]byte(r.inClone(command+" -o json 2> /dev/null", 0)), &result))
		r.inClone(result.Commit, 0)
	}
	r.awaitFleet()
	writtenAt := func(hosts []*node.Host, component, version string) (times []string) {
		for _, h := range hosts {
			times = append(times, r.on(h, fmt.Sprintf("cd /etc/kubernetes/manifests; grep -q %s %s.yaml; stat -c %%Y %[2]s.yaml", version, component)))
		}
		return times
	}
	members, servers := writtenAt(r.EtcdHosts, "etcd", tag), writtenAt(r.ControlPlanes, "kube-apiserver", node.KubernetesVersion)
	if slices.Max(members) >= slices.Min(servers) {
		r.t.Errorf("etcd was upgraded at %q, and the API servers at %q", members, servers)
	}
	server := r.ControlPlanes[0]
	r.on(server, "perch etcd backup; perch check; ! perch etcd verify", "WARN etcd", "Inconclusive", "cannot open the data of etcd 3.7")
	r.on(server, "sed -i 's|"+node.Etcd36+"|"+node.Etcd37+"|' /etc/perch/perch.yaml; systemctl reload perch")
	r.proveBackup(server)
}
