package watcher

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/render"
)

func seedOf(random *rand.Rand) string { return strconv.FormatUint(random.Uint64(), 10) }

// A watcher that finds nothing is worth something only if it finds what is there.
func TestTheWatcherCatchesSloppyWriters(t *testing.T) {
	for name, tt := range map[string]struct {
		write func(t *testing.T, folder string)
		want  Kind
	}{
		"one who writes in place": {func(t *testing.T, folder string) {
			must(t, os.WriteFile(filepath.Join(folder, "etcd.yaml"), manifest(t, "etcd", "etcd:2"), 0o600))
		}, InPlace},
		"one who removes and creates": {func(t *testing.T, folder string) {
			must(t, os.Remove(filepath.Join(folder, "web.yaml")))
			must(t, os.WriteFile(filepath.Join(folder, "web.yaml"), manifest(t, "web", "web:2"), 0o600))
		}, InPlace},
		"one whose temporary file is no dot-file": {func(t *testing.T, folder string) {
			must(t, os.WriteFile(filepath.Join(folder, "etcd.yaml.tmp"), manifest(t, "etcd", "etcd:2"), 0o600))
			must(t, os.Rename(filepath.Join(folder, "etcd.yaml.tmp"), filepath.Join(folder, "etcd.yaml")))
		}, InPlace},
		"one who removes all before he adds": {func(t *testing.T, folder string) {
			must(t, os.Remove(filepath.Join(folder, "web.yaml")))
			must(t, os.Remove(filepath.Join(folder, "etcd.yaml")))
			rename(t, folder, "etcd.yaml", manifest(t, "etcd", "etcd:2"))
		}, Emptied},
		"one who moves a backup aside": {func(t *testing.T, folder string) {
			must(t, os.Rename(filepath.Join(folder, "etcd.yaml"), filepath.Join(t.TempDir(), "backup")))
		}, Moved},
		"one who keeps a backup": {func(t *testing.T, folder string) {
			rename(t, folder, "etcd.yaml.bak", manifest(t, "etcd", "etcd:0"))
		}, Duplicate},
		"one who renames a half": {func(t *testing.T, folder string) {
			whole := manifest(t, "etcd", "etcd:2")
			rename(t, folder, "etcd.yaml", whole[:len(whole)*2/3])
		}, Invalid},
		"one who renames an empty file": {func(t *testing.T, folder string) { rename(t, folder, "etcd.yaml", nil) }, Invalid},
		"one who renames what the kubelet refuses": {func(t *testing.T, folder string) {
			refused := strings.Replace(string(manifest(t, "etcd", "etcd:2")), "spec:", "spec:\n  serviceAccountName: x", 1)
			rename(t, folder, "etcd.yaml", stamped(t, refused))
		}, Invalid},
		"one who renames a part that is a Pod": {func(t *testing.T, folder string) {
			whole := manifest(t, "etcd", "etcd:2")
			rename(t, folder, "etcd.yaml", append(whole, "  hostPID: true\n"...))
		}, Partial},
		"one who links": {func(t *testing.T, folder string) {
			must(t, os.Symlink("etcd.yaml", filepath.Join(folder, ".link")))
		}, Irregular},
		"one who makes a folder": {func(t *testing.T, folder string) {
			must(t, os.Mkdir(filepath.Join(folder, "backup"), 0o700))
		}, Irregular},
		"one who swaps the folder": {func(t *testing.T, folder string) {
			must(t, os.Rename(folder, folder+".old"))
			must(t, os.Mkdir(folder, 0o700))
		}, Moved},
	} {
		t.Run(name, func(t *testing.T) {
			w := watch(t)
			tt.write(t, w.folder)
			for deadline := time.Now().Add(2 * time.Minute); w.Faults()[tt.want] == "" && time.Now().Before(deadline); {
				<-time.After(5 * time.Millisecond)
			}
			if faults := w.Stop().Faults; faults[tt.want] == "" {
				t.Errorf("not caught; found: %v", faults)
			}
		})
	}
}

func TestTheWatcherLetsACarefulWriterBe(t *testing.T) {
	w := watch(t)
	for i := range 200 {
		rename(t, w.folder, "etcd.yaml", manifest(t, "etcd", fmt.Sprint("etcd:", i)))
		must(t, os.Remove(filepath.Join(w.folder, "web.yaml")))
		rename(t, w.folder, "web.yaml", manifest(t, "web", fmt.Sprint("web:", i)))
	}
	report := w.Stop()
	if len(report.Faults) > 0 || report.Events < 1000 || report.Reads == 0 {
		t.Errorf("%+v", report)
	}
}

// watch watches a folder of two Pods.
func watch(t *testing.T) *Watcher {
	t.Helper()
	folder := filepath.Join(t.TempDir(), "manifests")
	must(t, os.Mkdir(folder, 0o700))
	w, err := Start(folder)
	must(t, err)
	rename(t, folder, "etcd.yaml", manifest(t, "etcd", "etcd:1"))
	rename(t, folder, "web.yaml", manifest(t, "web", "web:1"))
	return w
}

func manifest(t *testing.T, name, image string) []byte {
	t.Helper()
	return stamped(t, fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: %s, namespace: kube-system}\n"+
		"spec:\n  containers:\n  - {name: c, image: %q}\n", name, image))
}

func stamped(t *testing.T, content string) []byte {
	t.Helper()
	m, err := render.Parse("pod.yaml", []byte(content))
	must(t, err)
	return m.Bytes(1)
}

// rename writes a file as it has to be.
func rename(t *testing.T, folder, file string, data []byte) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(folder, "."+file+"1"), data, 0o600))
	must(t, os.Rename(filepath.Join(folder, "."+file+"1"), filepath.Join(folder, file)))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
