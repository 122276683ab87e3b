package etcddata

import (
	"strings"
	"testing"

	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

func TestMergeEtcdProgram(t *testing.T) {
	digests := strings.NewReplacer("ROOT", configmap.Root, "AAA", strings.Repeat("a", 64), "BBB", strings.Repeat("b", 64),
		"CCC", strings.Repeat("c", 64), "DDD", strings.Repeat("d", 64))
	parse := func(text string) render.Manifest {
		t.Helper()
		manifest, err := render.Parse("etcd.yaml", []byte("apiVersion: v1\nkind: Pod\n"+digests.Replace(text)))
		if err != nil {
			t.Fatal(err)
		}
		return manifest
	}
	old := parse(`
metadata: {name: etcd, annotations: {perch/volumes: AAA CCC}}
spec:
  futureField: 9007199254740993
  containers:
  - name: etcd
    image: etcd:3.6.16
    command: [etcd]
    args: [--experimental-x]
    readinessProbe: {httpGet: {port: 2381, path: /readyz}}
    volumeMounts: [{name: config, mountPath: /config}, {name: obsolete, mountPath: /obsolete}]
  - {name: exporter, image: "exporter:1", volumeMounts: [{name: exporter, mountPath: /c}]}
  volumes:
  - {name: config, hostPath: {path: ROOT/AAA}}
  - {name: obsolete, hostPath: {path: /obsolete}}
  - {name: exporter, hostPath: {path: ROOT/CCC}}
`)
	upgraded := parse(`
metadata: {name: etcd, labels: {new: label}, annotations: {perch/volumes: BBB DDD}}
spec:
  containers:
  - name: etcd
    image: etcd:3.7.3
    command: [etcd, --x]
    env: [{name: ETCD_Y, value: "1"}]
    readinessProbe: {httpGet: {port: 2381, path: /typo}}
    volumeMounts: [{name: config, mountPath: /config}, {name: added, mountPath: /added}]
  - {name: exporter, image: "exporter:2", volumeMounts: [{name: exporter, mountPath: /c}, {name: cache, mountPath: /cache}]}
  volumes:
  - {name: config, hostPath: {path: ROOT/BBB}}
  - {name: added, hostPath: {path: /added}}
  - {name: exporter, hostPath: {path: ROOT/DDD}}
  - {name: cache, emptyDir: {}}
`)
	want := parse(`
metadata: {name: etcd, annotations: {perch/volumes: BBB CCC}}
spec:
  futureField: 9007199254740993
  containers:
  - name: etcd
    image: etcd:3.7.3
    command: [etcd, --x]
    env: [{name: ETCD_Y, value: "1"}]
    readinessProbe: {httpGet: {port: 2381, path: /readyz}}
    volumeMounts: [{name: config, mountPath: /config}, {name: added, mountPath: /added}]
  - {name: exporter, image: "exporter:1", volumeMounts: [{name: exporter, mountPath: /c}]}
  volumes:
  - {name: config, hostPath: {path: ROOT/BBB}}
  - {name: added, hostPath: {path: /added}}
  - {name: exporter, hostPath: {path: ROOT/CCC}}
`)

	t.Run("only the etcd container's program and its volumes come from the upgraded Pod", func(t *testing.T) {
		got, err := mergeEtcdProgram(old, upgraded)
		if err != nil || got.Digest != want.Digest {
			t.Errorf("got (%v):\n%s\nwant:\n%s", err, got.Content(), want.Content())
		}
	})
	t.Run("a Pod in which nothing else differs keeps its digest, and so does not restart", func(t *testing.T) {
		got, err := mergeEtcdProgram(upgraded, upgraded)
		if err != nil || got.Digest != upgraded.Digest {
			t.Errorf("got (%v):\n%s\nwant:\n%s", err, got.Content(), upgraded.Content())
		}
	})
}
