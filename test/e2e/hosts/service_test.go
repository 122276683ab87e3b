//go:build e2efleet

package hosts

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

func TestExternalEtcd_AsAService(t *testing.T) {
	r := newRig(t, cluster.ExternalOptions{IsEtcdAService: true, EncryptsSecrets: true})
	first := r.ControlPlanes[0]
	for _, h := range r.ControlPlanes {
		r.setUp(h, "", node.Etcd36, "backup.schedule", "3 members of the external etcd healthy", "perch does not renew /etc/kubernetes/pki/apiserver-etcd-client.crt")
	}
	r.createSecret("saved")
	r.step("a backup passes its drill", func() { r.proveBackup(first, "each encryption key (1)") })
	r.step("a rehearsal starts a control plane", func() { r.rehearseWithImages(first) })
	r.step("the page restores the snapshot", func() { r.restoreService(first) })
	r.step("a lost member needs attention", func() {
		r.on(r.EtcdHosts[0], "systemctl stop etcd")
		r.proveBackup(first)
		r.awaitOutput(first, "perch fleet status | head -n 3", "etcd-1 does not respond")
	})
}

// rehearseWithImages checks that an image that is missing neither hides a bad flag nor fails a good one.
func (r *rig) rehearseWithImages(h *node.Host) {
	for _, server := range r.ControlPlanes {
		r.on(server, "perch hold --reason rehearsals")
	}
	rehearse := func(image string, want ...string) string {
		return r.on(h, "sed 's|"+node.Etcd36+"|"+image+"|' /etc/perch/perch.yaml > other.yaml; perch plan --rehearse --config other.yaml | tr A-Z a-z || true", want...)
	}
	const missing = "127.0.0.1:1/etcd:3.6.16-0"
	r.pushFlag("kube-apiserver", "--profiling=false")
	if output := rehearse(node.Etcd36, "passed", "became ready with an empty etcd"); hasText(output, "inconclusive") {
		r.t.Fatal("a check has no verdict")
	}
	rehearse("", "inconclusive", "etcd.image is not set")
	rehearse(missing, "inconclusive")
	r.pushFlag("kube-apiserver", "--profilng=false")
	rehearse("", "unknown flag")
	rehearse(missing, "unknown flag")
	r.inClone("git revert --no-edit HEAD HEAD~", 0)
	for _, server := range r.ControlPlanes {
		r.on(server, "perch release --wait")
	}
}

func (r *rig) restoreService(source *node.Host) {
	r.on(source, `zstd -d < "$(ls /var/lib/perch/backups/*.zst | tail -n 1)" | tar -x -C /var/lib snapshot.db`)
	r.createSecret("later")
	for _, h := range r.EtcdHosts {
		r.on(h, "cp "+source.Path("/var/lib/snapshot.db")+" .; systemctl stop etcd")
	}
	for _, h := range r.EtcdHosts {
		own := strings.NewReplacer("NAME=etcd-1 ADDRESS=192.0.2.21", "NAME="+h.Name+" ADDRESS="+h.IP, "192.0.2.", h.IP[:strings.LastIndex(h.IP, ".")+1])
		r.on(h, own.Replace(manual.Blocks(r.t, page, "etcd is a service", "sh")[0]))
	}
	r.awaitOnlySecret("saved")
}
