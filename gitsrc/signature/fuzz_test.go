package signature_test

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/signature"
)

var update = flag.Bool("update", false, "make testdata anew, with git, gpg and ssh-keygen")

// fixture is testdata: fuzzing runs in several processes, which must have the same keys. They are of long ago, so that no clock is behind them.
type fixture struct {
	verdict
	objects map[string][]byte // by file name: "tag-ssh"
}

func readFixture(f *testing.F) fixture {
	f.Helper()
	if *update {
		makeFixture(f)
	}
	x := fixture{objects: map[string][]byte{}}
	paths, err := filepath.Glob("testdata/*")
	if err != nil {
		f.Fatal(err)
	}
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if err != nil {
			continue // the folder of found inputs
		}
		switch name := filepath.Base(path); name {
		case "keyring":
			x.keyrings = append(x.keyrings, content)
		case "signers":
			x.signers = string(content)
		default:
			x.objects[name] = content
		}
	}
	return x
}

func makeFixture(f *testing.F) {
	f.Helper()
	const day = "20240101"
	r, g, key, authority := newRepo(f), newGPG(f), newSSHKey(f, "-t", "ed25519"), newSSHKey(f, "-t", "ed25519")
	pgp := g.make("Ada <ada@example.com>", "ed25519", "sign", "never", faked(day)...)
	rsa := g.make("Rosa <rosa@example.com>", "rsa2048", "sign", "never", faked(day)...)
	save := func(name string, content []byte) {
		if err := os.WriteFile(filepath.Join("testdata", name), content, 0o644); err != nil {
			f.Fatal(err)
		}
	}
	save("keyring", g.run(nil, "--armor", "--export"))
	save("signers", []byte(key.line("ada@example.com", "")+authority.line("*", "cert-authority")))
	for name, sign := range map[string][]string{"ssh": key.signs(), "openpgp": g.signs(pgp, faked(day)...), "rsa": g.signs(rsa, faked(day)...)} {
		save("commit-"+name, r.commit(nil, join(sign, list("commit", "-S", "-m", "Signed"))...))
		save("tag-"+name, r.tag("v-"+name, join(sign, list("tag", "-s"))...))
	}
	unsigned := r.commit(nil, "commit", "-m", "Unsigned")
	save("commit-certificate", embed(unsigned, key.certify(authority, "-n", "ada").detach(unsigned, "git")))
	save("unsigned", unsigned)
}

// Whatever the bytes, nothing panics, and nothing is accepted but what was signed.
func FuzzCommitAndTag(f *testing.F) {
	x := readFixture(f)
	c := x.config(f)
	var signed [][]byte
	for name, raw := range x.objects {
		kind, _, _ := strings.Cut(name, "-")
		if reason, _, err := ours(f, c, kind, raw); reason != "" && kind != "unsigned" {
			f.Fatalf("%s: %v", name, err)
		}
		signed = append(signed, signature.Payload(kind, raw))
		f.Add(raw)
	}
	if len(signed) != 8 {
		f.Fatalf("there are %d objects in testdata", len(signed))
	}
	f.Add([]byte{})
	verifier := signature.New(c)
	f.Fuzz(func(t *testing.T, raw []byte) {
		for kind, verify := range map[string]func([]byte) (signature.Signer, error){"commit": verifier.VerifyCommit, "tag": verifier.VerifyTag} {
			signer, err := verify(raw)
			if err != nil {
				if signer != (signature.Signer{}) {
					t.Errorf("%v is named along with %v", signer, err)
				}
				continue
			}
			payload := signature.Payload(kind, raw)
			known := false
			for _, p := range signed {
				known = known || bytes.Equal(p, payload)
			}
			if !known {
				t.Errorf("%v is said to have signed %q", signer, payload)
			}
		}
	})
}

// Whatever is in a trust file, it is read or refused.
func FuzzTrustFiles(f *testing.F) {
	x := readFixture(f)
	raw := x.objects["commit-ssh"]
	line := strings.SplitAfter(x.signers, "\n")[0]
	f.Add(x.keyrings[0])
	f.Add([]byte(x.signers))
	f.Add([]byte(strings.Replace(line, "  ", ` namespaces="git",valid-after="20200101",valid-before="20300101Z" `, 1)))
	f.Add([]byte(strings.Replace(line, "ada@example.com", `"a,b*,!c"`, 1)))
	f.Fuzz(func(t *testing.T, content []byte) {
		if reason, _, err := ours(t, verdict{keyrings: [][]byte{content}}.config(t), "commit", raw); reason == "" {
			t.Errorf("an OpenPGP keyring is trusted for an SSH key: %v", err)
		}
		if len(content) == 0 {
			return
		}
		reason, _, err := ours(t, verdict{signers: string(content)}.config(t), "commit", raw)
		if reason == "" && !bytes.Contains(content, []byte(strings.Fields(line)[2])) {
			t.Errorf("a file without the key is trusted: %v", err)
		}
	})
}
