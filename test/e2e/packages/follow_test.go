//go:build package

package packages

import (
	"fmt"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/testing/agenttest"
	"github.com/perch-gitops/perch/test/framework/node"
)

// configuration is the packaged default with what an administrator sets. The password is systemd's to hand over.
const configuration = agenttest.Header + `source:
  url: %s
  schedule: "@every %s"
  jitter: 100ms
  auth: {tokenFile: token, caFile: /etc/perch/ca.crt}
health: {deadline: 90s, soak: 3s}
etcd: {allowBootstrap: true}
metrics: {textfile: /var/lib/prometheus/node-exporter/perch.prom}
`

const credential = "[Service]\nLoadCredential=token:/etc/perch/token\n"

// plainCredential resolves the same name without LoadCredential=, which fails with systemd 247: that version mounts the
// directory of the credentials for ExecCondition= before it has created it.
const plainCredential = "[Service]\nEnvironment=CREDENTIALS_DIRECTORY=/etc/perch\n"

const etcdPod = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system, labels: {component: etcd}}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.7.3-0
    imagePullPolicy: IfNotPresent
    command: [etcd, --data-dir=/data, "--listen-metrics-urls=http://127.0.0.1:2381", --snapshot-count=10000]
    readinessProbe: {httpGet: {host: 127.0.0.1, port: 2381, path: /readyz}, periodSeconds: 1}
    volumeMounts: [{name: data, mountPath: /data}]
  volumes: [{name: data, hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}}]
`

// webPod is no root, and starts once it has read a file as a member of its group: the agent may give files to nobody.
const webPod = `apiVersion: v1
kind: Pod
metadata: {name: web, namespace: kube-system}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 5
  securityContext: {runAsUser: 1000, runAsGroup: 1000, fsGroup: 3000}
  containers:
  - name: app
    image: perch.test/app:1
    imagePullPolicy: IfNotPresent
    command: [app, "--listen=:8080", --note=1]
    startupProbe: {exec: {command: [app, --read=/files/text]}, periodSeconds: 1, timeoutSeconds: 10}
    readinessProbe: {httpGet: {port: 8080, path: /readyz}, periodSeconds: 1}
    volumeMounts: [{name: files, mountPath: /files}]
  volumes: [{name: files, configMap: {name: files, defaultMode: 0400}}]
`

// followed: the first push.
func followed(r *rig) {
	r.write("/etc/perch/ca.crt", r.git.ca, 0o644)
	r.write("/etc/perch/token", *r.git.token.Load()+"\n", 0o600)
	dropIn := credential
	if r.release == node.Debian11 {
		dropIn = plainCredential
	}
	r.write("/etc/systemd/system/perch.service.d/token.conf", dropIn, 0o644)
	r.write("/etc/perch/perch.yaml", fmt.Sprintf(configuration, r.git.url, "2s"), 0o644)
	r.do("mkdir", "-p", "/var/lib/prometheus/node-exporter") // as the package prometheus-node-exporter makes it
	r.git.Write("perch.yaml", "apiVersion: perch/v1alpha1\nkind: Fleet\noverlays:\n- path: node\n  nodeNames: [perch-1]\n")
	r.git.Write("node/kustomization.yaml", "configMapGenerator: [{name: files, namespace: kube-system, literals: [text=hello]}]\nresources: [etcd.yaml, web.yaml]\n")
	r.git.Write("node/etcd.yaml", etcdPod)
	r.git.Write("node/web.yaml", webPod)
	first := r.git.CommitAll("etcd and a server")

	r.enable()
	r.until(time.Minute, "the first push is confirmed", func() bool { return r.confirmed(first) })
	r.wantPods("etcd", "web")
	r.until(time.Minute, "node_exporter has its metrics", func() bool {
		return strings.Contains(r.read("/var/lib/prometheus/node-exporter/perch.prom"), "perch_")
	})
	r.commit = first
}

// enable: as perch says it everywhere. Where a package enables no service that has to be configured first, it would else be gone after a reboot
// (Fedora's packaging guidelines, "Default Services"; the rpm asks the machine's presets).
func (r *rig) enable() {
	r.Helper()
	const presets = "/etc/systemd/system-preset/00-as-fedora.preset"
	r.write(presets, "disable *\n", 0o644)
	r.do("systemctl", "preset", "perch")
	r.wantProperties("perch", map[string]string{"UnitFileState": "disabled"})
	r.do("rm", presets)
	r.do("systemctl", "enable", "--now", "perch")
	r.wantProperties("perch", map[string]string{"UnitFileState": "enabled", "ActiveState": "active", "SubState": "running"})
}

// changed: a good push and a bad one.
func changed(r *rig) {
	before := r.lives()
	r.git.Edit("node/etcd.yaml", "--snapshot-count=10000", "--snapshot-count=20000")
	good := r.git.CommitAll("etcd: fewer snapshots")
	r.until(time.Minute, "the change of etcd is confirmed", func() bool { return r.confirmed(good) })
	after := r.lives()
	if after["etcd"].uid == before["etcd"].uid || after["web"] != before["web"] {
		r.Errorf("the Pods were %v, and are %v: want another etcd and nothing else", before, after)
	}

	r.git.Edit("node/web.yaml", "--note=1", "--no-such-flag=1")
	bad := r.git.CommitAll("web: a flag that is not there")
	r.until(2*time.Minute, "the bad push is rolled back", func() bool { return r.rejected(bad) })
	if !r.confirmed(good) {
		r.Errorf("the node is not back at %s: %+v", good, r.status())
	}
	if now := r.lives(); now["etcd"] != after["etcd"] {
		r.Errorf("etcd was %v, and is %v", after["etcd"], now["etcd"])
	}
	r.commit = r.git.Revert()
	r.until(time.Minute, "the revert is confirmed", func() bool { return r.confirmed(r.commit) })
}
