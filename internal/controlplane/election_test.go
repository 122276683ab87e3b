package controlplane

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestReadElection_FollowsTheComponentsSettings(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{
		"named.yaml":    "clientConnection: {kubeconfig: /etc/own.conf}\nleaderElection: {resourceName: second, resourceNamespace: batch}\n",
		"disabled.yaml": "leaderElection: {leaderElect: false}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func(command ...string) (Election, error) {
		return ReadElection(&corev1.Pod{Spec: corev1.PodSpec{
			Containers: []corev1.Container{{Command: command, VolumeMounts: []corev1.VolumeMount{{Name: "etc", MountPath: "/etc"}}}},
			Volumes:    []corev1.Volume{{Name: "etc", VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: dir}}}},
		}})
	}
	for name, test := range map[string]struct {
		command []string
		// want is the Lease and the kubeconfig, or empty without an election.
		want string
	}{
		"leader election is on by default": {[]string{ControllerManager, "--kubeconfig=/etc/a.conf"}, "kube-system/kube-controller-manager /etc/a.conf"},
		"a flag turns it off":              {[]string{ControllerManager, "--leader-elect=false"}, ""},
		"a file names the Lease":           {[]string{Scheduler, "--config=/etc/named.yaml", "--kubeconfig=/etc/a.conf"}, "batch/second /etc/own.conf"},
		"a flag overrides the file":        {[]string{Scheduler, "--config=/etc/named.yaml", "--leader-elect-resource-name=third"}, "batch/third /etc/own.conf"},
		"a file turns it off":              {[]string{Scheduler, "--config=/etc/disabled.yaml"}, ""},
		"a flag turns it on again":         {[]string{Scheduler, "--config=/etc/disabled.yaml", "--leader-elect"}, "kube-system/kube-scheduler "},
		"an API server has none":           {[]string{APIServer}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			election, err := read(test.command...)
			got := election.Namespace + "/" + election.Name + " " + election.Kubeconfig
			if errors.Is(err, ErrNoElection) {
				got = ""
			}
			if got != test.want {
				t.Errorf("got %q, %v, want %q", got, err, test.want)
			}
		})
	}
	t.Run("an unreadable file is not mistaken for no election", func(t *testing.T) {
		if _, err := read(Scheduler, "--config=/etc/missing.yaml"); err == nil || errors.Is(err, ErrNoElection) {
			t.Errorf("got %v", err)
		}
	})
}
