//go:build package

package packages

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// overlay is a copy-on-write view of this machine, in which its real package managers can run without changing it.
type overlay struct {
	*testing.T
	// pid is the process that keeps the overlay's mount namespace alive.
	pid int
}

// newOverlay returns an overlay without package sources and without perch. It ends with the test.
func newOverlay(t *testing.T) overlay {
	t.Helper()
	// An empty /run keeps the package's scripts away from this machine's systemd.
	const enter = `
mount -t tmpfs none "$1"; cd "$1"; mkdir upper work root
mount -t overlay none -o lowerdir=/,upperdir=upper,workdir=work root
mount -t tmpfs none root/run; mount -t tmpfs none root/tmp; mount -t proc none root/proc; mount --rbind /dev root/dev
exec chroot root sh -c 'echo ready; exec cat'`
	holder := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", enter, "sh", t.TempDir())
	holder.Stderr = t.Output()
	// The holder exits when this pipe closes, even if the test is killed.
	if _, err := holder.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	stdout, err := holder.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = holder.Wait() }) // The end of the test kills it.
	if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
		t.Fatalf("mount the overlay: %v", err)
	}
	o := overlay{T: t, pid: holder.Process.Pid}
	// An open namespace keeps its identity, so no other process can be mistaken for one in the overlay.
	namespace, err := os.Open("/proc/" + strconv.Itoa(o.pid) + "/ns/mnt")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		defer namespace.Close()
		killProcesses(t, namespace)
	})
	o.run(`
rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/yum.repos.d /usr/bin/perch
! dpkg-query --status perch >/dev/null 2>&1 || dpkg --purge perch
mkdir -p /etc/yum.repos.d /etc/pki/rpm-gpg /etc/dnf/vars
echo 9 >/etc/dnf/vars/releasever`)
	return o
}

// killProcesses ends the daemons in a mount namespace, such as dnf's gpg-agent, which would keep the overlay in memory.
func killProcesses(t *testing.T, namespace *os.File) {
	t.Helper()
	want, err := namespace.Stat()
	if err != nil {
		t.Fatal(err)
	}
	processes, _ := filepath.Glob("/proc/[0-9]*") // The pattern is valid.
	for _, process := range processes {
		if got, err := os.Stat(process + "/ns/mnt"); err != nil || !os.SameFile(got, want) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(process)); err == nil {
			_ = syscall.Kill(pid, syscall.SIGKILL) // The process may have exited meanwhile.
		}
	}
}

// path returns the path under which this machine sees a file of the overlay.
func (o overlay) path(name string) string {
	return "/proc/" + strconv.Itoa(o.pid) + "/root" + name
}

// try runs a script in the overlay, and answers every question of apt and dnf with yes.
func (o overlay) try(script string) (string, error) {
	const prelude = `sudo() { "$@"; }; apt() { command apt -y "$@"; }; dnf() { command dnf -y "$@"; }` + "\n"
	command := exec.CommandContext(o.Context(), "nsenter", "--target", strconv.Itoa(o.pid), "--mount", "--root", "--wd",
		"bash", "-euo", "pipefail", "-c", prelude+script)
	command.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LC_ALL=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"}
	output, err := command.CombinedOutput()
	return string(output), err
}

func (o overlay) run(script string) string {
	o.Helper()
	output, err := o.try(script)
	if err != nil {
		o.Fatalf("%s: %v\n%s", script, err, output)
	}
	return output
}

// wantRefusal runs a script that must give a reason, and must not install perch.
func (o overlay) wantRefusal(script, reason string) {
	o.Helper()
	if output, err := o.try(script); err == nil || !strings.Contains(output, reason) {
		o.Errorf("got error %v, want %q in:\n%s", err, reason, output)
	}
	o.run("test ! -e /usr/bin/perch")
}

func (o overlay) wantVersion(version string) {
	o.Helper()
	if got := o.run("perch version"); !strings.HasPrefix(got, "perch "+version+" ") {
		o.Fatalf("got %q, want version %s", got, version)
	}
}
