//go:build e2efleet

package multinode

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/perch-gitops/perch/internal/testing/manual"
	"github.com/perch-gitops/perch/test/framework/cluster"
	"github.com/perch-gitops/perch/test/framework/node"
)

const recoveryEncryption = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources: [{resources: [secrets], providers: [{aesgcm: {keys: [{name: first, secret: aHVudGVyMi1maXJzdC1rZXktb2YtMzItYnl0ZXMtMDA=}]}}]}]
`

// newEncryptedWorld returns three nodes that encrypt Secrets, and whose etcd has a quota of 160 MiB and defragments when it
// starts. If usesAllMembers is true, each API server uses all members, as with the graceful settings.
func newEncryptedWorld(t *testing.T, usesAllMembers bool) *world {
	t.Helper()
	edit := func(m *cluster.Member, file, manifest string) string {
		addFlags := func(program string, flags ...string) string {
			return strings.Replace(manifest, "    - "+program+"\n", "    - "+program+"\n    - "+strings.Join(flags, "\n    - ")+"\n", 1)
		}
		switch file {
		case "etcd.yaml":
			return addFlags("etcd", "--quota-backend-bytes=167772160", "--bootstrap-defrag-threshold-megabytes=32")
		case "kube-apiserver.yaml":
			config := filepath.Join(m.PKI, "encryption.yaml")
			if err := os.WriteFile(config, []byte(recoveryEncryption), 0o600); err != nil {
				t.Fatal(err)
			}
			if usesAllMembers {
				servers := regexp.MustCompile(`cp-\d=`).ReplaceAllString(strings.ReplaceAll(m.Member().EtcdMembers, ":2380", ":2379"), "")
				manifest = regexp.MustCompile(`--etcd-servers=.*`).ReplaceAllString(manifest, "--etcd-servers="+servers)
			}
			return addFlags("kube-apiserver", "--encryption-provider-config="+config)
		default:
			return manifest
		}
	}
	return newWorldWith(t, "rollout: {groups: [{name: control-plane, nodeNames: [\"cp-*\"], maxUnavailable: 1}]}\n", cluster.Options{EditManifest: edit})
}

// recovery is a world whose nodes copy their backups to one directory.
type recovery struct {
	*disaster
	share, identity string
	// backup is the name of the copy that is restored.
	backup string
}

func TestRecovery_OnThreeNodes(t *testing.T) {
	// A copy counts as off-node only on another file system, and the nodes must find the mount when they start.
	share := t.TempDir()
	if err := syscall.Mount("tmpfs", share, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(share, syscall.MNT_DETACH) }) // The removal of the directory reports a failure.
	r := &recovery{disaster: &disaster{world: newEncryptedWorld(t, true)}, share: share, identity: filepath.Join(t.TempDir(), "key.txt")}
	//lint:ignore SA1019 Most users have such keys.
	identity, err := age.GenerateX25519Identity()
	if err = errors.Join(err, os.WriteFile(r.identity, []byte(identity.String()), 0o600)); err != nil {
		t.Fatal(err)
	}
	r.configure(fmt.Sprintf("backup: {recipients: [%s], destinations: [{directory: %s}]}\n", identity.Recipient(), r.share))
	r.run("a backup is restored", r.restoresABackup)
	r.run("an undo is canceled", r.cancelsAnUndo)
	r.run("the restore is undone", r.undoesTheRestore)
	r.run("the other nodes join together", r.joinsTogether)
	r.run("the manual recipe restores it too", r.restoresByHand)
	r.run("the agents defragment without a failed request", r.defragmentsAutomatically)
	r.run("a full database recovers", r.recoversAFullDatabase)
}

// configure appends a section to the configuration of each agent, and restarts it.
func (r *recovery) configure(section string) {
	r.t.Helper()
	for _, m := range r.Nodes {
		config, err := os.ReadFile(m.Agent().Config)
		if err = errors.Join(err, os.WriteFile(m.Agent().Config, append(config, section...), 0o600), m.Agent().Restart()); err != nil {
			r.t.Fatal(err)
		}
	}
}

// runPerch runs a command on a node, which must succeed, and returns its output.
func (d *disaster) runPerch(ctx context.Context, m *cluster.Member, args ...string) string {
	d.t.Helper()
	out, err := m.Do(ctx, m.Agent().Command(args...)...)
	if err != nil {
		d.t.Fatalf("perch %q on %s: %v", args, m.Name, err)
	}
	return out
}

func (d *disaster) wantRefusal(ctx context.Context, m *cluster.Member, want string, args ...string) {
	d.t.Helper()
	out, err := m.Do(ctx, m.Agent().Command(args...)...)
	if exit, ok := errors.AsType[*node.ExitError](err); !ok || exit.Code != 4 || !strings.Contains(out, want) {
		d.t.Fatalf("perch %q on %s: error = %v, want a refusal with %q\n%s", args, m.Name, err, want, out)
	}
}

func (d *disaster) createSecret(ctx context.Context, namespace string) {
	d.t.Helper()
	secret := map[string]any{"metadata": map[string]string{"name": "canary"}, "stringData": map[string]string{"password": "hunter2"}}
	if err := d.Do(ctx, http.MethodPost, "/api/v1/namespaces/"+namespace+"/secrets", secret, nil); err != nil {
		d.t.Fatal(err)
	}
	if stored, err := d.Nodes[0].EtcdGet(ctx, "/registry/secrets/"+namespace+"/canary"); !strings.HasPrefix(string(stored), "k8s:enc:aesgcm:") {
		d.t.Fatalf("the Secret is not encrypted: %.20q, %v", stored, err)
	}
}

func (d *disaster) hasSecret(ctx context.Context, namespace string) bool {
	var secret struct{ Data map[string][]byte }
	err := d.Do(ctx, http.MethodGet, "/api/v1/namespaces/"+namespace+"/secrets/canary", nil, &secret)
	return err == nil && string(secret.Data["password"]) == "hunter2"
}

func (d *disaster) wantSecret(ctx context.Context, namespace string) {
	d.t.Helper()
	d.await(3*time.Minute, "the Secret in "+namespace+" can be read", func() bool { return d.hasSecret(ctx, namespace) })
}

// connectToEtcd returns a connection to the first member.
func (r *recovery) connectToEtcd() *grpc.ClientConn {
	r.t.Helper()
	dir := filepath.Join(r.Nodes[0].PKI, "etcd")
	pair, pairErr := tls.LoadX509KeyPair(filepath.Join(dir, "server.crt"), filepath.Join(dir, "server.key"))
	ca, caErr := os.ReadFile(filepath.Join(dir, "ca.crt"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	conn, err := grpc.NewClient(r.Nodes[0].IP+":2379", grpc.WithNoProxy(),
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}})))
	if err := errors.Join(pairErr, caErr, err); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// pad writes values of 256 KiB to keys below /padding/.
func (r *recovery) pad(ctx context.Context, count int, key func(i int) string) error {
	kv := etcdserverpb.NewKVClient(r.connectToEtcd())
	random := rand.NewChaCha8([32]byte{})
	value := make([]byte, 256<<10)
	for i := range count {
		_, _ = random.Read(value[:len(value)/3]) // It returns no error.
		if _, err := kv.Put(ctx, &etcdserverpb.PutRequest{Key: []byte("/padding/" + key(i)), Value: value}); err != nil {
			return err
		}
	}
	return nil
}

// deleteNamespace deletes the namespace "shop", and waits until it is gone.
func (r *recovery) deleteNamespace(ctx context.Context) {
	r.t.Helper()
	r.await(3*time.Minute, "the namespace is deleted", func() bool {
		err := r.Do(ctx, http.MethodDelete, "/api/v1/namespaces/shop", nil, nil)
		return err != nil && strings.Contains(err.Error(), "404: ")
	})
}

func (r *recovery) restoresABackup(t *testing.T) {
	ctx := limit(t, 15*time.Minute)
	first := r.Nodes[0]
	err := r.pad(ctx, 400, strconv.Itoa)
	if err = errors.Join(err, r.Do(ctx, http.MethodPost, "/api/v1/namespaces", map[string]any{"metadata": map[string]string{"name": "shop"}}, nil)); err != nil {
		t.Fatal(err)
	}
	r.createSecret(ctx, "shop")
	r.backUpWithAHeldSlot(ctx)
	r.deleteNamespace(ctx)
	watch := r.watchNamespaces(ctx)
	if watch.has("shop") {
		t.Fatal("the namespace still exists")
	}

	restore := []string{"etcd", "restore", r.backup, "--identity", r.identity, "--yes"}
	r.wantRefusal(ctx, first, "member cp-3 is left out but still runs", append(restore, "--members", "cp-1,cp-2")...)
	var commands sync.WaitGroup
	defer commands.Wait()
	readFirst := r.startPerch(ctx, &commands, first, restore...)
	r.await(5*time.Minute, "the first node waits for the others", func() bool { return strings.Contains(readFirst(), "the old cluster still answers on cp-2 and cp-3") })
	join := append(findPrintedCommand(readFirst()), "--yes")
	r.createNamespace(ctx, "newest") // The first node has stopped, so only the others keep this.

	otherSnapshot := strings.Fields(r.runPerch(ctx, r.Nodes[1], "etcd", "backup"))[1]
	r.wantRefusal(ctx, r.Nodes[1], "belongs to another snapshot", slices.Replace(slices.Clone(join), 2, 3, otherSnapshot)...)
	readSecond := r.startPerch(ctx, &commands, r.Nodes[1], join...)
	r.await(5*time.Minute, "two nodes wait for the third", func() bool { return strings.Contains(readSecond(), "the old cluster still answers on cp-3") })
	for _, m := range r.Nodes[:2] {
		if _, err := os.Stat(filepath.Join(m.ManifestDir, "kube-apiserver.yaml")); err == nil {
			t.Errorf("%s has started its API server while an old member answers", m.Name)
		}
	}
	began := time.Now()
	r.startPerch(ctx, &commands, r.Nodes[2], join...)
	r.wantSecret(ctx, "shop")
	r.Say("RESULT with the nodes in turn, the API works %.1f s after the last node's command", time.Since(began).Seconds())
	commands.Wait()

	r.await(2*time.Minute, "the watch has seen the namespace return", func() bool { return watch.has("shop") })
	if holder := r.holder(); holder != "" {
		t.Errorf("%s still holds a rollout slot", holder)
	}
	r.releaseAll(ctx)
	r.goesOn(ctx)
	if status := r.runPerch(ctx, first, "fleet", "status", "--kubeconfig", r.Kubeconfig); !strings.Contains(status, "off-node copy taken") {
		t.Errorf("perch fleet status does not show the backups:\n%s", status)
	}
}

// backUpWithAHeldSlot takes a backup in which a node that no longer exists holds the rollout slot.
func (r *recovery) backUpWithAHeldSlot(ctx context.Context) {
	r.t.Helper()
	r.goesOn(ctx) // This creates the slot.
	const slot = "/apis/coordination.k8s.io/v1/namespaces/perch-system/leases/"
	var leases metav1.PartialObjectMetadataList
	if err := r.Do(ctx, http.MethodGet, slot+"?labelSelector=perch/group", nil, &leases); err != nil || len(leases.Items) != 1 {
		r.t.Fatalf("slots = %v, %v", leases.Items, err)
	}
	holder := map[string]any{"spec": map[string]any{"holderIdentity": "w-1", "acquireTime": metav1.NowMicro()}}
	if err := r.Do(ctx, http.MethodPatch, slot+leases.Items[0].Name, holder, nil); err != nil {
		r.t.Fatal(err)
	}
	var result struct{ Name string }
	if err := json.Unmarshal([]byte(r.runPerch(ctx, r.Nodes[0], "etcd", "backup", "-o", "json")), &result); err != nil {
		r.t.Fatal(err)
	}
	r.backup = result.Name + ".age"
}

func (r *recovery) restoresByHand(t *testing.T) {
	ctx := limit(t, 15*time.Minute)
	backup := strings.Fields(r.runPerch(ctx, r.Nodes[0], "etcd", "backup"))[1]
	r.deleteNamespace(ctx)
	for _, m := range r.Nodes {
		_, err := m.Do(ctx, "sh", "-ec", `mkdir -p "$1"; tar --zstd -xf "$2" -C "$1" snapshot.db`, "sh", filepath.Join(m.Dir, "root"), backup)
		if err = errors.Join(err, m.Agent().Stop()); err != nil {
			t.Fatal(err)
		}
	}
	blocks := manual.Blocks(r.t, "docs/disaster.md", "Restore without perch", "sh")
	stopped := time.Now()
	r.do(ctx, nil, blocks[0], r.Nodes[:]...)
	began := time.Now()
	r.do(ctx, nil, blocks[1], r.Nodes[:]...)
	r.wantSecret(ctx, "shop")
	r.Say("RESULT by hand, the API works %.1f s after the last node's command, and %.1f s after the first one", time.Since(began).Seconds(), time.Since(stopped).Seconds())
	for _, m := range r.Nodes {
		if err := errors.Join(m.RestartKubelet(ctx), m.Agent().Restart()); err != nil {
			t.Fatal(err)
		}
	}
	r.awaitWell(ctx, r.Nodes[:]...)
}

// etcdStatus is a part of the output of perch etcd status -o json.
type etcdStatus struct {
	Members []struct{ SizeBytes, InUseBytes int64 }
}

// countMembers returns the number of members whose size and size in use satisfy a condition.
func (r *recovery) countMembers(ctx context.Context, matches func(size, inUse int64) bool) (count int) {
	var status etcdStatus
	out, _ := r.Nodes[0].Do(ctx, r.Nodes[0].Agent().Command("etcd", "status", "-o", "json")...) // The member may be restarting.
	_ = json.Unmarshal([]byte(out), &status)
	for _, m := range status.Members {
		if m.SizeBytes > 0 && matches(m.SizeBytes, m.InUseBytes) {
			count++
		}
	}
	return count
}

func (r *recovery) defragmentsAutomatically(t *testing.T) {
	ctx := limit(t, 15*time.Minute)
	kv := etcdserverpb.NewKVClient(r.connectToEtcd())
	deleted, err := kv.DeleteRange(ctx, &etcdserverpb.DeleteRangeRequest{Key: []byte("/padding/"), RangeEnd: []byte("/padding0")})
	if err == nil { // The API server would do this within ten minutes.
		_, err = kv.Compact(ctx, &etcdserverpb.CompactionRequest{Revision: deleted.Header.Revision, Physical: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	r.await(2*time.Minute, "most of each database is unused", func() bool {
		time.Sleep(time.Second)
		return r.countMembers(ctx, func(size, inUse int64) bool { return size > 100<<20 && inUse < 20<<20 }) == 3
	})
	watched := r.watchTurns()
	o := r.Observe()
	r.configure("etcd: {defragment: true}\n")
	r.await(10*time.Minute, "all members are defragmented", func() bool {
		time.Sleep(3 * time.Second)
		return r.countMembers(ctx, func(size, _ int64) bool { return size < 20<<20 }) == 3 && r.holder() == ""
	})
	o.Stop(t)
	if together := watched(); len(together) > 0 {
		t.Errorf("two nodes restarted at once: %s", together)
	}
	for _, stream := range []*cluster.Stream{&o.Traffic.Reads, &o.Traffic.Writes} {
		if len(stream.Failures) > 0 {
			t.Errorf("%d requests failed: %v", len(stream.Failures), stream.Failures)
		}
	}
	for _, m := range r.Nodes {
		if history := r.runPerch(ctx, m, "history"); strings.Count(history, "defragmentation of etcd") != 1 {
			t.Errorf("%s was not restarted exactly once:\n%s", m.Name, history)
		}
	}
}

func (r *recovery) recoversAFullDatabase(t *testing.T) {
	ctx := limit(t, 10*time.Minute)
	if err := r.pad(ctx, 10000, func(int) string { return "history" }); err == nil || !strings.Contains(err.Error(), "database space exceeded") {
		t.Fatal(err)
	}
	write := func() error {
		return r.Do(ctx, http.MethodPost, configMaps, map[string]any{"metadata": map[string]string{"generateName": "probe-"}}, nil)
	}
	if write() == nil {
		t.Fatal("the full database accepts writes")
	}
	r.do(ctx, nil, manual.Blocks(r.t, "docs/disaster.md", "etcd is full", "sh")[0], r.Nodes[1])
	if err := write(); err != nil {
		t.Errorf("the database still rejects writes: %v", err)
	}
	if count := r.countMembers(ctx, func(size, _ int64) bool { return size < 20<<20 }); count != 3 {
		t.Errorf("%d members were defragmented, want 3", count)
	}
	r.awaitWell(ctx, r.Nodes[:]...)
}
