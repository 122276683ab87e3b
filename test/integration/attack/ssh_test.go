package attack

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// sshd is OpenSSH's server on loopback, behind a gate.
type sshd struct {
	*gittest.SSHD
	t               testing.TB
	dir             string // of the client's files
	gate            *gate
	authorized      string // the client's public key
	known, stranger string // the host's, and another for the same host, as known_hosts has them
}

// sshServer is the rows of an SSH server.
func sshServer(a *arena, rows *[]misbehaviour) (string, string) {
	d := startSSHD(a.t)
	a.server = newBackend(a.t, a.repository) // not started: nothing to play a trick with
	a.server.Start()
	*rows = append(d.greetings(), d.sessions()...)
	*rows = append(*rows, d.keys()...)
	return d.URL(a.repository.Dir), fmt.Sprintf("auth: {sshKeyFile: %s/key, knownHostsFile: %[1]s/known_hosts}", d.dir)
}

func startSSHD(t testing.TB) *sshd {
	t.Helper()
	d := &sshd{t: t, SSHD: gittest.StartSSHD(t, 2)}
	d.gate = newGate(t, d.Addr)
	d.Addr = d.gate.addr
	d.dir, d.known = d.WriteClientFiles(t), d.KnownHostsLine()
	authorized, err := os.ReadFile(d.AuthorizedKeysFile)
	if err != nil {
		t.Fatal(err)
	}
	d.authorized = string(authorized)
	other, _ := gittest.NewKey(t)
	d.stranger = (&gittest.SSHD{Addr: d.Addr, HostKey: other.PublicKey()}).KnownHostsLine()
	return d
}

// greetings go wrong before anybody is let in.
func (d *sshd) greetings() []misbehaviour {
	pass := func() { d.gate.do(nil) }
	rows := []misbehaviour{
		{"ssh: is not there", func() { d.gate.shut(); d.gate.hangUp() }, d.gate.reopen, []string{"refused"}},
		{"ssh: hangs at accept", func() { d.gate.hangUp(); d.gate.fill() }, d.gate.reopen, []string{"timed out after 2s"}},
	}
	for _, m := range manners {
		says := map[string][]string{"hangs": {"timed out after 2s"}}[m.name]
		rows = append(rows, misbehaviour{"ssh: " + m.name + " at the banner", func() { d.gate.do(m.do) }, pass, says})
		for _, place := range []struct {
			name    string
			packets int // of the server, that are let through
		}{{"in the key exchange", 1}, {"at the authentication", 3}} {
			rows = append(rows, misbehaviour{"ssh: " + m.name + " " + place.name, func() { d.gate.do(d.stopAfter(place.packets, m.do)) }, pass, says})
		}
	}
	return rows
}

// stopAfter lets the banner and so many unencrypted packets of the server through (RFC 4253): the first begins the key exchange, the third
// ends it.
func (d *sshd) stopAfter(packets int, then func(net.Conn)) func(net.Conn) {
	return func(client net.Conn) {
		server, err := net.Dial("tcp", d.gate.to)
		if err != nil {
			return
		}
		defer server.Close()
		go func() { _, _ = io.Copy(server, client) }()
		for b := make([]byte, 1); b[0] != '\n'; {
			if _, err := io.ReadFull(server, b); err != nil {
				return
			}
			_, _ = client.Write(b)
		}
		for range packets {
			length := make([]byte, 4)
			if _, err := io.ReadFull(server, length); err != nil {
				return
			}
			_, _ = client.Write(length)
			if _, err := io.CopyN(client, server, int64(binary.BigEndian.Uint32(length))); err != nil {
				return
			}
		}
		then(client)
	}
}

// sessions go wrong where git-upload-pack should run: the server runs something else for this key.
func (d *sshd) sessions() (rows []misbehaviour) {
	for _, row := range []struct {
		name, command string
		says          []string
	}{
		{"hangs in the session", "sleep 60", []string{"timed out after 2s"}},
		{"has no git", "git-upload-pack-is-not-installed", []string{"not found"}},
		{"says something else first", "echo welcome; sleep 0.1", nil},
		{"ends the session at once", "true", nil},
		{"says why not", "echo this repository is locked >&2; exit 1", []string{"this repository is locked"}},
		{"sends garbage without end", "cat /dev/urandom", nil},
		{"sends zeros without end", "cat /dev/zero", nil},
		{"stops in the list", "git-upload-pack ${SSH_ORIGINAL_COMMAND#git-upload-pack } < /dev/null | head -c 100; sleep 60", nil},
	} {
		rows = append(rows, misbehaviour{"ssh: " + row.name, func() { d.authorize(`command="` + row.command + `" ` + d.authorized) }, func() { d.authorize(d.authorized) }, row.says})
	}
	return rows
}

// authorize says who is let in, by a key that is not used before the agent connects anew.
func (d *sshd) authorize(line string) {
	write(d.t, d.AuthorizedKeysFile, line+"\n")
	d.gate.hangUp()
}

// keys are not what they were.
func (d *sshd) keys() []misbehaviour {
	_, stranger, _ := strings.Cut(d.stranger, " ")
	know := func(text string) func() {
		return func() { write(d.t, filepath.Join(d.dir, "known_hosts"), text); d.gate.hangUp() }
	}
	return []misbehaviour{
		{"ssh: a host that nobody knows", know(""), know(d.known), []string{"known_hosts"}},
		{"ssh: a host whose key is another than it was", know(d.stranger), know(d.known), []string{"key"}},
		{"ssh: a host whose key was revoked", know("@revoked " + d.known), know(d.known), []string{"revoked"}},
		{"ssh: lets this key in no more", func() { d.authorize(stranger) }, func() { d.authorize(d.authorized) }, []string{"authenticate"}},
	}
}
