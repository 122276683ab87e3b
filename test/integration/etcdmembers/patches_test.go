//go:build e2e

package etcdmembers

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// saying makes an etcd 3.6 say that it is another patch release, since one that is too old is not built for these tests. It must have as
// many letters.
func (c *cluster) saying(t *testing.T, version string) string {
	t.Helper()
	folder, err := filepath.EvalSymlinks(filepath.Join(c.cache, "etcd-3.6"))
	if err != nil {
		t.Fatal(err)
	}
	_, is, _ := strings.Cut(filepath.Base(folder), "-v")
	program, err := os.ReadFile(filepath.Join(folder, "etcd"))
	if err != nil {
		t.Fatal(err)
	}
	if len(is) != len(version) {
		t.Fatalf("%s cannot say %s", is, version)
	}
	changed := filepath.Join(c.dir, "etcd-"+version)
	if err := os.WriteFile(changed, bytes.ReplaceAll(program, []byte(is), []byte(version)), 0o755); err != nil {
		t.Fatal(err)
	}
	return changed
}

func TestOneMemberOfAnOldPatchKeepsAllFromTheNextMinor(t *testing.T) {
	c := prepared(t, "3.6", "3.6", "3.6")
	a, b := c.members[0], c.members[1]
	b.program = c.saying(t, "3.6.10")
	for _, m := range c.members {
		m.start(t)
	}
	for _, m := range c.members {
		m.ready(t)
	}
	a.may(t, image("3.6.16-0"))
	for _, m := range c.members {
		m.mayNot(t, m.pod(image("3.7.3-0")), "members older than 3.6.11", "member cp-2 runs 3.6.10;", "upgrade all members to 3.6.11 or later")
	}
	b.kill()
	b.program = ""
	b.start(t)
	b.ready(t)
	a.may(t, image("3.7.3-0"))
}

// The guard refuses to take manifests with such flags to 3.7.
func TestEtcd37DoesNotStartWithFlagsThat36HasStill(t *testing.T) {
	for version, starts := range map[string]bool{"3.6": true, "3.7": false} {
		out, err := exec.Command(filepath.Join(cacheDir(t), "etcd-"+version, "etcd"), "--experimental-initial-corrupt-check=true", "--version").CombinedOutput()
		if (err == nil) != starts || !starts && !strings.Contains(string(out), "not defined") {
			t.Errorf("%s: %v: %s", version, err, out)
		}
	}
}
