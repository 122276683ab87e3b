package controlplane

import (
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestClient_UsesRemoteServer(t *testing.T) {
	kubeconfig := filepath.Join(t.TempDir(), "scheduler.conf")
	pod := &corev1.Pod{Spec: corev1.PodSpec{
		Containers: []corev1.Container{
			{Name: APIServer, Command: []string{APIServer, "--advertise-address=192.0.2.11"}},
			{Name: Scheduler, Command: []string{Scheduler, "--kubeconfig=/scheduler.conf"}, VolumeMounts: []corev1.VolumeMount{{Name: "config", MountPath: "/scheduler.conf"}}},
		},
		Volumes: []corev1.Volume{{Name: "config", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: kubeconfig}}}},
	}}
	server, _ := Find(pod, APIServer)
	scheduler, _ := Find(pod, Scheduler)
	for address, want := range map[string]bool{
		"https://192.0.2.11:6443":      false,
		"https://127.0.0.1:6443":       false,
		"https://CP-1:6443":            false,
		"":                             false,
		"https://192.0.2.10:6443":      true,
		"https://127.0.0.1:8443":       true,
		"https://api.example.com:6443": true,
	} {
		content := "current-context: a\ncontexts: [{name: a, context: {cluster: b}}]\nclusters: [{name: b, cluster: {server: '" + address + "'}}]\n"
		if err := os.WriteFile(kubeconfig, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := IsRemoteServer(ReadClientServer(pod, scheduler), server, "cp-1"); got != want {
			t.Errorf("server %q counts as remote: %t, want %t", address, got, want)
		}
	}
}
