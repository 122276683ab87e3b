//go:build package

package packages

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/test/framework/node"
)

// The rpm, with rpm and its scripts, in a root folder. No systemd runs there, as when an image is built.
func TestAnRPM(t *testing.T) {
	t.Parallel()
	root := filepath.Join(t.TempDir(), "root")
	if err := node.UnpackDebian(t.Context(), root, node.Debian12); err != nil {
		t.Fatal(err)
	}
	r := rpmRig{t, root}
	built, err := build()
	if err != nil {
		t.Fatal(err)
	}
	const manifest, configuration, state, token = "etc/kubernetes/manifests/etcd.yaml", "etc/perch/perch.yaml", "var/lib/perch/state.json", "etc/perch/token"

	r.write(manifest, etcdPod)
	r.rpm("-i", built.olderRPM)
	r.want("usr/bin/perch", "usr/lib/systemd/system/perch.service", configuration)
	r.perch(olderVersion)
	if out, err := r.in("perch", "config", "check", "--if-set"); err == nil {
		t.Errorf("the packaged configuration names a repository: %s", out)
	}

	r.write(configuration, "# changed\n"+r.read(configuration))
	r.write(state, "{}")
	r.write(token, "secret")
	const backup, key = "var/lib/perch/backups/cp-1_f7d178bf_20261229T024935Z.tar.zst", "etc/perch/age.txt"
	r.write(backup, "backup")
	r.write(key, "key")
	kept := r.all(manifest, configuration, state, token, backup, key)
	r.rpm("-U", built.newerRPM)
	r.perch(newerVersion)
	r.same(kept, "the upgrade")
	if out := r.rpm("-q", "perch"); strings.Count(out, "perch-") != 1 || !strings.Contains(out, strings.TrimPrefix(newerVersion, "v")) {
		t.Errorf("rpm -q says %s", out)
	}
	if out := r.rpm("-V", "--nodeps", "--nouser", "--nogroup", "perch"); strings.TrimSpace(strings.ReplaceAll(out, "S.5....T.  c /etc/perch/perch.yaml", "")) != "" {
		t.Errorf("rpm -V says %s", out)
	}

	if out := r.rpm("-e", "perch"); !strings.Contains(out, "run: rm -rf --one-file-system /var/lib/perch /etc/perch") {
		t.Errorf("the removal has not printed the command that deletes the backups: %s", out)
	}
	r.gone("usr/bin/perch", "usr/lib/systemd/system/perch.service", configuration)
	kept[configuration+".rpmsave"] = kept[configuration]
	delete(kept, configuration)
	r.same(kept, "the removal")
}

type rpmRig struct {
	*testing.T
	root string
}

// rpm runs rpm on the root; what a script of the package says is an error, unless it is the word of farewell.
func (r rpmRig) rpm(words ...string) string {
	r.Helper()
	out, err := exec.CommandContext(r.Context(), "rpm", append([]string{"--root", r.root}, words...)...).CombinedOutput()
	fmt.Printf("rpm %s\n%s", strings.Join(words, " "), out)
	if err != nil && words[0] != "-V" || bytes.Contains(out, []byte("scriptlet failed")) || bytes.Contains(out, []byte("not found")) {
		r.Fatalf("rpm %s: %v\n%s", strings.Join(words, " "), err, out)
	}
	return string(out)
}

// in runs a command in the root.
func (r rpmRig) in(words ...string) (string, error) {
	out, err := exec.CommandContext(r.Context(), "chroot", append([]string{r.root}, words...)...).CombinedOutput()
	return string(out), err
}

func (r rpmRig) perch(version string) {
	r.Helper()
	if out, err := r.in("perch", "version"); err != nil || !strings.Contains(out, version) {
		r.Errorf("perch version says %s %v, want %s", out, err, version)
	}
}

func (r rpmRig) write(path, text string) {
	r.Helper()
	file := filepath.Join(r.root, path)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		r.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		r.Fatal(err)
	}
}

func (r rpmRig) read(path string) string {
	r.Helper()
	text, err := os.ReadFile(filepath.Join(r.root, path))
	if err != nil {
		r.Fatal(err)
	}
	return string(text)
}

func (r rpmRig) all(paths ...string) map[string]string {
	r.Helper()
	texts := map[string]string{}
	for _, path := range paths {
		texts[path] = r.read(path)
	}
	return texts
}

// same fails if a file is not what it was.
func (r rpmRig) same(want map[string]string, after string) {
	r.Helper()
	for path, text := range want {
		if now := r.read(path); now != text {
			r.Errorf("after %s, %s is\n%s\nand was\n%s", after, path, now, text)
		}
	}
}

func (r rpmRig) want(paths ...string) {
	r.Helper()
	for _, path := range paths {
		if _, err := os.Stat(filepath.Join(r.root, path)); err != nil {
			r.Error(err)
		}
	}
}

func (r rpmRig) gone(paths ...string) {
	r.Helper()
	for _, path := range paths {
		if _, err := os.Lstat(filepath.Join(r.root, path)); !os.IsNotExist(err) {
			r.Errorf("%s is left", path)
		}
	}
}
