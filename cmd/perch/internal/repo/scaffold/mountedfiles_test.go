package scaffold

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

const balancer = `apiVersion: v1
kind: Pod
metadata: {name: haproxy, namespace: kube-system}
spec:
  containers:
  - name: haproxy
    image: example.com/haproxy:3
    volumeMounts:
    - {name: config, mountPath: /usr/local/etc/haproxy/haproxy.cfg, readOnly: true}
    - {name: errors, mountPath: /errors, readOnly: true}
    - {name: peers, mountPath: /peers, readOnly: true}
    - {name: log, mountPath: /log}
    - {name: certs, mountPath: /certs, readOnly: true}
  volumes:
  - {name: config, hostPath: {path: DIR/haproxy.cfg, type: File}}
  - {name: errors, hostPath: {path: DIR/errors}}
  - {name: peers, hostPath: {path: DIR/peers.conf}}
  - {name: log, hostPath: {path: DIR/haproxy.log, type: FileOrCreate}}
  - {name: certs, hostPath: {path: DIR/errors, type: DirectoryOrCreate}}
`

func TestFilesThatPodsMountBecomeConfigMaps(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"haproxy.cfg": "global\n", "errors/503.http": "HTTP/1.0 503\n", "errors/504.http": "HTTP/1.0 504 ${node.name} $${a}\n", "errors/505.http": "", "peers.conf": "stats auth admin:hunter2\n", "haproxy.log": "started\n",
		"manifests/haproxy.yaml": strings.ReplaceAll(balancer, "DIR", dir),
	} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		put(t, dir, name, text)
		chmod(t, filepath.Join(dir, name), 0o644)
	}
	chmod(t, filepath.Join(dir, "errors"), 0o755)
	manifests, node := manifestsIn(t, filepath.Join(dir, "manifests"), "cp-1"), nodeselect.Node{Name: "cp-1"}
	mounted := FindMountedFiles(manifests)
	var names []string
	for _, f := range mounted {
		names = append(names, strings.TrimPrefix(f.Path, dir+"/")+" "+strings.TrimPrefix(f.SecretReason, dir+"/"))
	}
	if want := []string{"haproxy.cfg ", "errors ", "peers.conf peers.conf: contains a password in a configuration"}; !slices.Equal(names, want) {
		t.Fatalf("found %q", names)
	}
	r, err := importOne(t.Context(), nil, node.Name, manifests)
	if err == nil {
		err = r.AddFiles(t.Context(), mounted)
	}
	if err != nil {
		t.Fatal(err)
	}
	folder := filepath.Join(t.TempDir(), "fleet")
	if err := r.Write(folder); err != nil {
		t.Fatal(err)
	}
	wantNoChange(t, folder, "cp-1", filepath.Join(dir, "manifests"))

	files := filesOf(t, folder)
	if !strings.Contains(files["components/files/kustomization.yaml"], "#   "+filesComponentEntry+"\n") {
		t.Errorf("it does not say how to use it:\n%s", files["components/files/kustomization.yaml"])
	}
	put(t, folder, baseFile, files[baseFile]+filesComponentEntry+"\n")
	pod := rendered(t, folder, "cp-1").Of("haproxy.yaml")
	if found := contents(*pod); !slices.Equal(found, []string{"haproxy.cfg=global\n", "503.http=HTTP/1.0 503\n", "504.http=HTTP/1.0 504 ${node.name} $${a}\n", "505.http="}) {
		t.Errorf("the Pod mounts %q", found)
	}
	if mount := pod.Pod.Spec.Containers[0].VolumeMounts[0]; mount.SubPath != "haproxy.cfg" || mount.MountPath != "/usr/local/etc/haproxy/haproxy.cfg" {
		t.Errorf("it mounts %+v", mount)
	}

	put(t, dir, "haproxy.cfg", "defaults\n") // as on another node
	if other := FindConflictingFiles(os.DirFS(folder), FindMountedFiles(manifests)); len(other) != 1 || other[0].Path != dir+"/haproxy.cfg" {
		t.Errorf("different are %v", other)
	}
}

// contents are the files that a Pod mounts in place of ConfigMaps.
func contents(m render.Manifest) (all []string) {
	for _, folder := range m.Volumes {
		for _, file := range folder.Files {
			all = append(all, file.Path+"="+string(file.Data))
		}
	}
	return all
}
