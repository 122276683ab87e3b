package etcd

import (
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestWhichEtcdFoundsAClusterOfItsOwn(t *testing.T) {
	empty, tried, full := t.TempDir(), t.TempDir(), t.TempDir()
	for _, folder := range []string{filepath.Join(tried, "member", "snap"), filepath.Join(full, "member", "wal")} {
		if err := os.MkdirAll(folder, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	const alone, all = "--initial-cluster=cp-1=https://192.0.2.11:2380", "--initial-cluster=cp-1=https://192.0.2.11:2380,cp-2=https://192.0.2.12:2380"
	for name, tt := range map[string]struct {
		data  string
		flags []string
		want  bool
	}{
		"kubeadm's first node":            {empty, []string{alone}, true},
		"of a variable":                   {empty, []string{"--initial-cluster=$(NODE_NAME)=https://$(HOST_IP):2380"}, true},
		"told of nobody":                  {empty, nil, true},
		"on a folder that is to be made":  {filepath.Join(empty, "data"), []string{alone}, true},
		"after a try that failed":         {tried, []string{alone}, true},
		"with data":                       {full, []string{alone}, false},
		"told that there is a cluster":    {empty, []string{alone, "--initial-cluster-state=existing"}, false},
		"told of another member":          {empty, []string{all}, false},
		"told by DNS":                     {empty, []string{"--discovery-srv=example.com"}, false},
		"told by a file":                  {empty, []string{"--config-file=/etc/etcd.yaml"}, false},
		"with data that are not the host": {"", []string{alone}, false},
	} {
		t.Run(name, func(t *testing.T) {
			pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "etcd", Image: "registry.k8s.io/etcd:3.7.3-0",
				Command: append([]string{"etcd", "--data-dir=/var/lib/etcd"}, tt.flags...)}}}}
			if tt.data != "" {
				pod.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "data", MountPath: "/var/lib/etcd"}}
				pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: tt.data}}}}
			}
			if got := WouldBootstrapCluster(pod); got != tt.want {
				t.Errorf("got %t", got)
			}
		})
	}
	if WouldBootstrapCluster(&corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "web", Image: "web:1"}}}}) {
		t.Error("a Pod without etcd does")
	}
}
