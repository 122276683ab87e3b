//go:build e2e

package backup

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
)

// serverManifest names an endpoint that is down before the one that works.
const serverManifest = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: kube-apiserver
    image: registry.k8s.io/kube-apiserver:v1.37.2
    command: [kube-apiserver, "--etcd-servers=http://127.0.0.1:1,http://%s", --service-account-signing-key-file=/pki/sa.key]
    volumeMounts: [{name: pki, mountPath: /pki}]
  volumes: [{name: pki, hostPath: {path: %s}}]
`

// newExternalRig returns a control-plane node whose etcd is a plain process.
func newExternalRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t)
	r.check(os.Remove(r.path("manifests/etcd.yaml")))
	r.write("pki/sa.key", "key")
	r.write("manifests/kube-apiserver.yaml", fmt.Sprintf(serverManifest, r.endpoint, r.path("pki")))
	return r
}

func (r *rig) editConfig(old, next string) {
	r.Helper()
	config, err := os.ReadFile(r.path("perch.yaml"))
	r.check(err)
	r.write("perch.yaml", strings.Replace(string(config), old, next, 1))
}

func TestBackup_WithAnExternalEtcd(t *testing.T) {
	t.Run("it has the keys and its drill needs an image", func(t *testing.T) {
		r := newExternalRig(t)
		if entries := r.runTool("tar", "-tf", r.path("state/backups/"+r.backUp())); !strings.Contains(entries, "pki/sa.key") || !strings.Contains(entries, "snapshot.db") {
			t.Errorf("the backup has only\n%s", entries)
		}
		r.run("etcd status -o json", 0, `"local": false`)
		r.run("etcd verify", 4, "Inconclusive", "etcd.image is not set")
		r.editConfig("health:", "etcd: {image: 'etcd:3.6.16-0'}\nhealth:")
		r.run("etcd verify", 4, "Inconclusive", "cannot open the data of etcd 3.7")
		r.run("check", 1, "cannot open the data of etcd 3.7")
		r.run("etcd defrag", 4, "run this command on an etcd host")
	})
	t.Run("it needs a quorum", func(t *testing.T) {
		r := newExternalRig(t)
		_, err := etcdserverpb.NewClusterClient(r.conn).MemberAdd(t.Context(), &etcdserverpb.MemberAddRequest{PeerURLs: []string{"unix://never-started:1"}})
		r.check(err)
		r.run("etcd backup", 1, "cannot reach a quorum")
	})
	t.Run("the agent backs up and warns", func(t *testing.T) {
		r := newExternalRig(t)
		alarm := &etcdserverpb.AlarmRequest{Action: etcdserverpb.AlarmRequest_ACTIVATE, Alarm: etcdserverpb.AlarmType_NOSPACE}
		_, err := etcdserverpb.NewMaintenanceClient(r.conn).Alarm(t.Context(), alarm)
		r.check(err)
		r.configure(`schedule: "@every 1m"`)
		_, stop := r.startAgent()
		defer stop()
		r.until("the status has a backup and the alarm", func() bool {
			output, _ := r.command("status").CombinedOutput() // The agent may still be starting.
			return strings.Contains(string(output), "last taken") && strings.Contains(string(output), "on an etcd host, run")
		})
	})
}

func TestRestore_StartsNoAPIServerOnAnEmptyExternalEtcd(t *testing.T) {
	r := newExternalRig(t)
	r.check(r.put("/registry/later", nil))
	name := r.backUp()
	// The backup's manifest names the endpoint, so an etcd without the last write takes that place.
	r.replaceEtcd()
	r.check(errors.Join(os.RemoveAll(r.path("pki")), os.Remove(r.path("manifests/kube-apiserver.yaml"))))
	r.editConfig("restart: []", "restart: ['true']")
	r.editConfig("rehearse: false", "rehearse: false, deadline: 2s, soak: 1s")
	r.run("etcd restore --yes "+name, 4, "add --files-only here")
	r.run("etcd restore --yes --files-only "+name, 1, "etcd is at revision 2, and the backup at 3")
	if slices.Contains(r.listFiles("manifests"), "kube-apiserver.yaml") {
		t.Fatal("the API server was started")
	}
	r.check(r.put("/registry/later", nil))
	r.run("etcd restore --yes --files-only "+name, 1, "the API server is not ready") // There is no kubelet.
	if !slices.Contains(r.listFiles("manifests"), "kube-apiserver.yaml") || !slices.Contains(r.listFiles("pki"), "sa.key") {
		t.Error("the manifest or the key is missing")
	}
}
