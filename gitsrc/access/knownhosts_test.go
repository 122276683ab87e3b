package access_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/perch-gitops/perch/gitsrc/access"
)

func TestAServerIsKnownByItsHostKeys(t *testing.T) {
	all := []string{"ed25519", "ecdsa", "rsa"}
	type lines func(*testing.T, *sshd) string
	key := func(typ string) lines { return func(t *testing.T, d *sshd) string { return d.known(t, "host_"+typ) } }
	other := func(typ string) lines { // a key of this type that is not the server's
		return func(t *testing.T, d *sshd) string {
			keygen(t, "-t", typ, "-b", bits[typ], "-N", "", "-f", d.path("other_"+typ))
			return d.known(t, "other_"+typ)
		}
	}
	marked := func(marker, host string, file string) lines {
		return func(t *testing.T, d *sshd) string { return marker + " " + host + " " + d.public(t, file) + "\n" }
	}
	every := func(parts ...lines) lines {
		return func(t *testing.T, d *sshd) (text string) {
			for _, part := range parts {
				text += part(t, d)
			}
			return text
		}
	}
	none := func(*testing.T, *sshd) string { return "# nobody\n" }
	cases := map[string]struct {
		offers []string
		known  lines
		says   []string // nil: it is trusted
	}{
		"ed25519 alone":                                  {[]string{"ed25519"}, key("ed25519"), nil},
		"ecdsa alone":                                    {[]string{"ecdsa"}, key("ecdsa"), nil},
		"rsa alone":                                      {[]string{"rsa"}, key("rsa"), nil},
		"of three its ed25519 is known":                  {all, key("ed25519"), nil},
		"of three its ecdsa is known":                    {all, key("ecdsa"), nil},
		"of three its rsa is known":                      {all, key("rsa"), nil},
		"of three two are known":                         {all, every(key("rsa"), key("ecdsa")), nil},
		"two are known, and it has the second":           {[]string{"rsa"}, every(other("ed25519"), key("rsa")), nil},
		"an old key of the type and the new":             {all, every(other("ecdsa"), key("ecdsa")), nil},
		"another key":                                    {all, other("ed25519"), []string{"key mismatch", "ssh-ed25519 SHA256:", "being intercepted"}},
		"another rsa key, though its ed25519 is not":     {all, other("rsa"), []string{"key mismatch", "ssh-rsa SHA256:", "being intercepted"}},
		"another type than it has":                       {[]string{"ecdsa"}, other("ed25519"), []string{"no common algorithm for host key"}},
		"nobody is known":                                {all, none, []string{"key is unknown", "presented host key ssh-ed25519 SHA256:", "add the key to "}},
		"a byte order mark hides the first line":         {all, every(func(*testing.T, *sshd) string { return "\uFEFF" }, key("ed25519")), []string{"remove the byte order mark"}},
		"a byte order mark precedes a comment":           {all, func(*testing.T, *sshd) string { return "\uFEFF# hosts\n" }, []string{"remove the byte order mark"}},
		"the name is known without its port":             {all, marked("", "127.0.0.1", "host_ed25519"), []string{"key is unknown"}},
		"another host is known by this key":              {all, marked("", "git.example.com", "host_ed25519"), []string{"key is unknown"}},
		"a wildcard is known":                            {all, marked("", "*", "host_ed25519"), nil},
		"the key is revoked":                             {all, every(key("ed25519"), marked("@revoked", "*", "host_ed25519")), []string{"revoked", "SHA256:", ":2 lists as revoked"}},
		"the key is revoked, and a wildcard":             {all, every(marked("", "*", "host_ed25519"), marked("@revoked", "*", "host_ed25519")), []string{"revoked", "SHA256:"}},
		"an authority, ed25519":                          {[]string{"ed25519-cert"}, marked("@cert-authority", "*", "ca"), nil},
		"an authority of another type than the host's":   {[]string{"ecdsa-cert"}, marked("@cert-authority", "*", "ca"), nil},
		"an authority of another type, rsa":              {[]string{"rsa-cert"}, marked("@cert-authority", "*", "ca"), nil},
		"an authority for other hosts":                   {[]string{"ecdsa-cert"}, marked("@cert-authority", "*.example.com", "ca"), []string{"key is unknown"}},
		"another authority":                              {[]string{"ecdsa-cert"}, func(t *testing.T, d *sshd) string { return "@cert-authority " + other("ed25519")(t, d) }, []string{"no authorities for hostname"}},
		"an authority that is revoked":                   {[]string{"ecdsa-cert"}, every(marked("@cert-authority", "*", "ca"), marked("@revoked", "*", "ca")), []string{"revoked"}},
		"an authority, and a host's key that is revoked": {[]string{"ecdsa-cert"}, every(marked("@cert-authority", "*", "ca"), marked("@revoked", "*", "host_ecdsa")), []string{"revoked"}},
		"a key, though it has a certificate":             {[]string{"ecdsa-cert"}, key("ecdsa"), nil},
		"a damaged revocation beside a good key":         {all, every(key("ed25519"), func(*testing.T, *sshd) string { return "@revoked * ssh-ed25519 AAAA!\n" }), []string{":2:", "read known hosts"}},
		"a DSA key beside a good one": {all, every(func(*testing.T, *sshd) string {
			return "example.com ssh-dss AAAAB3NzaC1kc3M= an old key of this host\n"
		}, key("ed25519")), nil},
		"a line that is damaged": {all, every(none, func(*testing.T, *sshd) string { return "example.com ssh-ed25519 AAAA!\n" }), []string{":2:", "read known hosts"}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := startSSHD(t, tc.offers...)
			hosts := file(t, tc.known(t, d))
			err := d.login(reach(t, access.Config{SSHKeyFile: d.path("client"), KnownHostsFile: hosts}, d.URL("")))
			if tc.says == nil {
				check(t, err)
				return
			}
			errorSays(t, err, tc.says...)
		})
	}
}

func TestANameThatIsHashedIsKnown(t *testing.T) {
	d := startSSHD(t, "ed25519")
	hosts := file(t, d.known(t, "host_ed25519"))
	keygen(t, "-H", "-f", hosts)
	text, err := os.ReadFile(hosts)
	check(t, err)
	if !strings.HasPrefix(string(text), "|1|") {
		t.Fatalf("ssh-keygen did not hash %q", text)
	}
	c := access.Config{SSHKeyFile: d.path("client"), KnownHostsFile: hosts}
	check(t, d.login(reach(t, c, d.URL(""))))
	write(t, hosts, strings.Replace(string(text), "|1|", "|1|AAAA", 1))
	errorSays(t, d.login(reach(t, c, d.URL(""))), "unknown")
}

func TestACertificateOfAnotherNameIsRefused(t *testing.T) {
	d := startSSHD(t, "ecdsa-cert")
	hosts := file(t, "@cert-authority * "+d.public(t, "ca")+"\n")
	a := reach(t, access.Config{SSHKeyFile: d.path("client"), KnownHostsFile: hosts}, d.URL(""))
	check(t, d.login(a))
	d.certify(t, "ecdsa", "git.example.com")
	errorSays(t, d.login(a), "not in the set of valid principals", "@cert-authority")
}

func TestTheSystemsKnownHostsAreUsedByDefault(t *testing.T) {
	d := startSSHD(t, "ed25519")
	dir := t.TempDir()
	ours, systems := filepath.Join(dir, "perch"), filepath.Join(dir, "ssh")
	a := reach(t, access.Config{SSHKeyFile: d.path("client")}, d.URL(""))
	a.LookForHosts(ours, systems)
	errorSays(t, d.login(a), "no known_hosts file found", ours, systems, "source.auth.knownHostsFile")
	write(t, systems, d.known(t, "host_ed25519"))
	check(t, d.login(a))
	write(t, ours, "# nobody\n")
	check(t, d.login(a))
	check(t, os.Remove(systems))
	errorSays(t, d.login(a), "key is unknown", "add the key to "+ours)
	write(t, ours, d.known(t, "host_ed25519"))
	check(t, d.login(a))
	check(t, os.Chmod(ours, 0o644))
	check(t, d.login(a))
	check(t, os.Chmod(ours, 0o666))
	errorSays(t, d.login(a), ours, "mode 0666", "chmod go-w "+ours)

	// One that is configured is not replaced by the system's.
	missing := filepath.Join(dir, "missing")
	a = reach(t, access.Config{SSHKeyFile: d.path("client"), KnownHostsFile: missing}, d.URL(""))
	a.LookForHosts(systems)
	errorSays(t, d.login(a), missing, "no such file")
}

func TestKnownHostsCanBeAmongSystemdsCredentials(t *testing.T) {
	d := startSSHD(t, "ed25519")
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	write(t, filepath.Join(dir, "hosts"), fmt.Sprint(d.known(t, "host_ed25519")))
	key, err := os.ReadFile(d.path("client"))
	check(t, err)
	write(t, filepath.Join(dir, "key"), string(key))
	check(t, d.login(reach(t, access.Config{SSHKeyFile: "key", KnownHostsFile: "hosts"}, d.URL(""))))
}

func TestAHostThatIsKnownByAnUnsafeKeyAloneIsRefused(t *testing.T) {
	old := ssh.Marshal(struct {
		Name       string
		P, Q, G, Y *big.Int
	}{"ssh-dss", new(big.Int).Lsh(big.NewInt(1), 1023), new(big.Int).Lsh(big.NewInt(1), 159), big.NewInt(2), big.NewInt(3)})
	a := access.New(access.Config{KnownHostsFile: file(t, "git.example.com ssh-dss "+base64.StdEncoding.EncodeToString(old)+"\n")}, "ssh", "git.example.com", 0)
	_, _, err := a.SSHConfig(context.Background(), "git", "git.example.com:22")
	errorSays(t, err, "git.example.com:22", "insecure type")
}
