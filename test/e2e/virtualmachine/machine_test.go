//go:build vm

// Package virtualmachine tests the deb on an emulated Debian 13 machine.
package virtualmachine

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/sync/status"
	"github.com/perch-gitops/perch/test/framework/node"
	"github.com/perch-gitops/perch/test/framework/vm"
)

const (
	repository  = "/srv/fleet"
	manifestDir = "/etc/kubernetes/manifests"
	volumesDir  = "/etc/kubernetes/perch/volumes"
)

const etcdManifest = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: ` + node.Etcd37 + `
    command:
    - etcd
    - --name=cp-1
    - --data-dir=/var/lib/etcd
    - --listen-client-urls=http://127.0.0.1:2379
    - --advertise-client-urls=http://127.0.0.1:2379
    - --listen-peer-urls=http://127.0.0.1:2380
    - --initial-advertise-peer-urls=http://127.0.0.1:2380
    - --initial-cluster=cp-1=http://127.0.0.1:2380
    readinessProbe: {httpGet: {host: 127.0.0.1, port: 2379, path: /readyz}, periodSeconds: 3, timeoutSeconds: 15}
    volumeMounts: [{name: data, mountPath: /var/lib/etcd}]
  volumes: [{name: data, hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}}]
`

const appManifest = `apiVersion: v1
kind: Pod
metadata: {name: app, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: app
    image: ` + node.App1 + `
    command: [app]
    readinessProbe: {httpGet: {host: 127.0.0.1, port: 8080, path: /readyz}, periodSeconds: 3, timeoutSeconds: 15}
    volumeMounts:
    - {name: license, mountPath: /license, readOnly: true}
  volumes:
  - {name: license, hostPath: {path: /etc/kubernetes/license, type: File}}
`

// machine is a virtual machine that runs static Pods, with a repository that has the same manifests.
type machine struct{ *vm.Machine }

// startMachine returns a machine that runs etcd and a small Pod. The package is installed, but not set up.
func startMachine(t *testing.T, options vm.Options) machine {
	t.Helper()
	deb := buildPackage(t)
	m := machine{vm.Start(t, options)}
	m.WriteFile("/etc/kubernetes/license", []byte("license"))
	for name, content := range map[string]string{"etcd.yaml": etcdManifest, "app.yaml": appManifest} {
		m.WriteFile(manifestDir+"/"+name, []byte(content))
		m.WriteFile(repository+"/node/"+name, []byte(content))
	}
	m.WriteFile(repository+"/node/kustomization.yaml", []byte("resources: [etcd.yaml, app.yaml]\n"))
	m.WriteFile(repository+"/perch.yaml", []byte("{apiVersion: perch/v1alpha1, kind: Fleet, overlays: [{path: node, nodeNames: [cp-1]}]}\n"))
	m.WriteFile("/root/perch.deb", deb)
	m.Run("dpkg -i /root/perch.deb; echo 'health: {soak: 5s}' >> /etc/perch/perch.yaml; git init -q " + repository)
	m.commit("Adopt the node")
	m.Await("for port in 2379 8080; do : > /dev/tcp/127.0.0.1/$port; done")
	return m
}

func buildPackage(t *testing.T) []byte {
	t.Helper()
	dir := t.TempDir()
	testutil.In(t, "", "ARCHES=amd64").Run("../../../packaging/build.sh", dir).Want(0)
	files, err := filepath.Glob(filepath.Join(dir, "*.deb"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got the packages %q, %v; want one", files, err)
	}
	data, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// step runs a subtest on which the later ones depend.
func (m machine) step(name string, test func(t *testing.T)) {
	parent := m.T
	hasPassed := parent.Run(name, func(t *testing.T) {
		m.T = t
		test(t)
	})
	m.T = parent
	if !hasPassed {
		output, _ := m.Try("perch status; journalctl -u perch -n 40 -o cat; journalctl -u kubelet -n 15 -o cat") // It only explains the failure.
		parent.Fatal(output)
	}
}

func (m machine) setUp() string {
	m.T.Helper()
	return m.Run("perch setup --url " + repository + " --coordination none")
}

// commit also flushes the disks, so that a power cut can lose only what happens later.
func (m machine) commit(subject string) {
	m.T.Helper()
	m.Run(fmt.Sprintf("cd %s; git add -A; git commit -q -m %q; sync", repository, subject))
}

// edit replaces text in a manifest of the repository, and commits it.
func (m machine) edit(file, from, to string) {
	m.T.Helper()
	path := repository + "/node/" + file
	text := m.Run("cat " + path)
	if !strings.Contains(text, from) {
		m.T.Fatalf("%s lacks %q:\n%s", file, from, text)
	}
	m.WriteFile(path, []byte(strings.Replace(text, from, to, 1)))
	m.commit("Change " + file)
}

// setMessage commits a ConfigMap with one file, which the application mounts.
func (m machine) setMessage(message string) {
	m.T.Helper()
	m.WriteFile(repository+"/node/app.yaml", []byte(strings.Replace(appManifest, "  volumes:\n",
		"    - {name: settings, mountPath: /settings}\n  volumes:\n  - {name: settings, configMap: {name: settings}}\n", 1)))
	m.WriteFile(repository+"/node/kustomization.yaml", fmt.Appendf(nil,
		"resources: [etcd.yaml, app.yaml]\nconfigMapGenerator: [{name: settings, namespace: kube-system, literals: [message=%s]}]\n", message))
	m.commit("Set the message to " + message)
}

// findProcess returns the directory in /proc of the only process with a name.
func (m machine) findProcess(name string) string {
	m.T.Helper()
	found := strings.Fields(m.Run("grep -lsx " + name + " /proc/[0-9]*/comm || true")) // Other processes may end meanwhile.
	if len(found) != 1 {
		m.T.Fatalf("got the processes %q for %s, want one", found, name)
	}
	return filepath.Dir(found[0])
}

// wantMessage checks the file that the running application sees.
func (m machine) wantMessage(want string) {
	m.T.Helper()
	if got := m.Run("cat " + m.findProcess("app") + "/root/settings/message"); got != want {
		m.T.Errorf("the application has the message %q, want %q", got, want)
	}
}

func (m machine) status() (current status.Node) {
	m.T.Helper()
	if err := json.Unmarshal([]byte(m.Run("perch status -o json")), &current); err != nil {
		m.T.Fatal(err)
	}
	return current
}

// wantOutput runs a script, and checks whether it succeeds and what it prints. Line breaks in the output count as spaces.
func (m machine) wantOutput(script string, wantSuccess bool, want string) {
	m.T.Helper()
	output, err := m.Try(script)
	if (err == nil) != wantSuccess || !strings.Contains(strings.Join(strings.Fields(output), " "), want) {
		m.T.Fatalf("%s: %v, want success = %t and %q in:\n%s", script, err, wantSuccess, want, output)
	}
}
