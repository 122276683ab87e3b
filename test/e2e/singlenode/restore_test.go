//go:build e2e

package singlenode

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/minio"
	"github.com/perch-gitops/perch/test/framework/node"
)

func TestRestore_OneNode(t *testing.T) {
	r, s := newBackupStage(t, node.Options{Name: "restore"})
	r.sub("Refusals", s.testRefusals)
	r.sub("Restore", s.testRestore)
	r.sub("Undo", s.testUndo)
	r.sub("Kills", s.testKills)
	r.sub("DestroyedData", s.testDestroyedData)
	r.sub("FromTheMembersFile", s.testFromMemberFile)
	r.sub("NewMachine", s.testNewMachine)
	r.sub("EtcdWithoutRoot", s.testEtcdWithoutRoot)
}

func TestRestore_OldestEtcd(t *testing.T) {
	r, s := newBackupStage(t, node.Options{Name: "oldrestore", OldestStack: true})
	r.sub("Restore", s.testRestore)
}

const configMapsPath = "/api/v1/namespaces/default/configmaps"

func (r *rig) createMarker(name string) {
	r.Helper()
	if err := r.n.APICreate(r.Context(), configMapsPath, map[string]any{"metadata": map[string]string{"name": name}}); err != nil {
		r.Fatal(err)
	}
}

// wantMarker checks whether a ConfigMap exists, and that the encrypted Secret can be read. It returns etcd's revision.
func (r *rig) wantMarker(name string, want bool) (revision int64) {
	r.Helper()
	var list struct {
		Metadata struct {
			ResourceVersion int64 `json:",string"`
		}
		Items []any
	}
	r.until(2*time.Minute, "the API server lists objects", func() bool {
		return r.n.APIGet(r.Context(), configMapsPath+"?fieldSelector=metadata.name="+name, &list) == nil
	})
	if exists := len(list.Items) > 0; exists != want {
		r.Errorf("ConfigMap %s exists = %t, want %t", name, exists, want)
	}
	r.reads("canary")
	return list.Metadata.ResourceVersion
}

// wantPerch runs perch, and checks its exit code and parts of its output.
func (r *rig) wantPerch(wantCode int, args []string, want ...string) {
	r.Helper()
	began := time.Now()
	code, out := r.perch(args...)
	r.tl.Add("test   perch %s exits with %d after %.1f s:\n%s", strings.Join(args, " "), code, time.Since(began).Seconds(), out)
	if code != wantCode {
		r.Fatalf("perch %q exited with %d, want %d", args, code, wantCode)
	}
	for _, text := range want {
		if !strings.Contains(out, text) {
			r.Errorf("the output of perch %q lacks %q", args, text)
		}
	}
}

func restoreArgs(args ...string) []string { return append([]string{"etcd", "restore"}, args...) }

func (s *backupStage) testRefusals(r *rig) {
	s.takeBackup(r)
	checkControlPlane := s.watchControlPlane(r)
	r.wantPerch(0, restoreArgs(s.path, "--dry-run"), "Drill:       Passed", "nothing was changed")
	r.wantPerch(4, restoreArgs(s.path), "not confirmed")
	r.wantPerch(4, restoreArgs("--undo", "--yes"), "no restore to undo")
	r.wantPerch(4, restoreArgs("--from-member", "--yes"), "still has a quorum")
	r.wantPerch(4, restoreArgs(s.path, "--yes", "--members", "other"), "is not among the members")

	// Each file is changed only for one command. The running components have read theirs.
	replace := func(path, old, replacement string) func() {
		return r.editFile(path, func(data []byte) []byte { return bytes.ReplaceAll(data, []byte(old), []byte(replacement)) })
	}
	restore := replace(strings.TrimSpace(r.runTool("", "grep", "-rl", "kind: EncryptionConfiguration", s.volumes+"/")), "name: first", "name: other")
	r.wantPerch(4, restoreArgs(s.path, "--yes"), "this node's API server lacks that; to restore it, first add the key")
	restore()
	dir := s.extractBackup(r)
	replace(filepath.Join(dir, "backup.json"), `"cluster": "`, `"cluster": "0`)
	foreign := filepath.Join(r.TempDir(), "foreign.tar.zst")
	r.runTool(dir, "tar", "--zstd", "-cf", foreign, ".")
	r.wantPerch(4, restoreArgs(foreign, "--yes"), "from a cluster with another CA")
	checkControlPlane()
	if entries, err := os.ReadDir(r.n.EtcdDataDir); err != nil || len(entries) != 1 {
		r.Errorf("etcd's directory has %v, %v; want only its own data", entries, err)
	}
}

func (s *backupStage) testRestore(r *rig) {
	r.startAgent()
	s.takeBackup(r)
	r.createMarker("later")
	before := r.wantMarker("later", true)
	r.wantPerch(0, restoreArgs(filepath.Base(s.encryptedCopy), "--identity", s.identity, "--yes"), "etcd is restored on this node")
	if after := r.wantMarker("later", false); after < before+1e9 {
		r.Errorf("the revision went from %d to %d", before, after)
	}
	r.until(time.Minute, "the agent runs again", func() bool {
		_, err := r.fromTheAgent()
		return err == nil
	})
	r.wantPerch(0, []string{"status"}, "a restore of etcd also rewinds")
	r.wantPerch(0, []string{"release"})
	r.until(2*time.Minute, "the agent finds nothing to change", func() bool {
		code, out := r.perch("sync", "--wait")
		return code == 0 && len(r.status().LastSync.Drift) == 0 && !strings.Contains(out, "Confirmed")
	})
}

func (s *backupStage) testUndo(r *rig) {
	before := r.wantMarker("later", false)
	r.wantPerch(0, restoreArgs("--undo", "--yes"), "is undone on this node")
	if after := r.wantMarker("later", true); after <= before {
		r.Errorf("the undo took the revision from %d back to %d", before, after)
	}
	r.wantPerch(4, restoreArgs("--undo", "--yes"), "no restore to undo")
}

// killRestoreAt runs a restore, and kills it just before it renames the given file.
func (s *backupStage) killRestoreAt(r *rig, path, wantPhase string) {
	r.Helper()
	const renames = "rename,renameat,renameat2"
	command := exec.CommandContext(r.Context(), "strace", "-f", "-qq", "-o", os.DevNull, "-P", path, "-e", "trace="+renames, "-e", "inject="+renames+":signal=KILL",
		binary, "etcd", "restore", s.path, "--yes", "--config", r.config)
	out, err := command.CombinedOutput()
	if phase := r.readRestoreJournal().Phase; err == nil || phase != wantPhase {
		r.Fatalf("the restore ended in the phase %s, want a kill in %s: %v\n%s", phase, wantPhase, err, out)
	}
	r.tl.Add("test   the restore was killed in the phase %s", wantPhase)
}

type restoreJournal struct{ Phase, Incoming string }

func (r *rig) readRestoreJournal() (journal restoreJournal) {
	r.Helper()
	if err := json.Unmarshal([]byte(r.runTool(r.state, "cat", "restore.json")), &journal); err != nil {
		r.Fatal(err)
	}
	return journal
}

// rebootAfter cuts the power, calls whileOff, and starts the kubelet and the agent again.
func (r *rig) rebootAfter(whileOff func()) {
	r.Helper()
	r.kill()
	if err := r.n.CutPower(r.Context()); err != nil {
		r.Fatal(err)
	}
	whileOff()
	if err := r.n.StartKubelet(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.start()
}

func (s *backupStage) testKills(r *rig) {
	r.startAgent()
	r.wantPerch(0, []string{"release"})
	s.killRestoreAt(r, filepath.Join(r.n.ManifestDir, "kube-apiserver.yaml"), "Begun")
	s.killRestoreAt(r, filepath.Join(r.n.EtcdDataDir, "member"), "Stopped")
	s.killRestoreAt(r, filepath.Join(r.n.EtcdDataDir, r.readRestoreJournal().Incoming, "member"), "MovedOut")

	// etcd now has no data at all, and the agent has every reason to repair the manifests.
	r.rebootAfter(func() {})
	r.wantPerch(0, []string{"status"}, "a restore of etcd is unfinished")
	r.wantPerch(1, []string{"once"}, "a restore of etcd is unfinished")
	time.Sleep(5 * time.Second)
	if _, err := os.Stat(filepath.Join(r.n.EtcdDataDir, "member")); err == nil || len(r.realContainers()) > 0 {
		r.Fatalf("etcd has started without data: containers = %q", r.realContainers())
	}
	s.killRestoreAt(r, filepath.Join(r.n.ManifestDir, "etcd.yaml"), "MovedIn")
	s.killRestoreAt(r, filepath.Join(r.n.ManifestDir, "kube-scheduler.yaml"), "MovedIn")
	r.wantPerch(0, restoreArgs(s.path), "continues after the phase MovedIn", "etcd is restored on this node")
	r.wantMarker("later", false)
	if len(r.manifests()) != 4 {
		r.Errorf("the manifest directory has %d files, want 4", len(r.manifests()))
	}
}

func (s *backupStage) testDestroyedData(r *rig) {
	// A change is in progress when the power fails, so the node is in the middle of a rollback afterward.
	r.startAgent()
	r.wantPerch(0, []string{"release"})
	before := r.wantMarker("later", false)
	r.appendFlags("kube-scheduler", "--kube-api-qps=51")
	s.goodCommit = r.pushed("Change the scheduler")
	r.wantPerch(0, []string{"sync"})
	r.untilEvery(50*time.Millisecond, 3*time.Minute, "the change has begun", func() bool { return r.status().InFlight != nil })
	r.rebootAfter(func() {
		r.runTool(r.n.EtcdDataDir, "sh", "-ec", `for file in member/snap/db member/wal/*.wal; do head -c 100000 /dev/urandom >"$file"; done`)
	})
	r.until(time.Minute, "the kubelet runs Pods without its API server", func() bool { return len(r.realContainers()) > 0 })
	r.wantPerch(0, restoreArgs(s.path, "--yes"), "Drill:       Passed", "Closing the unfinished change")
	if after := r.wantMarker("later", false); after <= before {
		r.Errorf("the second use of the backup took the revision from %d back to %d", before, after)
	}
	r.wantPerch(4, restoreArgs("--undo", "--yes"), "etcd must not start empty")
	r.wantPerch(0, []string{"release"})
	r.until(4*time.Minute, "the node follows Git again", func() bool {
		r.perch("sync")
		time.Sleep(2 * time.Second)
		return r.confirmed(s.goodCommit)
	})
}

func (s *backupStage) testFromMemberFile(r *rig) {
	r.createMarker("newest")
	time.Sleep(time.Second) // etcd commits to its database every 100 ms.
	r.rebootAfter(func() {
		r.runTool(r.n.EtcdDataDir, "sh", "-ec", `for file in member/wal/*.wal; do head -c 100000 /dev/urandom >"$file"; done`)
	})
	r.wantPerch(0, restoreArgs("--from-member", "--yes"), "the database file of member")
	r.wantMarker("newest", true)
}

func (s *backupStage) testNewMachine(r *rig) {
	store := minio.Start(r.T)
	secrets := r.TempDir()
	err := errors.Join(os.WriteFile(secrets+"/id", []byte(minio.AccessKeyID), 0o600), os.WriteFile(secrets+"/key", []byte(minio.SecretKey), 0o600))
	if err != nil {
		r.Fatal(err)
	}
	r.reconfigure("destinations: [{directory: ", fmt.Sprintf(`destinations: [{s3: {url: "http://%s/%s", accessKeyIDFile: %s/id, secretAccessKeyFile: %[3]s/key}}]}`+"\n# ",
		store.Address, minio.Bucket, secrets))
	r.reconfigure("node: {", "node: {name: "+r.n.Name+", ") // A real machine has it as its host name.
	config, balancerURL := r.startHostBalancer()
	asClient := r.newTokenClient()
	var result struct{ Copies, Omitted []string }
	// The balancer's program is mounted from this machine, which a real image would not need.
	isProgram := func(entry string) bool {
		return strings.HasPrefix(entry, "/usr/lib") || strings.Contains(entry, "/haproxy/usr/")
	}
	if code := r.perchJSON(&result, "etcd", "backup"); code != 0 || len(result.Copies) != 1 || len(slices.DeleteFunc(result.Omitted, isProgram)) > 0 {
		r.Fatalf("perch etcd backup exited with %d: %+v", code, result)
	}

	if err := r.n.CutPower(r.Context()); err != nil {
		r.Fatal(err)
	}
	for _, path := range []string{r.n.KubeconfigDir, r.n.EtcdDataDir, r.n.KubeletConfig, r.n.KubeadmFlags, r.state, filepath.Dir(config)} {
		if err := os.RemoveAll(path); err != nil {
			r.Fatal(err)
		}
	}
	r.runTool("", "find", r.n.ManifestDir+"/", s.volumes+"/", "-mindepth", "1", "-delete")
	r.wantPerch(0, []string{"etcd", "backups"}, filepath.Base(result.Copies[0]))
	args := restoreArgs(result.Copies[0], "--identity", s.identity, "--members", r.n.Name, "--yes")
	r.wantPerch(4, args, "--yes --allow-path "+config+"\n", "nothing was written")
	if _, err := os.Stat(r.n.KubeconfigDir); err == nil {
		r.Fatal("the refused restore has written files")
	}
	r.wantPerch(0, append(args, "--allow-path", config), "Writes:", "Drill:       Passed", "etcd is restored on this node")
	r.wantMarker("newest", true)
	if err := asClient(r.n.APIServerURL); err != nil {
		r.Errorf("a client with the old CA and token: %v", err)
	}
	r.until(time.Minute, "the API answers through haproxy", func() bool { return asClient(balancerURL) == nil })
	if info, err := os.Stat(filepath.Dir(config)); err != nil || info.Mode().Perm() != 0o750 {
		r.Errorf("the balancer's directory is %v, %v; want its old mode", info, err)
	}
	r.wantPerch(0, []string{"release"})
	r.start()
	r.until(4*time.Minute, "the agent has adopted the node", func() bool { return r.confirmed(s.goodCommit) })
}

// testEtcdWithoutRoot loses the data directory of an etcd with a user of its own. The kubelet creates a new one for root.
func (s *backupStage) testEtcdWithoutRoot(r *rig) {
	const user = "1234"
	r.createMarker("without-root")
	var backup struct{ Path string }
	if code := r.perchJSON(&backup, "etcd", "backup"); backup.Path == "" { // The copy fails if the bucket of another test is gone.
		r.Fatalf("perch etcd backup exited with %d", code)
	}
	r.wantPerch(0, []string{"hold"})
	r.rebootAfter(func() {
		r.editFile(filepath.Join(r.n.ManifestDir, "etcd.yaml"), func(data []byte) []byte {
			var pod corev1.Pod
			if err := yaml.Unmarshal(data, &pod); err != nil {
				r.Fatal(err)
			}
			pod.Spec.Containers[0].SecurityContext = &corev1.SecurityContext{RunAsUser: new(int64(1234)), RunAsGroup: new(int64(1234))}
			data, _ = yaml.Marshal(pod) // It was just decoded.
			return data
		})
		r.runTool("", "chown", "-R", user, filepath.Join(r.n.PKI, "etcd"))
		r.runTool("", "rm", "-r", r.n.EtcdDataDir)
	})
	r.wantPerch(0, restoreArgs(backup.Path, "--yes"), "etcd is restored on this node")
	r.wantMarker("without-root", true)
	if got := r.runTool("", "stat", "-c", "%u:%g %a", r.n.EtcdDataDir); strings.TrimSpace(got) != user+":"+user+" 700" {
		r.Errorf("etcd's directory has the owner and mode %s", got)
	}
}

const hostBalancerPod = `apiVersion: v1
kind: Pod
metadata: {name: haproxy, namespace: kube-system}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 1
  containers:
  - name: haproxy
    image: perch.test/app:1
    command: [haproxy, -db, -f, /usr/local/etc/haproxy]
    env:
    - {name: PATH, value: /haproxy/usr/sbin}
    - {name: LD_LIBRARY_PATH, value: /haproxy/usr/lib/x86_64-linux-gnu:/haproxy/usr/lib/aarch64-linux-gnu}
    volumeMounts:
    - {name: config, mountPath: /usr/local/etc/haproxy/haproxy.cfg, readOnly: true}
    - {name: haproxy, mountPath: /haproxy, readOnly: true}
    - {name: lib, mountPath: /lib, readOnly: true}
    - {name: lib64, mountPath: /lib64, readOnly: true}
  volumes:
  - {name: config, hostPath: {path: %s, type: File}}
  - {name: haproxy, hostPath: {path: %s}}
  - {name: lib, hostPath: {path: /usr/lib}}
  - {name: lib64, hostPath: {path: /usr/lib64}}
`

// startHostBalancer runs haproxy as a static Pod. No flag names its configuration, which is outside the node's directories.
func (r *rig) startHostBalancer() (config, url string) {
	r.Helper()
	haproxy, err := built.Haproxy()
	if err != nil {
		r.Fatal(err)
	}
	config = filepath.Join(r.TempDir(), "haproxy", "haproxy.cfg")
	b := balancer{address: fmt.Sprintf("%s:%d", r.n.IP, r.freePort())}
	err = errors.Join(
		os.Mkdir(filepath.Dir(config), 0o750),
		os.WriteFile(config, fmt.Appendf(nil, balancerConfig, b.address, r.n.IP, r.n.APIServer), 0o644),
		os.WriteFile(filepath.Join(r.n.ManifestDir, "haproxy.yaml"), fmt.Appendf(nil, hostBalancerPod, config, haproxy), 0o600))
	if err != nil {
		r.Fatal(err)
	}
	r.until(2*time.Minute, "haproxy serves", func() bool { return b.answers(r.Context()) == nil })
	return config, "https://" + b.address
}

// newTokenClient returns a request that trusts the present CA, and has a token of a service account.
func (r *rig) newTokenClient() func(url string) error {
	r.Helper()
	err := r.n.APICreate(r.Context(), "/api/v1/namespaces/default/secrets", map[string]any{
		"type":     "kubernetes.io/service-account-token",
		"metadata": map[string]any{"name": "token", "annotations": map[string]string{"kubernetes.io/service-account.name": "default"}},
	})
	if err != nil {
		r.Fatal(err)
	}
	var secret struct{ Data map[string][]byte }
	r.until(3*time.Minute, "the token is issued", func() bool {
		return r.n.APIGet(r.Context(), "/api/v1/namespaces/default/secrets/token", &secret) == nil && secret.Data["token"] != nil
	})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(secret.Data["ca.crt"])
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}}
	return func(url string) error {
		request, err := http.NewRequestWithContext(r.Context(), http.MethodGet, url+"/apis", nil)
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+string(secret.Data["token"]))
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		if response.StatusCode != http.StatusOK {
			err = errors.New(response.Status)
		}
		return errors.Join(err, response.Body.Close())
	}
}
