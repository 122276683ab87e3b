//go:build e2e

package singlenode

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
	"github.com/perch-gitops/perch/test/framework/node"
)

func TestBackup_NewestEtcd(t *testing.T) {
	r, s := newBackupStage(t, node.Options{Name: "backup"})
	r.sub("GoodBackup", s.testGoodBackup)
	r.sub("StandardTools", s.testStandardTools)
	r.sub("ChangedByte", s.testChangedByte)
	r.sub("MissingKey", s.testMissingKey)
	r.sub("OwnEtcdutl", s.testOwnEtcdutl)
	r.sub("Restore", s.testRestore)
	r.sub("Schedule", s.testSchedule)
	r.sub("ChangeDuringDrill", s.testChangeDuringDrill)
}

func TestBackup_OldestEtcd(t *testing.T) {
	r, s := newBackupStage(t, node.Options{Name: "oldbackup", OldestStack: true})
	r.sub("GoodBackup", s.testGoodBackup)
	r.sub("ChangedByte", s.testChangedByte)
	r.sub("MissingKey", s.testMissingKey)
}

// backupStage is a node with an encrypted Secret, and with a backup of it.
type backupStage struct {
	*stage
	// path is the local backup, and encryptedCopy its copy in a directory.
	path, encryptedCopy string
	identity            string
}

func newBackupStage(t *testing.T, options node.Options) (*rig, *backupStage) {
	t.Helper()
	r, base := newStage(t, options)
	return r, addBackups(t, r, base)
}

// addBackups gives a stage a destination for its backups, and an encrypted Secret.
func addBackups(t *testing.T, r *rig, base *stage) *backupStage {
	t.Helper()
	s := &backupStage{stage: base, identity: filepath.Join(t.TempDir(), "key.txt")}
	r.runTool("", "age-keygen", "-o", s.identity)
	recipient := strings.TrimSpace(r.runTool("", "age-keygen", "-y", s.identity))
	r.reconfigure("state: {", "backup: {recipients: ["+recipient+"], destinations: [{directory: "+t.TempDir()+"}]}\nstate: {")
	r.sub("Adoption", func(r *rig) {
		r.useExample("secrets/encryption-at-rest", encryptionFolder)
		r.encryptBy("first")
		r.appendFlags("kube-apiserver", "--shutdown-watch-termination-grace-period=2s")
		s.goodCommit = r.pushed("Adopt the node and encrypt Secrets")
		r.start()
		r.until(10*time.Minute, "the first commit is confirmed", func() bool { return r.confirmed(s.goodCommit) })
		r.create("canary", "first")
	})
	return s
}

// runTool runs a program in dir, and returns its output.
func (r *rig) runTool(dir string, words ...string) string {
	r.Helper()
	return testutil.In(r, dir).Query(words[0], words[1:]...).Want(0)
}

// perchJSON runs perch with JSON output, decodes that into result, and returns the exit code.
func (r *rig) perchJSON(result any, args ...string) int {
	r.Helper()
	return testutil.In(r, "").Query(binary, append(args, "-o", "json", "--config", r.config)...).Decode(result).Code
}

func (s *backupStage) takeBackup(r *rig) {
	r.Helper()
	var result struct {
		Path            string
		Copies, Omitted []string
	}
	if code := r.perchJSON(&result, "etcd", "backup"); code != 0 || len(result.Copies) != 1 || len(result.Omitted) > 0 {
		r.Fatalf("perch etcd backup exited with %d: %+v", code, result)
	}
	s.path = result.Path
	s.encryptedCopy = result.Copies[0]
}

// wantDrill runs perch etcd verify, and checks its verdict and a part of its message.
func (r *rig) wantDrill(verdict, message string, args ...string) {
	r.Helper()
	var result struct{ Verdict, Message, Output string }
	began := time.Now()
	code := r.perchJSON(&result, append([]string{"etcd", "verify"}, args...)...)
	r.tl.Add("RESULT a drill after %.1f s: %+v", time.Since(began).Seconds(), result)
	wantCode := map[string]int{"Passed": 0, "Failed": 1, "Inconclusive": 4, "Skipped": 4}[verdict]
	if code != wantCode || result.Verdict != verdict || !strings.Contains(result.Message, message) {
		r.Errorf("perch etcd verify %q exited with %d: %+v; want %s with %q", args, code, result, verdict, message)
	}
}

// registerWebhook registers an admission webhook for every write, and returns the number of connections to it.
func (r *rig) registerWebhook() *atomic.Int64 {
	r.Helper()
	listener, err := (&net.ListenConfig{}).Listen(r.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		r.Fatal(err)
	}
	connections := &atomic.Int64{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			connections.Add(1)
			_ = conn.Close()
		}
	}()
	r.Cleanup(func() {
		_ = listener.Close()
		<-done
	})
	everything := []string{"*"}
	err = r.n.APICreate(r.Context(), webhooksPath, map[string]any{
		"metadata": map[string]string{"name": "observer"},
		"webhooks": []any{map[string]any{
			"name": "observer.example.com", "failurePolicy": "Ignore", "sideEffects": "None", "admissionReviewVersions": []string{"v1"},
			"clientConfig": map[string]string{"url": "https://" + listener.Addr().String()},
			"rules":        []any{map[string]any{"apiGroups": everything, "apiVersions": everything, "resources": everything, "operations": everything}},
		}},
	})
	if err != nil {
		r.Fatal(err)
	}
	return connections
}

const webhooksPath = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"

func (s *backupStage) testGoodBackup(r *rig) {
	// The webhook is in the backup, but no longer in the cluster, so only the drill could call it.
	connections := r.registerWebhook()
	r.until(time.Minute, "the real API server calls the webhook", func() bool { return connections.Load() > 0 })
	s.takeBackup(r)
	if err := r.n.APIDelete(r.Context(), webhooksPath+"/observer"); err != nil {
		r.Fatal(err)
	}
	r.untilEvery(3*time.Second, time.Minute, "the real API server has forgotten the webhook", func() bool { return connections.Swap(0) == 0 })

	checkControlPlane := s.watchControlPlane(r)
	pods := r.watchTemporaryPods(func() {
		r.wantDrill("Passed", "an API server read a Node and an object for each encryption key (1)", filepath.Base(s.encryptedCopy), "--identity", s.identity)
	})
	checkControlPlane()
	if count := connections.Load(); count > 0 {
		r.Errorf("the webhook got %d connections during the drill", count)
	}
	if len(pods) != 2 {
		r.Errorf("the drill ran %d Pods, want 2", len(pods))
	}
	for _, pod := range pods {
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			if c.Resources.Limits.Memory().IsZero() || !c.Resources.Requests.Memory().IsZero() {
				r.Errorf("container %s has the resources %v, want a memory limit and no request", c.Name, c.Resources)
			}
			command := strings.Join(c.Command, " ")
			// As in a rehearsal, the etcd that receives the samples has one loopback port, for a certificate that only perch has.
			if c.Name == "empty-etcd" && slices.Contains(c.Command, "--client-cert-auth") {
				command = strings.Replace(command, ",https://127.0.0.1:", "", 1)
			}
			if c.Command[0] != "kube-apiserver" && strings.Contains(command, "http") {
				r.Errorf("container %s may open a port: %s", c.Name, command)
			}
		}
	}
	if code, out := r.perch("etcd", "verify", s.encryptedCopy); code != 1 || !strings.Contains(out, "it is encrypted; pass the private key") {
		r.Errorf("without an identity, perch etcd verify exited with %d:\n%s", code, out)
	}
	for _, args := range [][]string{{"etcd", "status"}, {"etcd", "backups"}, {"status"}} {
		code, out := r.perch(args...)
		r.tl.Add("test   perch %s exits with %d:\n%s", strings.Join(args, " "), code, out)
		if want := map[string]string{"etcd status": "leader", "etcd backups": "yes", "status": "drill passed"}[strings.Join(args, " ")]; !strings.Contains(out, want) {
			r.Errorf("the output of perch %q lacks %q", args, want)
		}
	}
}

// watchTemporaryPods returns the temporary Pods as the kubelet has seen them while run was running.
func (r *rig) watchTemporaryPods(run func()) map[string]corev1.Pod {
	pods := map[string]corev1.Pod{}
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			all, _ := r.n.AllPods(r.Context()) // The next round asks again.
			for _, pod := range all {
				if pod.Namespace == node.RehearsalNamespace {
					pods[pod.Name] = pod
				}
			}
			select {
			case <-stop:
				return
			case <-time.After(200 * time.Millisecond):
			}
		}
	}()
	defer func() {
		close(stop)
		<-done
	}()
	run()
	return pods
}

// extractBackup opens the encrypted copy with standard tools, and returns the directory.
func (s *backupStage) extractBackup(r *rig) string {
	r.Helper()
	dir := r.TempDir()
	r.runTool(dir, "bash", "-o", "pipefail", "-c", `age -d -i "$1" "$2" | zstd -d | tar -x`, "bash", s.identity, s.encryptedCopy)
	return dir
}

func (r *rig) etcdutl() string {
	r.Helper()
	components, err := built.Components()
	if err != nil {
		r.Fatal(err)
	}
	return filepath.Join(components, "etcd-3.7", "etcdutl")
}

func (s *backupStage) testStandardTools(r *rig) {
	dir := s.extractBackup(r)
	r.runTool(dir, r.etcdutl(), "snapshot", "restore", "snapshot.db", "--data-dir=restored")
	var snapshot struct{ Revision int64 }
	var description struct {
		Commit, EncryptionConfig string
		Etcd                     struct{ Revision int64 }
	}
	for text, target := range map[string]any{r.runTool(dir, r.etcdutl(), "snapshot", "status", "-w", "json", "snapshot.db"): &snapshot, r.runTool(dir, "cat", "backup.json"): &description} {
		if err := json.Unmarshal([]byte(text), target); err != nil {
			r.Fatal(err)
		}
	}
	if description.Commit != s.goodCommit || description.Etcd.Revision != snapshot.Revision {
		r.Errorf("description = %+v, want commit %s and revision %d", description, s.goodCommit, snapshot.Revision)
	}
	files := []string{filepath.Join(r.n.ManifestDir, "etcd.yaml"), filepath.Join(r.n.ManifestDir, "kube-apiserver.yaml"), filepath.Join(r.n.KubeconfigDir, "scheduler.conf")}
	for _, name := range []string{"ca.crt", "ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key", "sa.pub", "sa.key"} {
		files = append(files, filepath.Join(r.n.PKI, name))
	}
	for _, file := range files {
		r.runTool(dir, "cmp", file, "files"+file)
	}
	if config := r.runTool(dir, "cat", "files"+description.EncryptionConfig); !strings.Contains(config, encodeKey("first")) {
		r.Errorf("the encryption configuration in the backup lacks the key:\n%s", config)
	}
}

func encodeKey(name string) string {
	return base64.StdEncoding.EncodeToString([]byte(encryptionKeys[name]))
}

// editFile replaces the content of a file, and returns the function that restores it.
func (r *rig) editFile(path string, edit func([]byte) []byte) (restore func()) {
	r.Helper()
	write := func(data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			r.Fatal(err)
		}
	}
	original, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	write(edit(bytes.Clone(original)))
	return func() { write(original) }
}

func flipMiddleByte(data []byte) []byte {
	data[len(data)/2] ^= 1
	return data
}

func (s *backupStage) testChangedByte(r *rig) {
	restore := r.editFile(s.encryptedCopy, flipMiddleByte)
	r.wantDrill("Failed", "it is damaged", s.encryptedCopy, "--identity", s.identity)
	restore()

	dir := s.extractBackup(r)
	snapshot := filepath.Join(dir, "snapshot.db")
	restore = r.editFile(snapshot, flipMiddleByte)
	repacked := filepath.Join(r.TempDir(), "repacked.tar.zst")
	r.runTool(dir, "tar", "--zstd", "-cf", repacked, ".")
	r.wantDrill("Failed", "hash mismatch", repacked)
	restore()

	// If the member's own data is damaged, the hash of its snapshot is right. Only reading the data shows that.
	r.editFile(snapshot, func(data []byte) []byte {
		database := data[:len(data)-sha256.Size]
		key := []byte("/registry/secrets/default/canary")
		database = bytes.ReplaceAll(database, append([]byte{0x0a, byte(len(key))}, key...), append([]byte{0xff, 0xff}, key...))
		sum := sha256.Sum256(database)
		return append(database, sum[:]...)
	})
	r.wantDrill("Failed", "the restored etcd exited", snapshot)

	restore = r.editFile(s.path, flipMiddleByte)
	r.wantDrill("Failed", "it is damaged")
	if _, out := r.perch("etcd", "backups"); strings.Contains(out, "yes") {
		r.Errorf("a backup that has failed its drill is still proven:\n%s", out)
	}
	restore()
}

func (s *backupStage) testMissingKey(r *rig) {
	// The running API server has read its configuration, and no agent repairs the file.
	config := strings.TrimSpace(r.runTool("", "grep", "-rl", "kind: EncryptionConfiguration", s.volumes+"/"))
	replace := func(old, replacement string) func() {
		return r.editFile(config, func(data []byte) []byte { return bytes.ReplaceAll(data, []byte(old), []byte(replacement)) })
	}
	restore := replace(encodeKey("first"), encodeKey("second"))
	r.wantDrill("Failed", "secrets that need the secretbox key first, and this node's API server cannot read them")
	restore()

	restore = replace("name: first", "name: other")
	r.wantDrill("Failed", "secrets that need the secretbox key first, but this node's API server lacks that")
	s.takeBackup(r)
	restore()
	r.wantDrill("Failed", "secrets that need the secretbox key first, but the encryption configuration in the backup lacks that")
	s.takeBackup(r)
}

func (s *backupStage) testOwnEtcdutl(r *rig) {
	setting := "etcdutl: " + r.etcdutl() + ", "
	r.reconfigure("etcd: {", "etcd: {"+setting)
	pods := r.watchTemporaryPods(func() { r.wantDrill("Passed", "an API server read a Node") })
	r.reconfigure(setting, "")
	for _, pod := range pods {
		if len(pod.Spec.InitContainers) > 0 && filepath.IsAbs(pod.Spec.InitContainers[0].Command[0]) {
			return
		}
	}
	r.Error("no Pod has run the configured program")
}

// backupStatus is the part of perch status -o json that describes backups.
type backupStatus struct {
	Etcd    *struct{ SizeBytes, QuotaBytes int64 }
	Backups struct {
		Local   struct{ Last *struct{ Name string } }
		Drill   *struct{ Backup, Verdict, Message string }
		Running *struct{ Drill string }
	}
}

func (r *rig) backupStatus() (status backupStatus) {
	r.Helper()
	r.perchJSON(&status, "status")
	return status
}

// forgetBackups makes both a backup and a drill due.
func (r *rig) forgetBackups() {
	r.Helper()
	if err := os.Remove(filepath.Join(r.state, "backups.json")); err != nil {
		r.Fatal(err)
	}
}

func (s *backupStage) testSchedule(r *rig) {
	r.forgetBackups()
	r.reconfigure("backup: {", `backup: {schedule: "@every 5s", retention: {count: 1}, `)
	if code, out := r.perch("hold", "--reason", "maintenance"); code != 0 {
		r.Fatalf("perch hold exited with %d:\n%s", code, out)
	}
	r.start()
	r.untilEvery(time.Second, 3*time.Minute, "the held node has run a drill", func() bool { return r.backupStatus().Backups.Drill != nil })
	status := r.backupStatus()
	drill := status.Backups.Drill
	if drill.Verdict != "Passed" || status.Etcd == nil || status.Etcd.QuotaBytes != 2<<30 {
		r.Errorf("drill = %+v, etcd = %+v; want a drill that has passed, and the default quota", drill, status.Etcd)
	}
	seen := map[string]bool{drill.Backup: true}
	r.untilEvery(time.Second, time.Minute, "two more backups are taken", func() bool {
		seen[r.backupStatus().Backups.Local.Last.Name] = true
		return len(seen) >= 3
	})
	r.stop()
	var list struct{ Backups []struct{ Name string } }
	r.perchJSON(&list, "etcd", "backups")
	var proven int
	for _, entry := range list.Backups {
		if strings.HasPrefix(entry.Name, drill.Backup) {
			proven++
		}
	}
	// The agent may have been stopped between storing a backup and pruning.
	if proven != 2 || len(list.Backups) < 4 || len(list.Backups) > 5 {
		r.Errorf("backups = %v, want the newest one and the proven %s in both places", list.Backups, drill.Backup)
	}
	if code, out := r.perch("release"); code != 0 {
		r.Fatalf("perch release exited with %d:\n%s", code, out)
	}
}

func (s *backupStage) testChangeDuringDrill(r *rig) {
	r.forgetBackups()
	r.start()
	r.until(time.Minute, "a drill is running", func() bool { return len(r.temporaryContainers()) > 0 })
	r.appendFlags("kube-scheduler", "--leader-elcet")
	r.pushed("Misspell a flag")
	if code, out := r.perch("sync", "--wait"); code != 4 || !strings.Contains(out, "unknown flag: --leader-elcet") {
		r.Errorf("perch sync --wait exited with %d, want a failed rehearsal:\n%s", code, out)
	}
	if drill := r.backupStatus().Backups.Drill; drill != nil {
		r.Errorf("the rehearsal has waited for the drill, or the drill has a result although it was interrupted: %+v", drill)
	}
}
