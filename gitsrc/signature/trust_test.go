package signature_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/signature"
)

func TestAChangeOfATrustFileCountsAtOnce(t *testing.T) {
	r, key, other := newRepo(t), newSSHKey(t, "-t", "ed25519"), newSSHKey(t, "-t", "ed25519")
	raw := r.commit(nil, join(key.signs(), list("commit", "-S", "-m", "Signed"))...)
	c := verdict{signers: key.line("ada@example.com", "")}.config(t)
	verifier := signature.New(c)
	check := func(want string) {
		t.Helper()
		if _, err := verifier.VerifyCommit(raw); (err == nil) != (want == "") || err != nil && err.(*signature.VerificationError).Reason != want {
			t.Errorf("the verdict is %v, want %q", err, want)
		}
	}
	check("")
	write(t, c.AllowedSigners, []byte(other.line("ada@example.com", "")))
	check("unknown-key")
	write(t, c.AllowedSigners, nil)
	check("keys")
	write(t, c.AllowedSigners, []byte("nonsense"))
	check("keys")
	write(t, c.AllowedSigners, []byte(key.line("grace@example.com", "")))
	check("")
	if err := os.Remove(c.AllowedSigners); err != nil {
		t.Fatal(err)
	}
	check("keys")
}

func TestATrustFileThatOthersMayWriteIsRefused(t *testing.T) {
	r, key := newRepo(t), newSSHKey(t, "-t", "ed25519")
	raw := r.commit(nil, join(key.signs(), list("commit", "-S", "-m", "Signed"))...)
	trusted := func(t *testing.T) (string, func() (string, error)) {
		c := verdict{signers: key.line("ada@example.com", "")}.config(t)
		return c.AllowedSigners, func() (string, error) {
			reason, _, err := ours(t, c, "commit", raw)
			return reason, err
		}
	}
	for mode, want := range map[os.FileMode]string{0o400: "", 0o600: "", 0o644: "", 0o664: "keys", 0o646: "keys", 0o666: "keys"} {
		path, verdict := trusted(t)
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if reason, err := verdict(); reason != want {
			t.Errorf("with mode %o the verdict is %q, want %q: %v", mode, reason, want, err)
		}
	}
	for name, put := range map[string]func(path string) error{
		"a folder": func(path string) error { return os.Mkdir(path, 0o755) },
		"a FIFO":   func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"too large": func(path string) error {
			if err := os.WriteFile(path, []byte(key.line("ada@example.com", "")), 0o600); err != nil {
				return err
			}
			return os.Truncate(path, 1<<30)
		},
		"nothing": func(string) error { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			path, verdict := trusted(t)
			_ = os.Remove(path)
			if err := put(path); err != nil {
				t.Fatal(err)
			}
			text := map[string]string{"too large": "exceeds", "nothing": "no such file"}[name]
			if text == "" {
				text = "is not a regular file"
			}
			if reason, err := verdict(); reason != "keys" || !strings.Contains(err.Error(), text) {
				t.Errorf("the verdict is %q: %v", reason, err)
			}
		})
	}
	t.Run("a link to a good file", func(t *testing.T) {
		path, verdict := trusted(t)
		if err := os.Rename(path, path+".real"); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(path+".real", path); err != nil {
			t.Fatal(err)
		}
		if reason, err := verdict(); reason != "" {
			t.Errorf("the verdict is %q: %v", reason, err)
		}
	})
}

// Only root can give a file away, so only root can run this.
func TestATrustFileOfSomebodyElseIsRefused(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a file to another user")
	}
	r, key := newRepo(t), newSSHKey(t, "-t", "ed25519")
	raw := r.commit(nil, join(key.signs(), list("commit", "-S", "-m", "Signed"))...)
	c := verdict{signers: key.line("ada@example.com", "")}.config(t)
	if err := os.Chown(c.AllowedSigners, 65534, 65534); err != nil {
		t.Fatal(err)
	}
	if reason, _, err := ours(t, c, "commit", raw); reason != "keys" || !strings.Contains(err.Error(), "is owned by user 65534") {
		t.Errorf("the verdict is %q: %v", reason, err)
	}
}

func TestAnUnreadableTrustFileRevokesAllTrust(t *testing.T) {
	r, key := newRepo(t), newSSHKey(t, "-t", "ed25519")
	raw := r.commit(nil, join(key.signs(), list("commit", "-S", "-m", "Signed"))...)
	for name, keyring := range map[string]string{"nonsense": "nonsense", "armor without an end": "-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nAAAA\n", "an empty armor": "-----BEGIN PGP PUBLIC KEY BLOCK-----\n\n-----END PGP PUBLIC KEY BLOCK-----\n", "not packets": "\xff\xff\xff"} {
		c := verdict{signers: key.line("ada@example.com", ""), keyrings: [][]byte{[]byte(keyring)}}.config(t)
		reason, _, err := ours(t, c, "commit", raw)
		if reason != "keys" || !strings.Contains(err.Error(), "openPGPKeyrings[0]") || !strings.Contains(err.Error(), c.OpenPGPKeyrings[0]) {
			t.Errorf("%s: the verdict is %q: %v", name, reason, err)
		}
	}
	if reason, _, err := ours(t, signature.Config{Mode: signature.ModeRequired}, "commit", raw); reason != "keys" {
		t.Errorf("without any file the verdict is %q: %v", reason, err)
	}
	if reason, _, err := ours(t, signature.Config{AllowedSigners: "signers"}, "commit", raw); reason != "keys" || !strings.Contains(err.Error(), "absolute") {
		t.Errorf("with a relative path the verdict is %q: %v", reason, err)
	}
}

// A signature that does not count must not change what the next one is judged by, and several may be judged at once.
func TestVerificationsAreIndependent(t *testing.T) {
	r, g := newRepo(t), newGPG(t)
	pgp := g.make("Ada <ada@example.com>", "ed25519", "sign", "20990101T000000")
	good := r.commit(nil, join(g.signs(pgp), list("commit", "-S", "-m", "Signed"))...)
	ahead := r.commit(nil, join(g.signs(pgp, faked("20980101")...), list("commit", "-S", "-m", "Of the future"))...)
	before := r.commit(nil, join(g.signs(pgp, join(faked("20200101"), list("--ignore-time-conflict", "--ignore-valid-from"))...), list("commit", "-S", "-m", "Of the past"))...)
	verifier := signature.New(verdict{keyrings: [][]byte{g.export(pgp)}}.config(t))
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			for _, raw := range [][]byte{ahead, before} {
				if signer, err := verifier.VerifyCommit(raw); err == nil {
					t.Errorf("%v signed with a wrong clock", signer)
				}
			}
			if _, err := verifier.VerifyCommit(good); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

func TestConfigReportsEveryMistakeWithItsField(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "x")
	for name, c := range map[string]struct {
		config signature.Config
		want   string
	}{
		"nothing":             {signature.Config{}, ""},
		"none":                {signature.Config{Mode: "none", AllowedSigners: path}, ""},
		"good":                {signature.Config{Mode: "required", AllowedSigners: path, OpenPGPKeyrings: []string{path + "1"}, Principals: []string{"ada@example.com"}}, ""},
		"no mode, but keys":   {signature.Config{AllowedSigners: path}, "mode"},
		"another mode":        {signature.Config{Mode: "Required", AllowedSigners: path}, "mode"},
		"required, no key":    {signature.Config{Mode: "required"}, "mode"},
		"relative and double": {signature.Config{Mode: "required", OpenPGPKeyrings: []string{"a", path, path + "/../x"}, AllowedSigners: ""}, "openPGPKeyrings[0] openPGPKeyrings[2]"},
		"bad principals":      {signature.Config{Mode: "required", AllowedSigners: "x", Principals: []string{"a", "", "*@example.com", "a\nb"}}, "allowedSigners principals[1] principals[2] principals[3]"},
	} {
		var fields []string
		for _, e := range c.config.Validate() {
			fields = append(fields, e.Field)
			if e.Message == "" {
				t.Errorf("%s: %s has no message", name, e.Field)
			}
		}
		if got := strings.Join(fields, " "); got != c.want {
			t.Errorf("%s: mistakes in %q, want %q", name, got, c.want)
		}
	}
}
