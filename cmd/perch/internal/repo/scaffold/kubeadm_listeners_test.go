package scaffold

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/controlplane"
)

func TestFindExtraArgs_KeepsTheListenersThatKubeadmWouldNotSet(t *testing.T) {
	for flag, want := range map[string]int{
		"--listen-metrics-urls=http://127.0.0.1:2381": 0,
		"--listen-metrics-urls=http://[::1]:2381":     0,
		"--listen-metrics-urls=http://127.0.0.1:9381": 1,
		"--listen-metrics-urls=http://0.0.0.0:2381":   1,
		"--listen-client-urls=https://192.0.2.1:2379": 0,
		"--listen-client-urls=https://[::]:2379":      1,
	} {
		container := corev1.Container{Command: []string{"etcd", flag}}
		if got := findExtraArgs(container, kubeadmFlags[controlplane.Etcd], defaultPKIDir, func(string) bool { return false }); len(got) != want {
			t.Errorf("for %s, the extra arguments are %v", flag, got)
		}
	}
}
