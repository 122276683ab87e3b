package etcd

import (
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestMayBootstrapCluster_FailsClosed(t *testing.T) {
	empty, emptyWAL, parent := t.TempDir(), t.TempDir(), t.TempDir()
	full := filepath.Join(parent, "data")
	for _, dir := range []string{emptyWAL, full} {
		if err := os.MkdirAll(filepath.Join(dir, "member", "wal"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(full, "member", "wal", "0-0.wal"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	withFlags := func(flags ...string) []string { return append([]string{"etcd", "--data-dir=/data"}, flags...) }
	const existing = "--initial-cluster-state=existing"
	for name, tt := range map[string]struct {
		hostDir string
		command []string
		want    bool
	}{
		"the first member without data":        {empty, withFlags(), true},
		"one of several new members":           {empty, withFlags("--initial-cluster=a=http://a:2380,b=http://b:2380"), true},
		"discovery":                            {empty, withFlags("--discovery-srv=example.com"), true},
		"an empty WAL directory":               {emptyWAL, withFlags(), true},
		"data in a different directory":        {parent, withFlags(), true},
		"a configuration file overrides flags": {empty, withFlags(existing, "--config-file=/etc/etcd.yaml"), true},
		"a script without data":                {empty, []string{"/start.sh"}, true},
		"a joining member":                     {empty, withFlags(existing), false},
		"a member with data":                   {full, withFlags(), false},
		"a configuration file with data":       {parent, withFlags("--config-file=/etc/etcd.yaml"), false},
		"a script with data":                   {full, []string{"/start.sh"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{Spec: corev1.PodSpec{
				Containers: []corev1.Container{{
					Name:         "etcd",
					Image:        "registry.k8s.io/etcd:3.7.3-0",
					Command:      tt.command,
					VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}},
				}},
				Volumes: []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: tt.hostDir}}}},
			}}
			if got := MayBootstrapCluster(pod); got != tt.want {
				t.Errorf("got %t, want %t", got, tt.want)
			}
		})
	}
}
