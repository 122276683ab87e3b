package signature_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// tool finds a program that the tests cannot do without.
func tool(t testing.TB, name, from string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("there is no %s: install the package %s", name, from)
	}
	return path
}

// repo is a repository, and keeps the GnuPG that git judges in it with.
type repo struct {
	*gittest.Repo
	n    int
	gpgs map[string]string // programs, by what they know
}

func newRepo(t testing.TB) *repo { return &repo{Repo: gittest.New(t), gpgs: map[string]string{}} }

// object returns an object's content as it is stored.
func (r *repo) object(kind, name string) []byte {
	r.T.Helper()
	out, err := r.TryGit("", "cat-file", kind, name)
	if err != nil {
		r.T.Fatal(err)
	}
	return []byte(out)
}

// commit makes a commit of a changed file with the flags and environment, and returns its content.
func (r *repo) commit(env []string, args ...string) []byte {
	r.T.Helper()
	r.n++
	r.Write("file", fmt.Sprintln(r.n))
	r.Git("add", "-A")
	r.WithEnv(env...).Git(append(args, "-q")...)
	return r.object("commit", "HEAD")
}

// tag makes an annotated tag and returns its content.
func (r *repo) tag(name string, args ...string) []byte {
	r.T.Helper()
	r.Git(append(args, "-m", "A release", name)...)
	return r.object("tag", name)
}

// embed puts an armored signature into a commit, where git puts it.
func embed(payload, signature []byte) []byte {
	head, body, _ := bytes.Cut(payload, []byte("\n\n"))
	folded := strings.ReplaceAll(strings.TrimSuffix(string(signature), "\n"), "\n", "\n ")
	return []byte(string(head) + "\ngpgsig " + folded + "\n\n" + string(body))
}

// write makes a file that only its owner may write.
func write(t testing.TB, path string, content []byte) string {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
