package guard

import (
	"testing"

	"github.com/perch-gitops/perch/nodeselect"
)

func TestVersionWarnings_NameImagesWithoutAVersion(t *testing.T) {
	for words, want := range map[string]int{
		"etcd=etcd@sha256:01":                         1,
		"etcd=registry.example:5000/etcd":             1,
		"etcd=etcd:latest kube-scheduler=s:stable":    2,
		"etcd=etcd:3.6.11-0@sha256:01 web()=w:latest": 0,
	} {
		if got := VersionWarnings(node(t, words)); len(got) != want {
			t.Errorf("%s: got %q, want %d warnings", words, got, want)
		}
	}
}

func TestObjections_UseRunningVersions(t *testing.T) {
	running := map[string]string{"etcd@sha256:01": "3.7.3", "a@sha256:02": "v1.36.5"}
	change := func(before, after string) Change {
		return Change{Before: node(t, before), After: node(t, after), RunningVersions: running}
	}
	t.Run("a downgrade from a pinned image is refused", func(t *testing.T) {
		objects(t, change("etcd=etcd@sha256:01", "etcd=etcd:3.6.16"), nodeselect.EtcdVersion, "kube-system/etcd 3.7.3 -> 3.6.16")
	})
	t.Run("a change to an unknown version is not refused", func(t *testing.T) {
		objects(t, change("etcd=etcd@sha256:01", "etcd=etcd@sha256:03"), nodeselect.EtcdVersion)
	})
	t.Run("a client must not overtake a pinned API server", func(t *testing.T) {
		objects(t, change("kube-apiserver=a@sha256:02 kube-scheduler=s:v1.36.5", "kube-apiserver=a@sha256:02 kube-scheduler=s:v1.37.2"),
			nodeselect.VersionSkew, "kube-system/kube-scheduler 1.37.2 with kube-system/kube-apiserver 1.36.5")
	})
}
