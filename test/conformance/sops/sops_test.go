//go:build e2e

// Package sops holds perch's reader of encrypted files against the real sops.
package sops

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/sops"
	"github.com/perch-gitops/perch/internal/testing/testutil"
	"github.com/perch-gitops/perch/test/framework/built"
)

// golden is where the product's own tests have files that sops has written.
const golden = "../../../internal/sops/testdata"

var update = flag.Bool("update", false, "write the files that the product's own tests read")

// rig is the real sops with keys, and a folder for files.
type rig struct {
	*testing.T
	program, keys, dir string
	identities         map[string][]sops.Identity // by the names of their files
}

func newRig(t *testing.T) *rig {
	t.Helper()
	program, err := built.Sops()
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{t, program, t.TempDir(), "", map[string][]sops.Identity{}}
	keys, err := os.ReadDir(filepath.Join(golden, "keys"))
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		name := filepath.Join(r.keys, key.Name())
		r.write(name, r.read(filepath.Join(golden, "keys", key.Name())))
		if r.identities[key.Name()], err = sops.ReadIdentities([]string{name}); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

func (r *rig) read(path string) []byte {
	r.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	return text
}

func (r *rig) write(path string, text []byte) {
	r.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		r.Fatal(err)
	}
}

// sops runs it with no other key, configuration or home than the rig's.
func (r *rig) sops(args ...string) []byte {
	r.Helper()
	return r.run(r.program, args...)
}

// run runs a program in the rig's directory and environment, with sops in its PATH.
func (r *rig) run(program string, args ...string) []byte {
	r.Helper()
	return []byte(testutil.Isolated(r, r.dir, testutil.Path(filepath.Dir(r.program)), "HOME="+r.dir, "EDITOR=sed -i s/hunter2/hunter3/",
		"SOPS_AGE_KEY_FILE="+filepath.Join(r.keys, "age.txt")).Query(program, args...).Want(0))
}

// same wants a file to be read as sops reads it, by each of the keys, and returns its digest.
func (r *rig) same(name string, keys ...string) string {
	r.Helper()
	text, want := r.read(filepath.Join(r.dir, name)), r.sops("decrypt", name)
	for _, key := range keys {
		if got, err := sops.Decrypt(name, text, r.identities[key]); err != nil {
			r.Errorf("with %s: %v\n%s", key, err, text)
		} else if !bytes.Equal(got, want) {
			r.Errorf("with %s it is\n%s\nand sops prints\n%s\nof\n%s", key, got, want, text)
		}
	}
	digest, err := sops.Digest(name, text)
	if err != nil {
		r.Error(err)
	}
	return digest
}

// create encrypts a file for three keys, by a rule.
func (r *rig) create(name, text, rule string) {
	r.Helper()
	r.write(filepath.Join(r.dir, name), []byte(text))
	r.rule(rule, "age.txt", "ssh_ed25519", "ssh_rsa")
	r.sops("encrypt", "--in-place", name)
}

// rule says for whom files are encrypted, and what in them.
func (r *rig) rule(rule string, keys ...string) {
	r.Helper()
	var recipients []string
	for _, key := range keys {
		recipients = append(recipients, r.identities[key][0].Recipient)
	}
	r.write(filepath.Join(r.dir, ".sops.yaml"), fmt.Appendf(nil, "creation_rules: [{age: [%s], %s}]\n", strings.Join(recipients, ", "), rule))
}

func TestFilesOfTheRealSopsAreReadToTheByte(t *testing.T) {
	all := newRig(t)
	for _, input := range inputs {
		t.Run(input.name, func(t *testing.T) {
			r := &rig{t, all.program, all.keys, t.TempDir(), all.identities}
			name := input.name
			r.create(name, input.text, input.rule)
			written := r.same(name, "age.txt", "ssh_ed25519", "ssh_rsa")
			if *update {
				r.golden(name)
			}

			r.rule(input.rule, "age.txt", "other.txt", "pq.txt")
			r.sops("updatekeys", "--yes", name)
			if r.same(name, "age.txt", "other.txt", "pq.txt") != written {
				t.Errorf("updatekeys has changed the digest")
			}
			if _, err := sops.Decrypt(name, r.read(filepath.Join(r.dir, name)), r.identities["ssh_rsa"]); err == nil {
				t.Error("a recipient that was removed can open it")
			}

			r.sops("rotate", "--in-place", name)
			rotated := r.same(name, "age.txt", "other.txt", "pq.txt")
			if rotated == written {
				t.Error("rotate has not changed the digest")
			}
			if strings.Contains(input.text, "hunter2") {
				r.sops("edit", name)
				if r.same(name, "other.txt") == rotated {
					t.Error("an edit has not changed the digest")
				}
				if !bytes.Contains(r.sops("decrypt", name), []byte("hunter3")) {
					t.Error("nothing was edited")
				}
			}
		})
	}
}

func TestOddTextsOfTheRealSopsAreReadToTheByte(t *testing.T) {
	r := newRig(t)
	r.dir = t.TempDir()
	for _, name := range []string{"odd.yaml", "odd.json", "odd.env"} {
		r.create(name, odd(name), "")
		r.same(name, "age.txt")
	}
	r.sops("set", "odd.env", `["K1"]`, "5")
	r.sops("set", "odd.env", `["K2"]`, "1.50")
	r.sops("set", "odd.env", `["K3"]`, "true")
	r.same("odd.env", "age.txt")
}

// golden keeps a file and what sops prints of it for the product's own tests.
func (r *rig) golden(name string) {
	r.Helper()
	for folder, text := range map[string][]byte{"encrypted": r.read(filepath.Join(r.dir, name)), "plain": r.sops("decrypt", name)} {
		if err := os.WriteFile(filepath.Join(golden, folder, name), text, 0o644); err != nil {
			r.Fatal(err)
		}
	}
}
