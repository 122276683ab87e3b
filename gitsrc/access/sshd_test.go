package access_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// sshd is OpenSSH's server with keys that ssh-keygen made.
type sshd struct {
	*gittest.SSHD
	dir string // host_TYPE, client, ca and their .pub
}

// startSSHD starts a server with host keys of these types, in the order in which it offers them. A type may end in "-cert":
// then the key is shown with a certificate of the test's own authority, whose key is of the type ed25519.
func startSSHD(t *testing.T, types ...string) *sshd {
	t.Helper()
	d := &sshd{dir: t.TempDir()}
	newKey(t, "ed25519", d.path("client"))
	newKey(t, "ed25519", d.path("ca"))
	config := "AuthorizedKeysFile " + d.path("client.pub") + "\n"
	for _, typ := range types {
		bare, certified := strings.CutSuffix(typ, "-cert")
		newKey(t, bare, d.path("host_"+bare))
		config += "HostKey " + d.path("host_"+bare) + "\n"
		if certified {
			d.certify(t, bare, "127.0.0.1")
			config += "HostCertificate " + d.path("host_"+bare+"-cert.pub") + "\n"
		}
	}
	d.SSHD = gittest.ServeSSH(t, config)
	return d
}

// certify gives the server's next connections a certificate for that host.
func (d *sshd) certify(t *testing.T, typ, host string) {
	t.Helper()
	keygen(t, "-s", d.path("ca"), "-I", "host", "-h", "-n", host, "-V", "-1h:+1h", d.path("host_"+typ+".pub"))
}

var bits = map[string]string{"rsa": "2048", "ecdsa": "256", "ed25519": "256"}

// made has each key by the name of its file. All tests can have the same, and an rsa key takes ssh-keygen seconds.
var made = map[string][2]string{}

func newKey(t *testing.T, typ, path string) {
	t.Helper()
	name := filepath.Base(path)
	if typ == "rsa" {
		name = typ
	}
	if _, known := made[name]; !known {
		fresh := filepath.Join(t.TempDir(), "key")
		keygen(t, "-t", typ, "-b", bits[typ], "-N", "", "-f", fresh)
		private, err := os.ReadFile(fresh)
		check(t, err)
		public, err := os.ReadFile(fresh + ".pub")
		check(t, err)
		made[name] = [2]string{string(private), string(public)}
	}
	write(t, path, made[name][0])
	write(t, path+".pub", made[name][1])
}

func keygen(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("ssh-keygen", append([]string{"-q"}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("ssh-keygen %v: %v: %s", args, err, out)
	}
}

func (d *sshd) path(name string) string { return filepath.Join(d.dir, name) }

// known is the line of known_hosts for this server's name with the public key in a file.
func (d *sshd) known(t *testing.T, file string) string {
	t.Helper()
	host, port, _ := net.SplitHostPort(d.Addr)
	return fmt.Sprintf("[%s]:%s %s\n", host, port, d.public(t, file))
}

func (d *sshd) public(t *testing.T, file string) string {
	t.Helper()
	key, err := os.ReadFile(d.path(file + ".pub"))
	check(t, err)
	return strings.TrimSpace(string(key))
}

// login opens a connection as the package that speaks Git over it does, and runs a command.
func (d *sshd) login(a *access.Access) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	config, done, err := a.SSHConfig(ctx, d.User, d.Addr)
	defer done()
	if err != nil {
		return err
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", d.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c, channels, requests, err := ssh.NewClientConn(conn, d.Addr, config)
	if err != nil {
		return err
	}
	client := ssh.NewClient(c, channels, requests)
	defer client.Close()
	session, err := client.NewSession()
	if err != nil {
		return err
	}
	out, err := session.Output("echo hello")
	if err == nil && strings.TrimSpace(string(out)) != "hello" {
		return fmt.Errorf("the server says %q", out)
	}
	return err
}
