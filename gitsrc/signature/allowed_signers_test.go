package signature_test

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/signature"
)

// A line of an allowed signers file means what it means to ssh-keygen, or the file is refused.
func TestALineOfAllowedSignersMeansWhatItMeansToSSHKeygen(t *testing.T) {
	r, key, other := newRepo(t), newSSHKey(t, "-t", "ed25519"), newSSHKey(t, "-t", "rsa", "-b", "2048")
	payload := r.commit(nil, "commit", "-m", "Signed")
	sig := key.detach(payload, "git")
	raw := embed(payload, sig)
	dir := t.TempDir()
	sigFile := write(t, filepath.Join(dir, "sig"), sig)
	k := key.public
	for _, c := range []struct {
		name, file, as, want string
	}{
		{"plain", "ada " + k, "ada", ""},
		{"a comment behind", "ada " + k + " Ada's key", "ada", ""},
		{"tabs and blanks", "\t ada \t " + k, "ada", ""},
		{"CRLF", "ada " + k + "\r\n", "ada", ""},
		{"comments and blank lines", "# who\n\n   \n  # else\nada " + k, "ada", ""},
		{"another principal", "ada " + k, "grace", "not-allowed"},
		{"case matters", "Ada " + k, "ada", "not-allowed"},
		{"a list", "grace,ada " + k, "ada", ""},
		{"a star", "*@example.com " + k, "ada@example.com", ""},
		{"a star for nothing", "ada*@example.com " + k, "ada@example.com", ""},
		{"a star in the wrong place", "*@example.com " + k, "ada@example.com.example.org", "not-allowed"},
		{"a question mark", "a?a " + k, "ada", ""},
		{"a question mark for nothing", "ada? " + k, "ada", "not-allowed"},
		{"negated", "*@example.com,!ada@example.com " + k, "ada@example.com", "not-allowed"},
		{"negated first", "!ada@example.com,*@example.com " + k, "ada@example.com", "not-allowed"},
		{"another negated", "!eve@example.com,*@example.com " + k, "ada@example.com", ""},
		{"quoted", `"ada,grace" ` + k, "grace", ""},
		{"quoted with a blank", `"ada lovelace" ` + k, "ada lovelace", ""},
		{"quotes that do not end", `"ada ` + k, "ada", "keys"},
		{"a quote within", `ad"a ` + k, "ada", "keys"},
		{"two options", `ada namespaces="git",valid-after="20200101" ` + k, "ada", ""},
		{"options in capitals", `ada NameSpaces="git" ` + k, "ada", ""},
		{"a list of namespaces", `ada namespaces="file,git" ` + k, "ada", ""},
		{"namespaces in vain", `ada namespaces="file,email" ` + k, "ada", "not-allowed"},
		{"no namespaces", `ada namespaces="" ` + k, "ada", "keys"},
		{"an unknown option", `ada no-pty ` + k, "ada", "keys"},
		{"an option twice", `ada valid-after="20200101",valid-after="20200102" ` + k, "ada", "keys"},
		{"no quotes", `ada valid-after=20200101 ` + k, "ada", "keys"},
		{"a comma at the end", `ada valid-after="20200101", ` + k, "ada", "keys"},
		{"no comma", `ada valid-after="20200101"namespaces="git" ` + k, "ada", "keys"},
		{"upside down", `ada valid-after="20210101",valid-before="20200101" ` + k, "ada", "keys"},
		{"not a date", `ada valid-after="20201301" ` + k, "ada", "keys"},
		{"a short date", `ada valid-after="2020" ` + k, "ada", "keys"},
		{"minutes", `ada valid-after="202001012359Z" ` + k, "ada", ""},
		{"seconds", `ada valid-after="20200101235959" ` + k, "ada", ""},
		{"over", `ada valid-before="20200101Z" ` + k, "ada", "expired"},
		{"to come", `ada valid-after="20990101" ` + k, "ada", "not-yet-valid"},
		{"an authority", "ada cert-authority " + k, "ada", "unknown-key"},
		{"no principal", k, "ada", "keys"},
		{"no key", "ada", "ada", "keys"},
		{"a key of another type", "ada ssh-rsa " + strings.Fields(k)[1], "ada", "keys"},
		{"a truncated key", "ada " + k[:len(k)-8], "ada", "keys"},
		{"another key", "ada " + other.public, "ada", "unknown-key"},
		{"a second line for the same key", "grace " + k + "\nada " + k, "ada", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := write(t, filepath.Join(dir, "signers"), []byte(c.file+"\n"))
			reason, signer, err := ours(t, signature.Config{AllowedSigners: file, Principals: []string{c.as}}, "commit", raw)
			if reason != c.want {
				t.Errorf("the verdict is %q, want %q: %v %v", reason, c.want, signer, err)
			}
			if reason == "" && signer.Name != c.as {
				t.Errorf("it is signed by %q", signer.Name)
			}
			cmd := exec.Command("ssh-keygen", "-Y", "verify", "-n", "git", "-f", file, "-I", c.as, "-s", sigFile)
			cmd.Stdin = bytes.NewReader(payload)
			out, bad := cmd.CombinedOutput()
			if accepts := bad == nil; accepts != (reason == "") {
				t.Errorf("ssh-keygen says %v: %s", bad, out)
			}
		})
	}
}

func TestABadLineOfAllowedSignersIsNamed(t *testing.T) {
	_, err := signature.ParseAllowedSigners("# one\n\nada nonsense\n")
	if err == nil || !strings.Contains(err.Error(), "line 3:") {
		t.Errorf("the error names no line: %v", err)
	}
}

// Without principals of the configuration, the name is what git shows.
func TestASignerIsNamedAsGitNamesThem(t *testing.T) {
	r, key := newRepo(t), newSSHKey(t, "-t", "ed25519")
	raw := r.commit(nil, join(key.signs(), list("commit", "-S", "-m", "Signed"))...)
	for _, principals := range []string{"ada", "ada,grace", "*@example.com", "!eve,ada", `"ada,x"`} {
		c := verdict{signers: key.line(principals, "")}.config(t)
		_, signer, err := ours(t, c, "commit", raw)
		shown, bad := r.TryGit("", "-c", "gpg.ssh.allowedSignersFile="+c.AllowedSigners, "log", "-1", "--format=%GS %GF", r.StoreObject("commit", string(raw)))
		if err != nil || bad != nil || signer.Name+" "+signer.Key != strings.TrimSpace(shown) {
			t.Errorf("for %q it is %q %q, and to git %q: %v %v", principals, signer.Name, signer.Key, shown, err, bad)
		}
	}
}
