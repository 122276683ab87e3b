// Package vm runs a Debian 13 machine under QEMU's software emulation, for what namespaces cannot show: a boot, a power cut, cgroup v2
// with the systemd driver, Debian's containerd, and SELinux.
//
// The kubelet starts standalone. The emulator can run etcd and an API server, but is too slow for a whole control plane. The machine
// can reach nothing, and only its SSH port is forwarded, on loopback.
package vm

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

const (
	// timeout only ends what hangs. The emulator is slow, and its speed depends on the load of the host.
	timeout      = 15 * time.Minute
	pollInterval = 2 * time.Second
	// loginTimeout ends a login that a shutdown has left unanswered.
	loginTimeout = 2 * time.Minute
)

// speedFlags omits work at boot. Without random addresses, the emulator can reuse the code that it has translated for a library.
const speedFlags = "norandmaps mitigations=off cryptomgr.notests audit=0 fsck.mode=skip systemd.mask=modprobe@.service " +
	"systemd.mask=systemd-udev-load-credentials.service systemd.mask=systemd-network-generator.service systemd.mask=e2scrub_reap.service"

// rebootAfterPanic lets a boot start over after any panic. Under QEMU 7.2, a boot can end in "Oops: int3" at an address
// that holds a no-op. The likely cause is that one processor's thread runs a stale translation of code that the kernel
// has just patched.
const rebootAfterPanic = "panic=1"

// Options selects the features of a machine.
type Options struct {
	// HasSELinux loads Debian's policy in permissive mode.
	HasSELinux bool
	// DataDir, unless it is empty, is copied to the second disk, which is mounted at /mnt. That is much faster than WriteFile.
	DataDir string
}

// Machine is a virtual machine with a root disk, and a second disk at /dev/vdb.
type Machine struct {
	// T receives the failures. A subtest sets it to its own.
	T *testing.T

	options Options
	// base has the kernel and the SSH keys, and dir the files of this machine.
	base, dir string
	rootDrive string
	qemu      *exec.Cmd
	client    *ssh.Client
	// address is the forwarded SSH port, and bootID identifies the boot that the last connection has reached.
	address, bootID string
}

// Start boots a new machine. It is powered off at the end of the test.
func Start(t *testing.T, options Options) *Machine {
	t.Helper()
	base := prepareBase(t)
	disk := filepath.Join(t.TempDir(), "root.qcow2")
	create := exec.CommandContext(t.Context(), "qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", filepath.Join(base, "disk.raw"), disk) //nolint:gosec // The paths are the test's.
	if output, err := create.CombinedOutput(); err != nil {
		t.Fatalf("create the root disk: %v\n%s", err, output)
	}
	m := newMachine(t, base, "format=qcow2,file="+disk, options)
	if options.DataDir == "" {
		m.Boot()
		return m
	}
	testutil.Run(t, "mke2fs", "-q", "-t", "ext4", "-d", options.DataDir, m.path("second.raw")).Want(0)
	m.Boot()
	m.Run("echo '/dev/vdb /mnt ext4 ro' >> /etc/fstab; mount /mnt")
	return m
}

func newMachine(t *testing.T, base, rootDrive string, options Options) *Machine {
	t.Helper()
	m := &Machine{T: t, options: options, base: base, dir: t.TempDir(), rootDrive: rootDrive}
	check(t, errors.Join(os.WriteFile(m.path("second.raw"), nil, 0o600), os.Truncate(m.path("second.raw"), 10<<30)))
	t.Cleanup(m.CutPower)
	return m
}

func (m *Machine) path(name string) string { return filepath.Join(m.dir, name) }

// Boot powers the machine on, and waits for its SSH server.
func (m *Machine) Boot() {
	m.T.Helper()
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(m.T, err)
	m.address = listener.Addr().String()
	check(m.T, listener.Close())
	kernelFlags := "root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 " + rebootAfterPanic + " " + speedFlags
	if m.options.HasSELinux {
		kernelFlags += " security=selinux enforcing=0"
	}
	m.qemu = exec.Command("qemu-system-x86_64", //nolint:gosec,noctx // The machine outlives the subtest that boots it.
		"-nodefaults", "-display", "none", "-accel", "tcg,thread=multi", "-cpu", "Nehalem", "-smp", "2", "-m", "3072",
		"-kernel", filepath.Join(m.base, "kernel"), "-initrd", filepath.Join(m.base, "initrd"), "-append", kernelFlags,
		"-drive", "if=virtio,"+m.rootDrive, "-drive", "if=virtio,format=raw,file="+m.path("second.raw"),
		"-netdev", "user,id=net,restrict=on,hostfwd=tcp:"+m.address+"-:22", "-device", "virtio-net-pci,netdev=net,romfile=",
		"-device", "virtio-rng-pci", "-serial", "stdio")
	console, err := os.Create(m.path("console"))
	check(m.T, err)
	m.qemu.Stdout, m.qemu.Stderr = console, console
	m.qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(m.T, errors.Join(m.qemu.Start(), console.Close()))
	m.AwaitBoot()
}

// AwaitBoot connects to the machine once it has booted again. Call it after something else has rebooted the machine.
func (m *Machine) AwaitBoot() {
	m.T.Helper()
	started := time.Now()
	for err := m.connect(); err != nil; err = m.connect() {
		if time.Since(started) > timeout {
			output, _ := os.ReadFile(m.path("console")) // It only explains the failure.
			m.T.Fatalf("the machine has not booted: %v\n%s", err, lastLines(string(output)))
		}
		time.Sleep(pollInterval)
	}
	m.T.Logf("booted in %s", time.Since(started).Round(time.Second))
}

func (m *Machine) connect() error {
	m.T.Helper()
	m.disconnect()
	private, err := os.ReadFile(filepath.Join(m.base, "id"))
	check(m.T, err)
	signer, err := ssh.ParsePrivateKey(private)
	check(m.T, err)
	public, err := os.ReadFile(filepath.Join(m.base, "host.pub"))
	check(m.T, err)
	hostKey, _, _, _, err := ssh.ParseAuthorizedKey(public)
	check(m.T, err)
	conn, err := new(net.Dialer).DialContext(m.T.Context(), "tcp", m.address)
	if err != nil {
		return err
	}
	// QEMU accepts the connection before the machine has a network, and then retries ever more slowly.
	greeting := bufio.NewReader(conn)
	check(m.T, conn.SetDeadline(time.Now().Add(2*pollInterval)))
	if _, err := greeting.Peek(1); err != nil {
		return errors.Join(err, conn.Close())
	}
	check(m.T, conn.SetDeadline(time.Now().Add(loginTimeout)))
	session, channels, requests, err := ssh.NewClientConn(bufferedConn{conn, greeting}, m.address, &ssh.ClientConfig{
		User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)},
		HostKeyCallback: ssh.FixedHostKey(hostKey), HostKeyAlgorithms: []string{hostKey.Type()},
	})
	if err != nil {
		return err
	}
	m.client = ssh.NewClient(session, channels, requests)
	bootID, err := m.Try("cat /proc/sys/kernel/random/boot_id")
	if err != nil {
		return err
	}
	if bootID == m.bootID {
		return errors.New("the previous boot is still running")
	}
	m.bootID = bootID
	return conn.SetDeadline(time.Time{})
}

func (m *Machine) disconnect() {
	if m.client != nil {
		_ = m.client.Close() // The connection may be broken.
		m.client = nil
	}
}

// WriteSSHConfig returns the path of a configuration with which OpenSSH reaches the machine under any name, until its power is cut.
func (m *Machine) WriteSSHConfig() string {
	m.T.Helper()
	host, port, err := net.SplitHostPort(m.address)
	check(m.T, err)
	hostKey, err := os.ReadFile(filepath.Join(m.base, "host.pub"))
	check(m.T, err)
	check(m.T, os.WriteFile(m.path("known_hosts"), fmt.Appendf(nil, "* %s", hostKey), 0o600)) //nolint:gosec // The path is the test's.
	config := fmt.Appendf(nil, "HostName %s\nPort %s\nUser root\nIdentitiesOnly yes\nIdentityFile %q\nUserKnownHostsFile %q\n",
		host, port, filepath.Join(m.base, "id"), m.path("known_hosts"))
	check(m.T, os.WriteFile(m.path("ssh_config"), config, 0o600))
	return m.path("ssh_config")
}

// bufferedConn reads through a buffer that may already hold data.
type bufferedConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

// CutPower kills the emulator. The machine loses whatever it has not written to its disks.
func (m *Machine) CutPower() {
	if m.qemu != nil {
		_ = m.qemu.Process.Kill() // It may have exited.
		_ = m.qemu.Wait()         // A kill is an error.
		m.qemu = nil
		m.disconnect()
	}
}

// Reboot shuts the machine down in order, and boots it.
func (m *Machine) Reboot() {
	m.T.Helper()
	_, _ = m.Try("systemctl reboot") // The shutdown may end the connection first.
	m.AwaitBoot()
}

// Run runs a Bash script as root, and returns its output. It ends the test if a command fails.
func (m *Machine) Run(script string) string {
	m.T.Helper()
	output, err := m.Try(script)
	if err != nil {
		m.T.Fatalf("%s: %v\n%s", script, err, output)
	}
	return output
}

// Try is like Run, but returns the error.
func (m *Machine) Try(script string) (string, error) { return m.execute(script, nil) }

// WriteFile creates a file and its directory.
func (m *Machine) WriteFile(path string, data []byte) {
	m.T.Helper()
	if output, err := m.execute(fmt.Sprintf("mkdir -p %q; cat > %q", filepath.Dir(path), path), data); err != nil {
		m.T.Fatalf("write %s: %v\n%s", path, err, output)
	}
}

func (m *Machine) execute(script string, input []byte) (string, error) {
	if m.client == nil {
		return "", errors.New("the machine is not connected")
	}
	session, err := m.client.NewSession()
	if err != nil {
		return "", err
	}
	defer time.AfterFunc(timeout, func() { _ = session.Close() }).Stop() // The command then fails.
	session.Stdin = bytes.NewReader(input)
	output, err := session.CombinedOutput("set -eo pipefail\n" + script)
	return string(output), err
}

// Await repeats a script until it succeeds.
func (m *Machine) Await(script string) {
	m.T.Helper()
	for started := time.Now(); ; time.Sleep(pollInterval) {
		output, err := m.Try(script)
		if err == nil {
			return
		}
		if time.Since(started) > timeout {
			m.T.Fatalf("%s: %v\n%s", script, err, output)
		}
	}
}

func lastLines(text string) string {
	const maxLines = 40
	lines := strings.Split(text, "\n")
	return strings.Join(lines[max(0, len(lines)-maxLines):], "\n")
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
