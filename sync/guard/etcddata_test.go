package guard

import (
	"fmt"
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
	"github.com/perch-gitops/perch/render/configmap"
)

// etcdPod describes a manifest. Empty fields have the values that kubeadm writes.
type etcdPod struct {
	name, command, container, mount, volume, spec string
	// config is the content of a ConfigMap that is mounted at /config/file.
	config string
}

func (p etcdPod) manifests(t *testing.T) render.Manifests {
	t.Helper()
	withDefault := func(value *string, fallback string) {
		if *value == "" {
			*value = fallback
		}
	}
	withDefault(&p.name, "etcd")
	withDefault(&p.command, "etcd, --name=cp-1, --data-dir=/var/lib/etcd")
	withDefault(&p.mount, "mountPath: /var/lib/etcd")
	withDefault(&p.volume, "hostPath: {path: /var/lib/etcd}")
	config := configmap.Directory{Files: []configmap.File{{Path: "file", Data: []byte(p.config)}}}
	manifest, err := render.Parse(p.name+".yaml", fmt.Appendf(nil, `apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: kube-system}
spec:
  %s
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.6.11-0
    command: [%s]
    %s
    volumeMounts: [{name: data, %s}, {name: config, mountPath: /config}, {name: wal, mountPath: /wal}]
  volumes: [{name: data, %s}, {name: config, hostPath: {path: %s}}, {name: wal, hostPath: {path: /mnt/wal}}]
`, p.name, p.spec, p.command, p.container, p.mount, p.volume, config.Path()))
	if err != nil {
		t.Fatal(err)
	}
	manifest.Volumes = []configmap.Directory{config}
	return render.Manifests{manifest}
}

func TestCheck_RefusesToForceANewEtcdCluster(t *testing.T) {
	const member = "etcd, --data-dir=/var/lib/etcd"
	const withConfig = "etcd, --config-file=/config/file"
	for name, test := range map[string]struct {
		before, after etcdPod
		isRefused     bool
	}{
		"a flag":                     {after: etcdPod{command: member + ", --force-new-cluster"}, isRefused: true},
		"a flag with one dash":       {after: etcdPod{command: member + ", -force-new-cluster=1"}, isRefused: true},
		"a flag with a variable":     {after: etcdPod{command: member + `, "--force-new-cluster=$(FORCE)"`}, isRefused: true},
		"an argument":                {after: etcdPod{container: "args: [--force-new-cluster=true]"}, isRefused: true},
		"the environment":            {after: etcdPod{container: `env: [{name: ETCD_FORCE_NEW_CLUSTER, value: "true"}]`}, isRefused: true},
		"a condition in a script":    {after: etcdPod{command: `sh, -c, "[ -e /x ] && set -- --force-new-cluster; exec etcd --data-dir=/var/lib/etcd"`}, isRefused: true},
		"an init container":          {after: etcdPod{spec: "initContainers: [{name: init, image: i, command: [etcd, --force-new-cluster]}]"}, isRefused: true},
		"a configuration file":       {after: etcdPod{command: withConfig, config: "data-dir: /var/lib/etcd\nforce-new-cluster: true\n"}, isRefused: true},
		"a JSON configuration file":  {after: etcdPod{command: withConfig, config: `{"data-dir": "/var/lib/etcd", "force-new-cluster": true}`}, isRefused: true},
		"a flag that is off":         {after: etcdPod{command: member + ", --force-new-cluster=false"}},
		"a variable that is empty":   {after: etcdPod{container: `env: [{name: ETCD_FORCE_NEW_CLUSTER, value: ""}]`}},
		"a key that is off":          {after: etcdPod{command: withConfig, config: "data-dir: /var/lib/etcd\r\nforce-new-cluster: false\r\n"}},
		"a comment":                  {after: etcdPod{command: withConfig, config: "data-dir: /var/lib/etcd\n# force-new-cluster: true\n"}},
		"a flag that was there":      {before: etcdPod{command: member + ", --force-new-cluster"}, after: etcdPod{command: member + ", --force-new-cluster, --x"}},
		"a flag that is switched on": {before: etcdPod{command: member + ", --force-new-cluster=false"}, after: etcdPod{command: member + ", --force-new-cluster"}, isRefused: true},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			if test.isRefused {
				want = []string{"kube-system/etcd 3.6.11 with --force-new-cluster"}
			}
			objects(t, Change{Before: test.before.manifests(t), After: test.after.manifests(t)}, nodeselect.EtcdQuorum, want...)
		})
	}
}

func TestCheck_RefusesAnotherPlaceForEtcdData(t *testing.T) {
	const withConfig = "etcd, --config-file=/config/file"
	for name, test := range map[string]struct {
		before, after etcdPod
		// wantPlace is empty if the change is accepted.
		wantPlace string
	}{
		"another host path":      {after: etcdPod{volume: "hostPath: {path: /mnt/etcd}"}, wantPlace: "/mnt/etcd"},
		"a subdirectory":         {after: etcdPod{command: "etcd, --data-dir=/var/lib/etcd/new"}, wantPlace: "/var/lib/etcd/new"},
		"a subPath":              {after: etcdPod{mount: "mountPath: /var/lib/etcd, subPath: new"}, wantPlace: "/var/lib/etcd/new"},
		"a subPathExpr":          {after: etcdPod{mount: `mountPath: /var/lib/etcd, subPathExpr: "$(NODE)"`}, wantPlace: "/var/lib/etcd/$(NODE)"},
		"a path outside a mount": {after: etcdPod{command: "etcd, --data-dir=/mnt/etcd"}, wantPlace: "the Pod's temporary storage"},
		"another mount path":     {after: etcdPod{mount: "mountPath: /data"}, wantPlace: "the Pod's temporary storage"},
		"an emptyDir":            {after: etcdPod{volume: "emptyDir: {}"}, wantPlace: "the Pod's temporary storage"},
		"no --data-dir":          {after: etcdPod{command: "etcd, --name=cp-1"}, wantPlace: "cp-1.etcd"},
		"a separate WAL":         {after: etcdPod{container: "args: [--wal-dir=/wal]"}, wantPlace: "/var/lib/etcd with its WAL in /mnt/wal"},
		"a renamed Pod":          {after: etcdPod{name: "main", volume: "hostPath: {path: /mnt/etcd}"}, wantPlace: "/mnt/etcd"},
		"a file that hides the flags": {
			after:     etcdPod{command: withConfig + ", --data-dir=/var/lib/etcd", config: "name: cp-1\n"},
			wantPlace: "cp-1.etcd",
		},
		"a file on the node": {
			after:     etcdPod{command: "etcd, --config-file=/wal/etcd.yaml"},
			wantPlace: "a directory that a script or configuration file selects",
		},
		"another name for the default directory": {
			before:    etcdPod{command: "etcd, --name=a", container: "workingDir: /var/lib/etcd"},
			after:     etcdPod{command: "etcd, --name=b", container: "workingDir: /var/lib/etcd"},
			wantPlace: "/var/lib/etcd/b.etcd",
		},
		"the same place at another mount path": {after: etcdPod{command: "etcd, --data-dir=/data/", mount: "mountPath: /data"}},
		"the same place below a wider mount":   {after: etcdPod{mount: "mountPath: /var/lib", volume: "hostPath: {path: /var/lib/}"}},
		"the same place in the environment":    {after: etcdPod{command: "etcd", container: "env: [{name: ETCD_DATA_DIR, value: /var/lib/etcd}]"}},
		"the same place in a file":             {after: etcdPod{command: withConfig, config: "data-dir: /var/lib/etcd\n"}},
		"the default place of the WAL":         {after: etcdPod{container: "args: [--wal-dir=/var/lib/etcd/member/wal]"}},
		"a member that had no lasting data":    {before: etcdPod{volume: "emptyDir: {}"}},
	} {
		t.Run(name, func(t *testing.T) {
			after := test.after.manifests(t)
			var want []string
			if test.wantPlace != "" {
				want = []string{after[0].String() + " 3.6.11 with its data in " + test.wantPlace}
			}
			objects(t, Change{Before: test.before.manifests(t), After: after}, nodeselect.EtcdQuorum, want...)
			objects(t, Change{Stopped: test.before.manifests(t), After: after}, nodeselect.EtcdQuorum, want...)
		})
	}
}
