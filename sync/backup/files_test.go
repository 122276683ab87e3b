package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/render/configmap"
	"github.com/perch-gitops/perch/sync/manifestdir"
	"github.com/perch-gitops/perch/sync/volumes"
)

const serverManifest = `apiVersion: v1
kind: Pod
metadata: {name: kube-apiserver}
spec:
  containers:
  - name: kube-apiserver
    image: kube-apiserver:v1.37.2
    command:
    - kube-apiserver
    - --client-ca-file=/k8s/ca.crt
    - --service-account-key-file
    - /k8s/sa.pub
    - --tls-sni-cert-key=/k8s/sni.pem,/k8s/sni.private:example.com
    - --admission-control-config-file=/k8s/admission.yaml
    - --audit-log-path=/k8s/audit.log
    - --audit-policy-file=/k8s/huge.yaml
    - --token-auth-file=/k8s/pipe
    - --oidc-ca-file=/k8s/missing.crt
    - --tracing-config-file=/in/the/image.yaml
    - --cert-dir=/k8s
    volumeMounts: [{name: host, mountPath: /k8s}, {name: files, mountPath: /files}]
  volumes:
  - {name: host, hostPath: {path: %s/host}}
  - {name: files, hostPath: {path: %s/abc}}
`

func TestManager_CollectsTheFilesThatPodsUse(t *testing.T) {
	dir := t.TempDir()
	wanted := map[string]string{
		"manifests/kube-apiserver.yaml": fmt.Sprintf(serverManifest, dir, configmap.Root),
		"host/admission.yaml":           "plugins: [{configuration: {kubeConfigFile: /k8s/webhook/kubeconfig}}]\r\n",
		"host/webhook/kubeconfig":       "users: [{user: {client-key: client.key}}]\nloop: /k8s/admission.yaml",
	}
	for _, name := range []string{"host/ca.crt", "host/ca.key", "host/sa.pub", "host/sa.key", "host/sni.pem", "host/sni.private", "host/unnamed.key", "host/webhook/client.key", "volumes/abc/sub/secret"} {
		wanted[name] = "content of " + name
	}
	others := map[string]string{"host/audit.log": "x", "unmounted.key": "x", "volumes/def/old": "x", "host/huge.yaml": strings.Repeat("x", maxFileBytes+1)}
	for _, files := range []map[string]string{wanted, others} {
		for name, content := range files {
			path := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := syscall.Mkfifo(filepath.Join(dir, "host/pipe"), 0o600); err != nil {
		t.Fatal(err)
	}
	m := &Manager{ManifestDir: filepath.Join(dir, "manifests"), Volumes: volumes.New(filepath.Join(dir, "volumes"))}
	scan, err := manifestdir.New(m.ManifestDir).Scan()
	if err != nil {
		t.Fatal(err)
	}

	files := m.collectFiles(t.Context(), scan.Pods())
	for _, file := range files.list {
		name := strings.Replace(strings.TrimPrefix(file.Path, dir+"/"), configmap.Root, "volumes", 1)
		if content, isWanted := wanted[name]; !isWanted || content != string(file.Data) {
			t.Errorf("unexpected file %s: %.40q", file.Path, file.Data)
		}
		delete(wanted, name)
	}
	if len(wanted) > 0 {
		t.Errorf("missing files: %v", wanted)
	}
	if want := []string{dir + "/host/huge.yaml (it exceeds 4 MiB)"}; !slices.Equal(files.omitted, want) {
		t.Errorf("omitted = %q, want %q", files.omitted, want)
	}
}
