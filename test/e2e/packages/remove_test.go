//go:build package

package packages

import (
	"slices"
	"strings"
)

// removed: the agent goes, and all that it has made stays.
func removed(r *rig) {
	manifests, before := r.manifests(), r.lives()
	configured, state := r.read("/etc/perch/perch.yaml"), r.read("/var/lib/perch/state.json")

	r.do("apt-get", "remove", "-q", "-y", "perch")
	r.tl.Add("test    apt has removed it")

	r.gone()
	if r.read("/etc/perch/perch.yaml") != configured || r.read("/var/lib/perch/state.json") != state || state == "" {
		r.Error("the configuration or the state was not kept")
	}
	r.undisturbed(before)
	r.untouched(manifests)
	r.wantPods("etcd", "web")
}

// purged: after an installation that finds what the last one has left, a purge keeps only the snapshots and the key.
// After the command that it prints, nothing is left but what Pods mount, and what is not perch's.
func purged(r *rig) {
	manifests, before := r.manifests(), r.lives()
	r.install(r.built.newerDeb)
	r.wantProperties("perch", map[string]string{"ActiveState": "active", "NRestarts": "0"})
	if !r.confirmed(r.commit) {
		r.Errorf("the state is lost: %+v", r.status())
	}
	r.undisturbed(before)

	r.write("/etc/perch/age.txt", "AGE-SECRET-KEY-1EXAMPLE\n", 0o600)
	const listFiles = "find /etc/perch /var/lib/perch ! -type d "
	want := r.do("sh", "-c", listFiles+`! -path '*/.*' | grep -E '(/age\.txt|/backup-ledger\.json|\.db|\.tar\.zst)$' | sort`)
	if !strings.Contains(want, "/var/lib/perch/etcd/") {
		r.Errorf("the change of etcd has left no snapshot: %s", want)
	}

	output := r.do("apt-get", "purge", "-q", "-y", "perch")
	r.tl.Add("test    apt has purged it")

	r.gone()
	if got := r.do("sh", "-c", listFiles+"| sort"); got != want {
		r.Errorf("the purge has left\n%s\nwant\n%s", got, want)
	}
	const command = "rm -rf --one-file-system /var/lib/perch /etc/perch"
	if !strings.Contains(output, "perch: to delete them, run: "+command) {
		r.Errorf("the purge has not printed %q:\n%s", command, output)
	}
	r.do("sh", "-c", command)
	for _, path := range []string{"/etc/perch", "/var/lib/perch", "/run/perch", "/usr/share/doc/perch"} {
		if r.exists(path) {
			r.Errorf("%s is left: %s", path, r.do("ls", "-R", path))
		}
	}
	if left := r.do("find", "/etc", "/usr", "/var/lib", "-name", "*perch*", "-not", "-path", "/var/lib/containerd/*", "-not", "-path", "/etc/systemd/system/perch.service.d*", "-not", "-path", "/var/lib/kubelet/*",
		"-not", "-path", "/etc/kubernetes/perch*"); left != "" {
		r.Errorf("left: %s", left)
	}
	r.undisturbed(before)
	r.untouched(manifests)
	r.wantPods("etcd", "web")
}

// gone: there is no agent, and nobody misses it.
func (r *rig) gone() {
	r.Helper()
	if r.exists("/usr/bin/perch") {
		r.Error("/usr/bin/perch is still there")
	}
	if r.exists("/var/log/perch") {
		r.Error("/var/log/perch is still there")
	}
	if running := strings.Fields(r.do("sh", "-c", "cat /proc/[0-9]*/comm")); slices.Contains(running, "perch") || !slices.Contains(running, "kubelet") {
		r.Errorf("want the kubelet to run and perch not to; there is %v", running)
	}
	if failed := r.do("systemctl", "list-units", "--failed", "--plain", "--no-legend"); strings.TrimSpace(failed) != "" {
		r.Errorf("failed: %s", failed)
	}
}
