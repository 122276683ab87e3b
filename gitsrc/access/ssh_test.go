package access_test

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/gitsrc/access"
)

func TestAnSSHKeyIsReadFromItsFile(t *testing.T) {
	d := startSSHD(t, "ed25519")
	hosts := file(t, d.known(t, "host_ed25519"))
	keys := t.TempDir()
	authorize := func(name string) {
		key, err := os.ReadFile(name + ".pub")
		check(t, err)
		write(t, d.path("client.pub"), string(key))
	}
	for name, tc := range map[string]struct{ typ, format, passphrase string }{
		"ed25519":                     {"ed25519", "RFC4716", ""},
		"ecdsa in PEM":                {"ecdsa", "PEM", ""},
		"rsa":                         {"rsa", "RFC4716", ""},
		"rsa in PEM":                  {"rsa", "PEM", ""},
		"rsa in PKCS 8":               {"rsa", "PKCS8", ""},
		"ed25519 with a passphrase":   {"ed25519", "RFC4716", "hunter2"},
		"rsa, PEM with a passphrase":  {"rsa", "PEM", "hunter2"},
		"ecdsa, PEM and a passphrase": {"ecdsa", "PEM", "hunter2"},
	} {
		t.Run(name, func(t *testing.T) {
			key := filepath.Join(keys, name)
			newKey(t, tc.typ, key)
			keygen(t, "-p", "-a", "1", "-P", "", "-N", tc.passphrase, "-m", tc.format, "-f", key)
			authorize(key)
			c := access.Config{SSHKeyFile: key, KnownHostsFile: hosts}
			if tc.passphrase != "" {
				errorSays(t, d.login(reach(t, c, d.URL(""))), "source.auth.sshKeyFile", key, "source.auth.sshPassphraseFile")
				c.SSHPassphraseFile = file(t, "swordfish")
				err := d.login(reach(t, c, d.URL("")))
				errorSays(t, err, "source.auth.sshPassphraseFile", c.SSHPassphraseFile, "incorrect passphrase")
				shows(t, err.Error(), "swordfish")
				write(t, c.SSHPassphraseFile, "hunter2\n")
			}
			check(t, d.login(reach(t, c, d.URL(""))))
		})
	}
	key := filepath.Join(keys, "rotated")
	keygen(t, "-t", "ed25519", "-N", "", "-f", key)
	authorize(key)
	configured := file(t, "hunter2")
	a := reach(t, access.Config{SSHKeyFile: configured, KnownHostsFile: hosts}, d.URL(""))
	err := d.login(a)
	errorSays(t, err, "source.auth.sshKeyFile", configured, "failed to parse private key")
	shows(t, err.Error(), "hunter2")
	content, err := os.ReadFile(key)
	check(t, err)
	write(t, configured, string(content))
	check(t, d.login(a))
	check(t, os.Chmod(configured, 0o644))
	errorSays(t, d.login(a), "chmod 600 "+configured)
}

func TestWithoutAKeyTheSSHAgentIsAsked(t *testing.T) {
	d := startSSHD(t, "ed25519")
	a := reach(t, access.Config{KnownHostsFile: file(t, d.known(t, "host_ed25519"))}, d.URL(""))
	t.Setenv("SSH_AUTH_SOCK", "")
	errorSays(t, d.login(a), "no SSH credentials", "source.auth.sshKeyFile")
	startAgent(t, d.path("client"))
	check(t, d.login(a))
	t.Setenv("SSH_AUTH_SOCK", "/nowhere")
	errorSays(t, d.login(a), "connect to SSH agent")
}

// startAgent has OpenSSH's agent hold a key until the test ends.
func startAgent(t *testing.T, key string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "agent") // t.TempDir may be too long for a socket
	check(t, err)
	t.Setenv("SSH_AUTH_SOCK", filepath.Join(dir, "s"))
	c := exec.CommandContext(t.Context(), "ssh-agent", "-D", "-a", filepath.Join(dir, "s"))
	check(t, c.Start())
	t.Cleanup(func() { _ = c.Wait(); os.RemoveAll(dir) })
	err = errors.New("it has not begun")
	for tries := 0; err != nil && tries < 1000; tries++ {
		time.Sleep(20 * time.Millisecond)
		err = exec.Command("ssh-add", "-q", key).Run()
	}
	check(t, err)
}

func TestAnSSHAgentThatSaysNothingIsLeftWithTheContext(t *testing.T) {
	d := startSSHD(t, "ed25519")
	ctx, cancel := context.WithCancel(context.Background())
	asked := make(chan struct{})
	t.Setenv("SSH_AUTH_SOCK", serveAgent(t, func(conn net.Conn) {
		_, _ = conn.Read(make([]byte, 1))
		close(asked)
		_, _ = conn.Read(make([]byte, 100)) // until the other side closes
		_, _ = conn.Read(make([]byte, 100))
	}))
	a := reach(t, access.Config{KnownHostsFile: file(t, d.known(t, "host_ed25519"))}, d.URL(""))
	config, done, err := a.SSHConfig(ctx, d.User, d.Addr)
	check(t, err)
	defer done()
	go func() { <-asked; cancel() }()
	if client, err := ssh.Dial("tcp", d.Addr, config); err == nil {
		client.Close()
		t.Error("it logged in without a key")
	}
}

// serveAgent serves connections to a socket until the test ends.
func serveAgent(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "agent") // t.TempDir may be too long for a socket
	check(t, err)
	l, err := net.Listen("unix", filepath.Join(dir, "s"))
	check(t, err)
	t.Cleanup(func() { l.Close(); os.RemoveAll(dir) })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() { serve(conn); conn.Close() }()
		}
	}()
	return l.Addr().String()
}

func TestSSHUserNames(t *testing.T) {
	d := startSSHD(t, "ed25519")
	hosts := file(t, d.known(t, "host_ed25519"))
	for _, tc := range []struct{ url, configured, want string }{{"ada", "bob", "ada"}, {"", "bob", "bob"}, {"", "", "git"}} {
		a := reach(t, access.Config{Username: tc.configured, SSHKeyFile: d.path("client"), KnownHostsFile: hosts}, d.URL(""))
		config, _, err := a.SSHConfig(context.Background(), tc.url, d.Addr)
		check(t, err)
		if config.User != tc.want {
			t.Errorf("with %q in the URL and %q in the configuration it is %q", tc.url, tc.configured, config.User)
		}
	}
}
