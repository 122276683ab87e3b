package gittest

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
)

// SSHD is an OpenSSH server on loopback. It starts one process for each connection, as inetd does, and has no daemon.
type SSHD struct {
	Addr, User string
	HostKey    ssh.PublicKey
	// ClientKey is the private key that is authorized to log in.
	ClientKey ed25519.PrivateKey
	// AuthorizedKeysFile is the path of the server's authorized_keys file.
	AuthorizedKeysFile string
	*sessions
}

type sessions struct {
	mu        sync.Mutex
	processes []*exec.Cmd
}

// baseSSHDConfig applies to every server. Setting HOME keeps the shell from reading its startup files, which can take a
// second.
const baseSSHDConfig = `
PidFile none
StrictModes no
UsePAM no
PasswordAuthentication no
PermitRootLogin prohibit-password
SetEnv HOME=/nonexistent
`

// StartSSHD starts a server for Git with newly generated keys. With version 0, the client's request for protocol
// version 2 is dropped.
func StartSSHD(t testing.TB, version int) *SSHD {
	t.Helper()
	host, hostKey := NewKey(t)
	client, clientKey := NewKey(t)
	dir := t.TempDir()
	config := fmt.Sprintf("HostKey %s/host\nAuthorizedKeysFile %s/authorized\n", dir, dir)
	if version == 2 {
		config += "AcceptEnv GIT_PROTOCOL\n"
	}
	writeFile(t, filepath.Join(dir, "host"), EncodePEM(t, hostKey))
	authorized := filepath.Join(dir, "authorized")
	writeFile(t, authorized, string(ssh.MarshalAuthorizedKey(client.PublicKey())))
	d := ServeSSH(t, config)
	d.HostKey = host.PublicKey()
	d.ClientKey = clientKey
	d.AuthorizedKeysFile = authorized
	return d
}

// KnownHostsLine returns the server's entry for a known_hosts file.
func (d *SSHD) KnownHostsLine() string {
	host, port, _ := net.SplitHostPort(d.Addr)
	return fmt.Sprintf("[%s]:%s %s", host, port, ssh.MarshalAuthorizedKey(d.HostKey))
}

// WriteClientFiles creates a directory with the client's private key in "key" and the host key in "known_hosts".
func (d *SSHD) WriteClientFiles(t testing.TB) (dir string) {
	t.Helper()
	dir = t.TempDir()
	writeFile(t, filepath.Join(dir, "key"), EncodePEM(t, d.ClientKey))
	writeFile(t, filepath.Join(dir, "known_hosts"), d.KnownHostsLine())
	return dir
}

// ServeSSH starts a server with the given configuration, which must set HostKey and AuthorizedKeysFile.
func ServeSSH(t testing.TB, config string) *SSHD {
	t.Helper()
	if _, err := os.Stat("/usr/sbin/sshd"); err != nil {
		t.Fatalf("%v: install the package openssh-server", err)
	}
	if os.Geteuid() == 0 {
		_ = os.MkdirAll("/run/sshd", 0o755) // This is the privilege separation directory of sshd.
	}
	currentUser, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "sshd_config")
	writeFile(t, path, config+baseSSHDConfig)
	d := &SSHD{Addr: l.Addr().String(), User: currentUser.Username, sessions: &sessions{}}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if session := d.startSession(t, conn.(*net.TCPConn), path); session != nil {
				running.Go(func() { _ = session.Wait() })
			}
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		running.Wait()
		if log, err := os.ReadFile(path + ".log"); err == nil && t.Failed() {
			t.Logf("sshd log:\n%s", log)
		}
	})
	return d
}

// startSession passes a connection to a new sshd process, which is killed when the test ends.
func (s *sessions) startSession(t testing.TB, conn *net.TCPConn, config string) *exec.Cmd {
	defer conn.Close()
	socket, err := conn.File()
	if err != nil {
		return nil
	}
	defer socket.Close()
	session := exec.CommandContext(t.Context(), "/usr/sbin/sshd", "-i", "-f", config, "-E", config+".log")
	session.Stdin, session.Stdout = socket, socket
	s.mu.Lock()
	defer s.mu.Unlock()
	if session.Start() != nil {
		return nil
	}
	s.processes = append(s.processes, session)
	return session
}

// Connections returns the number of connections that have been accepted.
func (s *sessions) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.processes)
}

// KillConnections kills the processes of all connections, without a clean disconnect.
func (s *sessions) KillConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, session := range s.processes {
		_ = session.Process.Kill()
	}
}

// URL returns the SSH URL of the repository in a directory.
func (d *SSHD) URL(dir string) string { return "ssh://" + d.User + "@" + d.Addr + dir }

// NewKey generates an Ed25519 key.
func NewKey(t testing.TB) (ssh.Signer, ed25519.PrivateKey) {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return signer, private
}

// EncodePEM returns a private key in the OpenSSH file format.
func EncodePEM(t testing.TB, key ed25519.PrivateKey) string {
	t.Helper()
	block, err := ssh.MarshalPrivateKey(key, "")
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(block))
}

func writeFile(t testing.TB, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
