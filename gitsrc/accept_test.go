package gitsrc_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/gitsrc/signature"
	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// signingKey makes an SSH key and returns the file of it, and its line of an allowed signers file.
func signingKey(t *testing.T, principal string) (file, allowed string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "key")
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", file).CombinedOutput(); err != nil {
		t.Fatalf("ssh-keygen, of the package openssh-client: %v\n%s", err, out)
	}
	return file, principal + " namespaces=\"git\" " + string(read(t, file+".pub"))
}

// signWith makes a repository sign with a key.
func signWith(r *gittest.Repo, key string) {
	r.T.Helper()
	r.Git("config", "gpg.format", "ssh")
	r.Git("config", "user.signingkey", key)
	r.Git("config", "commit.gpgsign", "true")
	r.Git("config", "tag.gpgsign", "true")
}

func signedBy(allowed string) func(*gitsrc.Config) {
	return func(c *gitsrc.Config) {
		c.Verify = signature.New(signature.Config{Mode: signature.ModeRequired, AllowedSigners: allowed})
	}
}

func TestOnlyWhatIsSignedIsFetched(t *testing.T) {
	ada, adasLine := signingKey(t, "ada@example.com")
	eve, _ := signingKey(t, "eve@example.com")
	allowed := filepath.Join(t.TempDir(), "allowed")
	write(t, allowed, adasLine)
	r := gittest.New(t)
	signWith(r, ada)
	good := r.Commit("a.yaml", "one\n")
	s, _ := source(t, serve(t, r).url(), signedBy(allowed))
	c := fetch(t, s)
	wantCommit(t, c, good)
	if !strings.Contains(c.Signer, "ada@example.com") || !strings.Contains(c.Signer, "SHA256:") {
		t.Errorf("the signer is %q", c.Signer)
	}

	r.Git("config", "user.signingkey", eve)
	r.Commit("a.yaml", "eve's\n")
	wantRefusal(t, refusedAfter(t, s, c.Accepted, "commit signature verification failed", "nothing was changed"), "unknown-key")
	r.Git("config", "commit.gpgsign", "false")
	r.Commit("a.yaml", "nobody's\n")
	wantRefusal(t, refusedAfter(t, s, c.Accepted, "git commit -S --allow-empty"), "unsigned")
	forged := strings.Replace(r.Git("cat-file", "commit", good), "Write a.yaml", "Wrote a.yaml", 1)
	r.Git("update-ref", "refs/heads/main", r.StoreObject("commit", forged+"\n"))
	wantRefusal(t, fetchError(t, s), "broken")

	// Ada signs what eve and nobody did before: her signature covers it.
	r.Git("reset", "-q", "--hard", good)
	r.Git("config", "user.signingkey", ada)
	r.Commit("a.yaml", "nobody's\n")
	r.Git("config", "commit.gpgsign", "true")
	next := r.Commit("a.yaml", "two\n")
	wantCommit(t, fetchAfter(t, s, c.Accepted), next)

	write(t, allowed, "# ada has left\n")
	refusedAfter(t, s, c.Accepted) // though it was fetched and accepted before
	if err := os.Remove(allowed); err != nil {
		t.Fatal(err)
	}
	wantRefusal(t, refusedAfter(t, s, c.Accepted), "keys")
}

func TestASignedTagAnswersForItsCommit(t *testing.T) {
	ada, adasLine := signingKey(t, "ada@example.com")
	allowed := filepath.Join(t.TempDir(), "allowed")
	write(t, allowed, adasLine)
	r := gittest.New(t)
	unsigned := r.Commit("a.yaml", "one\n")
	r.Git("tag", "v1.0.0")
	r.Git("tag", "-a", "-m", "unsigned", "v1.0.1")
	signWith(r, ada)
	r.Git("tag", "-s", "-m", "signed", "v1.0.2")
	follows := func(tag string) *gitsrc.Source {
		s, _ := source(t, serve(t, r).url(), signedBy(allowed), follow(func(c *gitsrc.Config) { c.Tag = tag }))
		return s
	}
	wantRefusal(t, fetchError(t, follows("v1.0.0"), "git tag -s"), "unsigned")
	wantRefusal(t, fetchError(t, follows("v1.0.1"), "tag signature verification failed"), "unsigned")
	wantCommit(t, fetch(t, follows("v1.0.2")), unsigned)

	// An old tag under a new name: the signature is good, the name is not what was signed.
	r.Git("update-ref", "refs/tags/v9.0.0", r.Git("rev-parse", "refs/tags/v1.0.2"))
	wantRefusal(t, fetchError(t, follows("v9.0.0"), `tag object named "v1.0.2"`), gitsrc.ReasonTagName)
	s, _ := source(t, r.Dir, signedBy(allowed), follow(func(c *gitsrc.Config) { c.Semver = "*" }))
	wantRefusal(t, fetchError(t, s), gitsrc.ReasonTagName)
	r.Git("tag", "-d", "v9.0.0")
	wantCommit(t, fetch(t, s), unsigned)
}
