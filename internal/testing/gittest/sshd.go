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

// SSHD is OpenSSH's server on loopback. Each connection gets a process, as from inetd, and there is no other.
type SSHD struct {
	Addr, User string
	HostKey    ssh.PublicKey
	Client     ed25519.PrivateKey // of the one who may log in
	Authorized string             // the file that says who may
	*sessions
}

type sessions struct {
	mu  sync.Mutex
	all []*exec.Cmd
}

// settings are those of every server. HOME keeps what a shell reads at its start out of the sessions: that can take it a second.
const settings = `
PidFile none
StrictModes no
UsePAM no
PasswordAuthentication no
PermitRootLogin prohibit-password
SetEnv HOME=/nonexistent
`

// StartSSHD starts a server for Git with keys of its own. With version 0 git does not hear that the client speaks version 2.
func StartSSHD(t testing.TB, version int) *SSHD {
	t.Helper()
	host, hostKey := NewKey(t)
	client, clientKey := NewKey(t)
	dir := t.TempDir()
	config := fmt.Sprintf("HostKey %s/host\nAuthorizedKeysFile %s/authorized\n", dir, dir)
	if version == 2 {
		config += "AcceptEnv GIT_PROTOCOL\n"
	}
	write(t, filepath.Join(dir, "host"), PEM(t, hostKey))
	authorized := filepath.Join(dir, "authorized")
	write(t, authorized, string(ssh.MarshalAuthorizedKey(client.PublicKey())))
	d := ServeSSH(t, config)
	d.HostKey, d.Client, d.Authorized = host.PublicKey(), clientKey, authorized
	return d
}

// KnownHost is the server's line of a known_hosts file.
func (d *SSHD) KnownHost() string {
	host, port, _ := net.SplitHostPort(d.Addr)
	return fmt.Sprintf("[%s]:%s %s", host, port, ssh.MarshalAuthorizedKey(d.HostKey))
}

// Files makes a folder with what a client needs: its key in "key", and the server's in "known_hosts".
func (d *SSHD) Files(t testing.TB) (dir string) {
	t.Helper()
	dir = t.TempDir()
	write(t, filepath.Join(dir, "key"), PEM(t, d.Client))
	write(t, filepath.Join(dir, "known_hosts"), d.KnownHost())
	return dir
}

// ServeSSH starts a server, whose configuration has to name its HostKey and AuthorizedKeysFile.
func ServeSSH(t testing.TB, config string) *SSHD {
	t.Helper()
	if _, err := os.Stat("/usr/sbin/sshd"); err != nil {
		t.Fatalf("%v: install the package openssh-server", err)
	}
	if os.Geteuid() == 0 {
		_ = os.MkdirAll("/run/sshd", 0o755) // its privilege separation folder
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "sshd_config")
	write(t, path, config+settings)
	d := &SSHD{Addr: l.Addr().String(), User: me.Username, sessions: &sessions{}}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if session := d.start(t, conn.(*net.TCPConn), path); session != nil {
				running.Go(func() { _ = session.Wait() })
			}
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		running.Wait()
		if log, err := os.ReadFile(path + ".log"); err == nil && t.Failed() {
			t.Logf("sshd says:\n%s", log)
		}
	})
	return d
}

// start hands a connection to a process, which ends with the test.
func (s *sessions) start(t testing.TB, conn *net.TCPConn, config string) *exec.Cmd {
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
	s.all = append(s.all, session)
	return session
}

// Connections is how many there have been.
func (s *sessions) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}

// KillConnections ends them all without a word.
func (s *sessions) KillConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, session := range s.all {
		_ = session.Process.Kill()
	}
}

// URL is that of a repository.
func (d *SSHD) URL(dir string) string { return "ssh://" + d.User + "@" + d.Addr + dir }

// NewKey makes a key.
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

// PEM is what a file with the key holds.
func PEM(t testing.TB, key ed25519.PrivateKey) string {
	t.Helper()
	block, err := ssh.MarshalPrivateKey(key, "")
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(block))
}

func write(t testing.TB, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
