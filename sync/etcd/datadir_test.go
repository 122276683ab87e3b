package etcd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestAdviseOnAccess_NamesTheSandbox(t *testing.T) {
	root := t.TempDir()
	home, link := filepath.Join(root, "home"), filepath.Join(root, "link")
	// Root finds nothing in this directory, as with CAP_DAC_READ_SEARCH, and other users are denied.
	if err := errors.Join(os.Mkdir(home, 0), os.Symlink(home+"/etcd", link)); err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		dataDir  string
		isHidden bool
	}{
		"the data is in a hidden directory": {home + "/etcd", true},
		"a link leads there":                {link, true},
		"the member has no data yet":        {root + "/etcd", false},
	} {
		t.Run(name, func(t *testing.T) {
			advice := AdviseOnAccess(&corev1.Pod{Spec: corev1.PodSpec{
				Containers: []corev1.Container{{
					Name:         "etcd",
					Command:      []string{"etcd", "--data-dir=/data"},
					VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}},
				}},
				Volumes: []corev1.Volume{{Name: "data", HostPath: &corev1.HostPathVolumeSource{Path: test.dataDir}}},
			}})
			if (advice != nil) != test.isHidden {
				t.Fatalf("advice = %v, want one: %t", advice, test.isHidden)
			}
			if advice != nil && !strings.Contains(advice.Fix, "ProtectHome=read-only") {
				t.Errorf("fix = %q, want the setting that shows the directory", advice.Fix)
			}
		})
	}
}
