package scripts

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
)

// Each of releasedBackupDirs holds an encrypted backup that a released commit took of a real etcd, the description inside
// it, and its key. They stand for the backups that users have stored, so they must never be written again. All keys in them
// were made for the fixtures and protect nothing.
var releasedBackupDirs = []string{
	"testdata/backup-dc98d2ca", "testdata/backup-eb4a26a3", "testdata/backup-3fa302b7", "testdata/backup-bc21bfa1",
	"testdata/backup-80940664", "testdata/backup-6225578a", "testdata/backup-5a0ddb4b", "testdata/backup-257af064",
}

// backupNodeConfig keeps perch away from a real kubelet on the machine. The test replaces WORK and KUBELET.
const backupNodeConfig = agenttest.Header + `source: {url: WORK/fleet}
node: {name: cp-1}
kubelet:
  config: WORK/kubelet.yaml
  flags: []
  rootDir: WORK/kubelet
  kubeconfig: WORK/kubelet.conf
  staticPodPath: WORK/manifests
  nodeIP: 127.0.0.1
  healthz: KUBELET/healthz
  restart: []
runtime: {endpoint: "unix://WORK/runtime.sock"}
state: {dir: WORK/state, volumes: WORK/volumes}
`

// backupKubeletConfig reserves no disk space, so that the backup is also unpacked on a disk that is nearly full.
const backupKubeletConfig = `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
evictionHard: {nodefs.available: 0%}
`

// On a node without an etcd manifest, perch etcd verify decrypts the backup, checks every hash and opens the database,
// and then skips the drill. A backup that it cannot read fails instead.
func TestEtcdVerify_ReadsReleasedBackup(t *testing.T) {
	t.Parallel()
	for _, dir := range releasedBackupDirs {
		t.Run(filepath.Base(dir), func(t *testing.T) { verifyReleasedBackup(t, dir) })
	}
}

func verifyReleasedBackup(t *testing.T, fixture string) {
	work := t.TempDir()
	kubelet := httptest.NewServer(http.NotFoundHandler())
	defer kubelet.Close()
	config := strings.NewReplacer("WORK", work, "KUBELET", kubelet.URL).Replace(backupNodeConfig)
	err := errors.Join(
		os.CopyFS(work, os.DirFS(fixture)),
		os.Chmod(filepath.Join(work, "identity.txt"), 0o600),
		os.Mkdir(filepath.Join(work, "manifests"), 0o700),
		os.WriteFile(filepath.Join(work, "kubelet.yaml"), []byte(backupKubeletConfig), 0o600),
		os.WriteFile(filepath.Join(work, "agent.yaml"), []byte(config), 0o600),
	)
	if err != nil {
		t.Fatal(err)
	}

	var stderr bytes.Buffer
	verify := exec.CommandContext(t.Context(), filepath.Join(buildPerch(t), "perch"), "--config", filepath.Join(work, "agent.yaml"),
		"etcd", "verify", filepath.Join(work, "sample.tar.zst.age"), "--identity", filepath.Join(work, "identity.txt"), "-o", "json")
	verify.Stderr = &stderr
	stdout, err := verify.Output()
	if verify.ProcessState.ExitCode() != 4 {
		t.Fatalf("got %v, want exit code 4:\n%s%s", err, stdout, &stderr)
	}

	description, err := os.ReadFile(filepath.Join(fixture, "description.json"))
	if err != nil {
		t.Fatal(err)
	}
	var got, wantDescription any
	if err := errors.Join(json.Unmarshal(stdout, &got), json.Unmarshal(description, &wantDescription)); err != nil {
		t.Fatal(err)
	}
	if !containsJSON(got, map[string]any{"verdict": "Skipped", "description": wantDescription}) {
		t.Errorf("got\n%s\nwant the verdict Skipped and the description\n%s", stdout, description)
	}
}

// containsJSON reports whether two decoded JSON values are equal, except that objects in got may have additional fields.
func containsJSON(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, isObject := got.(map[string]any)
		for name, value := range want {
			if !containsJSON(object[name], value) {
				return false
			}
		}
		return isObject
	case []any:
		list, isList := got.([]any)
		return isList && slices.EqualFunc(list, want, containsJSON)
	default:
		return got == want
	}
}
