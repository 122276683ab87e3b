//go:build package

package packages

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/internal/testing/certtest"
	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/node"
	"github.com/perch-gitops/perch/test/framework/released"
)

const downgradeConfiguration = agenttest.Header + `source: {url: %q, schedule: "@every 2s", jitter: 100ms, auth: {tokenFile: /etc/perch/token, caFile: /etc/perch/ca.crt}}
health: {deadline: 90s, soak: 3s}
etcd: {allowBootstrap: true}
certificates: {restart: true}
`

// downgradeFleet has an override, which both releases must accept.
const downgradeFleet = `apiVersion: perch/v1alpha1
kind: Fleet
overlays: [{path: node, nodeNames: [perch-1]}]
overrides: [{guard: EtcdQuorum, of: kube-system/etcd peer port 2390 -> 2380}]
`

// peerTLSEtcdPod mounts a key pair, so the agent also stores which certificates it has loaded.
const peerTLSEtcdPod = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: ` + node.Etcd36 + `
    imagePullPolicy: IfNotPresent
    command:
    - etcd
    - --data-dir=/var/lib/etcd
    - --listen-client-urls=http://127.0.0.1:2379
    - --advertise-client-urls=http://127.0.0.1:2379
    - --listen-peer-urls=https://127.0.0.1:2380
    - --initial-advertise-peer-urls=https://127.0.0.1:2380
    - --initial-cluster=default=https://127.0.0.1:2380
    - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
    - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
    readinessProbe: {httpGet: {host: 127.0.0.1, port: 2379, path: /readyz}, periodSeconds: 1}
    volumeMounts: [{name: data, mountPath: /var/lib/etcd}, {name: pki, mountPath: /etc/kubernetes/pki/etcd}]
  volumes:
  - {name: data, hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}}
  - {name: pki, hostPath: {path: /etc/kubernetes/pki/etcd, type: Directory}}
`

// downgradeTest moves one node between the package of this tree and that of the last release.
type downgradeTest struct {
	// holdScript and installScript are the commands of the manual.
	holdScript    string
	installScript string
}

func TestPackage_DowngradesToTheLastRelease(t *testing.T) {
	r := newRig(t)
	blocks := manual.Blocks(t, "docs/install.md", "Downgrade perch", "sh")
	d := &downgradeTest{
		holdScript:    blocks[0],
		installScript: strings.Replace(blocks[1], "./OLDER.deb", "-y --no-install-recommends /srv/released.deb", 1),
	}
	copyReleasedPackages(r)
	d.setUp(r)
	r.scene("an idle node restarts no Pod", d.checkIdleNode)
	r.scene("a held node stays held", d.checkHeldNode)
	r.scene("a blocked commit stays blocked", d.checkBlockedCommit)
	r.scene("the rpm keeps the configuration and the state", d.checkRPM)
}

// copyReleasedPackages builds the packages that a downgrade installs, and copies them to the node.
func copyReleasedPackages(r *rig) {
	r.Helper()
	dist := released.BuildPackages(r.T, released.Version)
	for _, extension := range []string{".deb", ".rpm"} {
		if err := copyFile(findReleasedPackage(r.T, dist, "*"+extension), r.g.At("/srv/released"+extension)); err != nil {
			r.Fatal(err)
		}
	}
}

func findReleasedPackage(t *testing.T, dist, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dist, pattern))
	if err != nil || len(files) != 1 {
		t.Fatalf("found the packages %q, want one (%v)", files, err)
	}
	return files[0]
}

func (d *downgradeTest) setUp(r *rig) {
	r.followAgent()
	r.install(r.built.newerDeb)
	r.write("/etc/perch/ca.crt", r.git.ca, 0o644)
	r.write("/etc/perch/token", *r.git.token.Load(), 0o600)
	r.write("/etc/perch/perch.yaml", fmt.Sprintf(downgradeConfiguration, r.git.url), 0o644)
	peer := certtest.New(certtest.Leaf("peer", "127.0.0.1"), certtest.NewCA("etcd"))
	r.write("/etc/kubernetes/pki/etcd/peer.crt", peer.CertificatePEM(), 0o644)
	r.write("/etc/kubernetes/pki/etcd/peer.key", peer.KeyPEM(), 0o600)
	r.git.Write("perch.yaml", downgradeFleet)
	r.git.Write("node/kustomization.yaml", "configMapGenerator: [{name: files, namespace: kube-system, literals: [text=hello]}]\nresources: [etcd.yaml, web.yaml]\n")
	r.git.Write("node/etcd.yaml", peerTLSEtcdPod)
	r.git.Write("node/web.yaml", webPod)
	r.commit = r.git.CommitAll("Add etcd and a server")
	r.do("systemctl", "start", "perch")
	r.until(3*time.Minute, "the first commit is confirmed", func() bool { return r.confirmed(r.commit) })
	r.until(time.Minute, "only the two Pods run", func() bool { return len(r.lives()) == 2 })
}

func (d *downgradeTest) checkIdleNode(r *rig) {
	d.downgrade(r)
	d.upgrade(r)
}

func (d *downgradeTest) checkHeldNode(r *rig) {
	d.run(r, d.holdScript)
	r.git.Edit("node/web.yaml", "--note=1", "--note=2")
	r.commit = r.git.CommitAll("Change the note")
	r.perch("sync --wait", 4, "held")
	d.downgrade(r)
	r.perch("sync --wait", 4, "held")
	d.upgrade(r)
	r.perch("sync --wait", 4, "held")
	r.perch("release", 0)
	r.until(2*time.Minute, "the waiting commit is confirmed", func() bool { return r.confirmed(r.commit) })
}

func (d *downgradeTest) checkBlockedCommit(r *rig) {
	r.git.Edit("node/web.yaml", "--note=2", "--no-such-flag=1")
	bad := r.git.CommitAll("Add an unknown flag")
	r.until(3*time.Minute, "the commit is blocked", func() bool { return r.rejected(bad) })
	d.downgrade(r)
	d.upgrade(r)

	// The agent is stopped first, as the manual advises for one that misbehaves.
	r.do("systemctl", "stop", "perch")
	d.downgrade(r)
	r.git.Edit("node/web.yaml", "--no-such-flag=1", "--note=3")
	r.commit = r.git.CommitAll("Remove the unknown flag")
	r.until(2*time.Minute, "the older release confirms the fix", func() bool { return r.confirmed(r.commit) })
	d.upgrade(r)
}

// checkRPM runs without systemd.
func (d *downgradeTest) checkRPM(r *rig) {
	root := rpmRig{r.T, filepath.Join(r.TempDir(), "root")}
	if err := node.UnpackDebian(r.Context(), root.root, node.Debian12); err != nil {
		r.Fatal(err)
	}
	root.rpm("-i", r.built.newerRPM)
	root.write("etc/perch/perch.yaml", r.read("/etc/perch/perch.yaml"))
	root.write("var/lib/perch/state.json", "{}")
	kept := root.all("etc/perch/perch.yaml", "var/lib/perch/state.json")
	root.rpm("-U", "--oldpackage", filepath.Join(r.g.Dir, "srv/released.rpm"))
	root.perch(released.Version)
	root.rpm("-U", r.built.newerRPM)
	root.perch(newerVersion)
	root.same(kept, "the downgrade and the upgrade")
}

func (d *downgradeTest) downgrade(r *rig) {
	r.Helper()
	d.switchVersion(r, released.Version, func() { d.run(r, d.installScript) })
}

func (d *downgradeTest) upgrade(r *rig) {
	r.Helper()
	d.switchVersion(r, newerVersion, func() { r.install(r.built.newerDeb) })
	r.until(time.Minute, "the status file is written", func() bool { return r.exists("/var/log/perch/status") })
}

// switchVersion checks that neither an installation nor the first syncs of its agent change the Pods or the state.
func (d *downgradeTest) switchVersion(r *rig, version string, install func()) {
	r.Helper()
	pods := r.lives()
	manifests := r.manifests()
	before := d.readState(r)
	install()
	if got := r.do("/proc/"+r.property("perch", "MainPID")+"/exe", "version"); !strings.Contains(got, version) {
		r.Fatalf("the agent is %s, want %s", got, version)
	}
	installedAt := time.Now()
	r.until(time.Minute, "the agent of "+version+" has synced", func() bool {
		_, _ = r.try("perch", "sync", "--wait") // The exit code depends on holds and blocks.
		last := r.status().LastSync
		return last != nil && last.Time.After(installedAt) && last.Outcome != "Failed"
	})
	r.wantProperties("perch", map[string]string{"ActiveState": "active", "UnitFileState": "enabled"})
	if after := d.readState(r); !reflect.DeepEqual(before, after) {
		r.Errorf("the state was\n%+v\nand with %s is\n%+v", before, version, after)
	}
	r.undisturbed(pods)
	r.untouched(manifests)
}

// preservedState holds the fields of `perch status` and `perch history` that both releases must report alike.
type preservedState struct {
	Confirmed struct{ Commit, Digest string }
	Held      struct{ Reason, Since string }
	InFlight  any
	Rejected  []struct{ Commit, Reason string }
	Revisions []struct{ Commit, Outcome string }
}

func (d *downgradeTest) readState(r *rig) (state preservedState) {
	r.Helper()
	d.decodeOutput(r, "status", &state)
	d.decodeOutput(r, "history", &state)
	return state
}

func (*downgradeTest) decodeOutput(r *rig, command string, target any) {
	r.Helper()
	if err := json.Unmarshal([]byte(r.do("perch", command, "-o", "json")), target); err != nil {
		r.Fatal(err)
	}
}

func (*downgradeTest) run(r *rig, script string) {
	r.Helper()
	if _, err := r.runScript(script); err != nil {
		r.Fatal(err)
	}
}
