package attack

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/testutil"
)

// signer is settings of git that make it sign as somebody.
type signer struct {
	settings []string // name=value
	env      []string
}

// newSSHSigner makes a key, and says what its line in an allowed_signers file is.
func newSSHSigner(t testing.TB, name string) (signer, string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	run(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", name, "-f", file)
	public, err := os.ReadFile(file + ".pub")
	if err != nil {
		t.Fatal(err)
	}
	return signer{settings: []string{"gpg.format=ssh", "user.signingkey=" + file}}, strings.TrimSpace(string(public))
}

// newGPGHome is a folder for gpg's keys whose path is short: gpg-agent's socket is in it.
func newGPGHome(t testing.TB) string {
	t.Helper()
	if _, err := exec.LookPath("gpg"); err != nil {
		t.Fatal("there is no gpg: install the package gnupg")
	}
	home := shortDir(t)
	t.Cleanup(func() { _ = exec.Command("gpgconf", "--homedir", home, "--kill", "all").Run() })
	return home
}

// newGPGSigner makes a key that expires as gpg says it: "never", "seconds=1".
func newGPGSigner(t testing.TB, home, name, expires string) signer {
	t.Helper()
	gpg(t, home, "--quick-generate-key", "--passphrase", "", name, "ed25519", "sign", expires)
	return signer{settings: []string{"gpg.format=openpgp", "user.signingkey=" + name}, env: []string{"GNUPGHOME=" + home}}
}

func gpg(t testing.TB, home string, args ...string) string {
	t.Helper()
	return run(t, "gpg", append([]string{"--homedir", home, "--batch", "--yes", "--pinentry-mode", "loopback", "-q"}, args...)...)
}

// run runs a program and returns what it prints.
func run(t testing.TB, name string, args ...string) string {
	t.Helper()
	return testutil.Run(t, name, args...).Want(0)
}

// arguments are the settings on git's command line.
func (s signer) arguments() (args []string) {
	for _, setting := range s.settings {
		args = append(args, "-c", setting)
	}
	return args
}

// commit has the real git make and sign a commit.
func (s signer) commit(r *repository, tree hash, subject string, parents ...hash) hash {
	r.T.Helper()
	args := append(s.arguments(), "commit-tree", "-S", "-m", subject)
	for _, p := range parents {
		args = append(args, "-p", string(p))
	}
	return hash(r.WithEnv(append(r.dates(), s.env...)...).Git(append(args, string(tree))...))
}

// tag has the real git make and sign a tag.
func (s signer) tag(r *repository, name string, of hash) hash {
	r.T.Helper()
	r.WithEnv(append(r.dates(), s.env...)...).Git(append(s.arguments(), "tag", "-f", "-s", "-m", "release", name, string(of))...)
	return r.at("refs/tags/" + name)
}

func (r *repository) dates() []string {
	when := fmt.Sprintf("%d +0000", r.date())
	return []string{"GIT_AUTHOR_DATE=" + when, "GIT_COMMITTER_DATE=" + when}
}
