package signature_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc/signature"
)

// verdict is a case: an object, whom the node trusts, and what both say to it.
type verdict struct {
	name       string
	kind       string // "commit" or "tag"
	raw        []byte
	keyrings   [][]byte
	signers    string // the allowed signers file
	principals []string
	want       string // the Reason, or "" if it is accepted
	stricter   string // why it is refused although some versions of git accept it
	by         string // what Signer has to contain
}

// config writes the trust files.
func (v verdict) config(t testing.TB) signature.Config {
	t.Helper()
	c := signature.Config{Mode: signature.ModeRequired, Principals: v.principals}
	dir := t.TempDir()
	for i, keyring := range v.keyrings {
		c.OpenPGPKeyrings = append(c.OpenPGPKeyrings, write(t, filepath.Join(dir, "keyring"+string(rune('a'+i))), keyring))
	}
	if v.signers != "" {
		c.AllowedSigners = write(t, filepath.Join(dir, "signers"), []byte(v.signers))
	}
	return c
}

// ours is what a new Verifier says: the Reason, or "" if it accepts.
func ours(t testing.TB, c signature.Config, kind string, raw []byte) (string, signature.Signer, error) {
	t.Helper()
	verifier := signature.New(c)
	verify := verifier.VerifyCommit
	if kind == "tag" {
		verify = verifier.VerifyTag
	}
	signer, err := verify(raw)
	if err == nil {
		return "", signer, nil
	}
	var refusal *signature.VerificationError
	if !errors.As(err, &refusal) || refusal.Reason == "" || signer != (signature.Signer{}) {
		t.Fatalf("the error is no refusal: %v, %v", signer, err)
	}
	return refusal.Reason, signer, err
}

// oracle is git with exactly these keys.
type oracle struct {
	repo *repo
	gpg  string
	ssh  string
}

func newOracle(t testing.TB, r *repo, c signature.Config) oracle {
	t.Helper()
	var knows string
	for _, path := range c.OpenPGPKeyrings {
		knows += string(readFile(t, path))
	}
	if r.gpgs[knows] == "" {
		home := newGPG(r.T)
		for _, path := range c.OpenPGPKeyrings {
			home.run(nil, "--import", path)
		}
		r.gpgs[knows] = home.program()
	}
	return oracle{r, r.gpgs[knows], c.AllowedSigners}
}

func (o oracle) accepts(kind string, raw []byte) (bool, string) {
	_, err := o.repo.TryGit("", "-c", "gpg.program="+o.gpg, "-c", "gpg.ssh.allowedSignersFile="+o.ssh, "verify-"+kind, o.repo.StoreObject(kind, string(raw)))
	if err != nil {
		return false, err.Error()
	}
	return true, ""
}

// judge compares the verdicts.
func (v verdict) judge(t *testing.T, r *repo) {
	t.Helper()
	c := v.config(t)
	reason, signer, err := ours(t, c, v.kind, v.raw)
	if reason != v.want {
		t.Errorf("the verdict is %q, want %q: %v, %v", reason, v.want, signer, err)
	}
	if reason == "" && (v.by == "" || !strings.Contains(signer.String(), v.by)) {
		t.Errorf("it is signed by %v, want %q", signer, v.by)
	}
	accepts, why := newOracle(t, r, c).accepts(v.kind, v.raw)
	switch {
	case reason == "" && !accepts:
		t.Errorf("git refuses what is accepted here: %s", why)
	case reason != "" && accepts && v.stricter == "":
		t.Errorf("git accepts what is refused here, and the case does not say why: %v", err)
	}
	if testing.Verbose() && err != nil {
		t.Log(err)
	}
}

func judgeAll(t *testing.T, r *repo, cases []verdict) {
	t.Helper()
	for _, v := range cases {
		t.Run(v.name, func(t *testing.T) {
			if v.kind == "" {
				v.kind = "commit"
			}
			v.judge(t, r)
		})
	}
}

func list(args ...string) []string { return args }

func join(parts ...[]string) []string {
	var all []string
	for _, p := range parts {
		all = append(all, p...)
	}
	return all
}
