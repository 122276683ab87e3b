//go:build e2efleet

package hosts

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/minio"
	"github.com/perch-gitops/perch/test/framework/node"
)

// standaloneRig is a cluster whose machines copy their backups to an S3 server.
type standaloneRig struct {
	*rig
	// credentials writes the files that no backup has, and settings is the section "backup".
	credentials, settings string
	// backups holds the name of each machine's backup.
	backups map[*node.Host]string
}

var backupNamePattern = regexp.MustCompile(`[\w-]+\.tar\.zst`)

func TestExternalEtcd_WithStandaloneHosts(t *testing.T) {
	r := newStandaloneRig(t)
	r.step("the backups pass their drills", r.drill)
	r.step("renewed certificates are loaded", func() {
		r.renewCertificates(r.EtcdHosts[0], r.ControlPlanes[0])
		r.awaitOnlySecret("saved")
	})
	r.step("the hosts restore a backup beside running API servers", r.restoreInPlace)
	r.step("all machines return from their backups", r.restoreOnNewMachines)
}

func newStandaloneRig(t *testing.T) *standaloneRig {
	t.Helper()
	r := &standaloneRig{rig: newRig(t, cluster.ExternalOptions{EncryptsSecrets: true}), backups: map[*node.Host]string{}}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", r.Switch.IP+":0")
	r.check(err)
	minio.Start(t).Serve(t, listener)
	key := testutil.In(t, "").Query("age-keygen").Want(0)
	r.credentials = cluster.WriteCommand("key.txt", key) +
		cluster.WriteCommand("/etc/perch/s3-id", minio.AccessKeyID+"\n") + cluster.WriteCommand("/etc/perch/s3-key", minio.SecretKey+"\n")
	r.settings = fmt.Sprintf(`backup:
  recipients: [%s]
  destinations:
  - s3: {url: "http://%s/%s", accessKeyIDFile: /etc/perch/s3-id, secretAccessKeyFile: /etc/perch/s3-key}
`, regexp.MustCompile(`age1\w+`).FindString(key), listener.Addr(), minio.Bucket)
	r.createSecret("saved")
	for _, h := range r.Hosts() {
		r.on(h, r.credentials)
		if slices.Contains(r.EtcdHosts, h) {
			r.setUp(h, r.settings, "this etcd host takes no rollout slots")
		} else {
			r.setUp(h, r.settings)
		}
	}
	for _, h := range r.Hosts() {
		r.backups[h] = backupNamePattern.FindString(r.on(h, "perch etcd backup"))
	}
	return r
}

func (r *standaloneRig) drill() {
	server, host := r.ControlPlanes[0], r.EtcdHosts[2]
	r.on(server, "perch etcd verify", "Passed", "each encryption key (1)")
	r.on(server, "perch etcd verify --identity key.txt "+r.backups[host], "Passed", "each encryption key (1)")
	r.on(host, "! perch etcd verify", "Inconclusive", "secretbox key first")
	if output := r.on(host, "perch setup", "perch does not renew /etc/kubernetes/pki/etcd/"); hasText(output, "restore drill") || hasText(output, "takes no rollout slots") {
		r.t.Error("a second setup warns about the drill, or explains the slots again")
	}
	r.inClone("perch fleet status", 0, "etcd-1")
}

// followBlock returns one of the page's blocks for a host, whose operator agrees to every question.
func (r *standaloneRig) followBlock(index int, h *node.Host) string {
	return fmt.Sprintf("OWN_BACKUP=%s CONTROL_PLANE_BACKUP=%s; exec < <(yes)\n%s",
		r.backups[h], r.backups[r.ControlPlanes[0]], manual.Blocks(r.t, page, "All machines are lost", "sh")[index])
}

func (r *standaloneRig) restoreSnapshot() {
	r.restoreTogether(r.EtcdHosts, r.followBlock(1, r.EtcdHosts[0]), "First run `perch hold --reason restore` on each control-plane node")
}

func (r *standaloneRig) restoreInPlace() {
	r.createSecret("later")
	server := r.ControlPlanes[0]
	r.on(server, "! perch etcd restore --yes "+r.backups[server], "run this command on an etcd host")
	r.on(server, "! perch etcd restore --yes --files-only "+r.backups[server], "is for a new machine")
	r.restoreSnapshot()
	r.awaitOnlySecret("saved")
	r.wantSeparateRoles()
}

func (r *standaloneRig) restoreOnNewMachines() {
	ctx := r.t.Context()
	r.check(cluster.ForEach(r.Hosts(), func(h *node.Host) error { return h.Wipe(ctx) }))
	config := strings.Replace(quickSettings, "source: {", fmt.Sprintf("source: {url: %q, ", r.url), 1) + r.settings
	for _, h := range r.Hosts() {
		r.on(h, r.credentials+cluster.WriteCommand("/etc/perch/perch.yaml", config))
	}
	server := r.ControlPlanes[0]
	r.on(server, "perch etcd backups", r.backups[server])
	r.on(server, "! ("+r.followBlock(0, server)+")", "restore etcd first")
	for _, h := range r.EtcdHosts {
		r.check(cluster.StartStandaloneKubelet(ctx, h))
		r.on(h, "! ("+r.followBlock(1, h)+")", "first install its own backup")
		r.on(h, r.followBlock(0, h), "etcd is not started")
	}
	r.restoreSnapshot()
	for _, h := range r.ControlPlanes {
		r.on(h, r.followBlock(0, h), "The API server is ready")
	}
	r.awaitOnlySecret("saved")
	for _, h := range r.Hosts() {
		r.on(h, r.followBlock(2, h))
	}
	r.wantSeparateRoles()
	r.awaitFleet(r.EtcdHosts...)
	r.inClone("perch fleet wait --timeout 1m", 4, "--skip etcd-1,etcd-2,etcd-3")
}

func (r *standaloneRig) wantSeparateRoles() {
	r.t.Helper()
	for _, h := range r.Hosts() {
		foreign := `etcd\.yaml|etcd/.*\.key`
		if slices.Contains(r.EtcdHosts, h) {
			foreign = `kube-apiserver\.yaml|pki/(ca|sa)\.key|encryption\.yaml|admin\.conf`
		}
		// find fails if a file vanishes meanwhile. In a negated pipeline, that would hide a match.
		r.on(h, "find /etc/kubernetes /var/lib > files || test -s files; ! grep -E '"+foreign+"' files")
	}
}
