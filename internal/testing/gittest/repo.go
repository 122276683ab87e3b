// Package gittest gives tests real Git repositories, and servers for them: git http-backend behind HTTP, and OpenSSH's.
//
// Most of what such a test costs is the start of processes. So nothing here starts one that it can do without.
package gittest

import (
	"bytes"
	"compress/zlib"
	"crypto/sha1"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Binary is git's path, found before any test changes PATH.
var Binary, _ = exec.LookPath("git")

// Env makes git the same for everybody, and keeps it from asking a person.
var Env = []string{
	"GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_SYSTEM=/dev/null", "LC_ALL=C", "GIT_TERMINAL_PROMPT=0",
	"GIT_AUTHOR_NAME=Ada", "GIT_AUTHOR_EMAIL=ada@example.com",
	"GIT_COMMITTER_NAME=Ada", "GIT_COMMITTER_EMAIL=ada@example.com",
}

// Repo is a repository with a work tree, in which the git binary works.
type Repo struct {
	T   testing.TB
	Dir string
	Env []string // of git, besides Env
}

// config keeps git from starting another git after each commit, to see whether there is something to tidy up.
const config = "[core]\n\trepositoryformatversion = 0\n\tbare = false\n\tlogallrefupdates = true\n[gc]\n\tauto = 0\n[maintenance]\n\tauto = false\n"

// New makes an empty repository with the branch main, as git init does.
func New(t testing.TB) *Repo {
	t.Helper()
	r := &Repo{T: t, Dir: filepath.Join(t.TempDir(), "fleet")}
	for _, dir := range []string{"info", "objects", "refs/heads"} {
		if err := os.MkdirAll(filepath.Join(r.Dir, ".git", dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	r.Write(".git/HEAD", "ref: refs/heads/main\n")
	r.Write(".git/config", config)
	return r
}

// With is the same repository for a git with more in its environment.
func (r *Repo) With(env ...string) *Repo {
	return &Repo{r.T, r.Dir, append(slices.Clip(r.Env), env...)}
}

// Git runs git in the work tree and returns what it printed.
func (r *Repo) Git(args ...string) string {
	r.T.Helper()
	return r.GitIn("", args...)
}

// GitIn is Git with an input.
func (r *Repo) GitIn(stdin string, args ...string) string {
	r.T.Helper()
	out, err := r.Try(stdin, args...)
	if err != nil {
		r.T.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// Try returns exactly what git printed, or what it says is wrong.
func (r *Repo) Try(stdin string, args ...string) (string, error) {
	cmd := exec.Command(Binary, args...)
	cmd.Dir = r.Dir
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Env = slices.Concat(os.Environ(), Env, r.Env)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("git %s: %w\n%s", strings.Join(args, " "), err, stderr.String())
	}
	return string(out), err
}

// Write writes a file of the work tree.
func (r *Repo) Write(name, content string) {
	r.T.Helper()
	path := filepath.Join(r.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		r.T.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		r.T.Fatal(err)
	}
}

// Edit replaces text in a file of the work tree.
func (r *Repo) Edit(name, old, next string) {
	r.T.Helper()
	text, err := os.ReadFile(filepath.Join(r.Dir, name))
	if err != nil || !strings.Contains(string(text), old) {
		r.T.Fatalf("%s does not contain %q: %v", name, old, err)
	}
	r.Write(name, strings.Replace(string(text), old, next, 1))
}

// CommitAll commits all that has changed in the work tree, and returns the commit's hash.
func (r *Repo) CommitAll(subject string) string {
	r.T.Helper()
	r.Git("add", "-A")
	r.Git("commit", "-q", "-m", subject)
	return r.Head()
}

// Revert takes the newest commit back, by another commit whose hash it returns.
func (r *Repo) Revert() string {
	r.T.Helper()
	r.Git("revert", "--no-edit", "HEAD")
	return r.Head()
}

// Commit writes one file, commits all that is new, and returns the commit's hash.
func (r *Repo) Commit(name, content string) string {
	r.T.Helper()
	_, err := os.Lstat(filepath.Join(r.Dir, name))
	r.Write(name, content)
	if err != nil { // which commit -a would pass over
		r.Git("add", "-A")
	}
	r.Git("commit", "-q", "-a", "-m", "Write "+name)
	return r.Head()
}

// Head is the hash of the newest commit, for which no git has to run.
func (r *Repo) Head() string {
	r.T.Helper()
	name := "HEAD"
	for {
		text, err := os.ReadFile(filepath.Join(r.Dir, ".git", name))
		if err != nil {
			r.T.Fatal(err)
		}
		target, more := strings.CutPrefix(strings.TrimSpace(string(text)), "ref: ")
		if !more {
			return target
		}
		name = target
	}
}

// packers are kept, since each of them takes a megabyte.
var packers = sync.Pool{New: func() any { return zlib.NewWriter(nil) }}

// Store writes an object, whatever is in it, and returns its hash.
func (r *Repo) Store(kind, content string) string {
	r.T.Helper()
	object := fmt.Appendf(nil, "%s %d\x00%s", kind, len(content), content)
	hash := fmt.Sprintf("%x", sha1.Sum(object))
	name := filepath.Join(".git/objects", hash[:2], hash[2:])
	if _, err := os.Stat(filepath.Join(r.Dir, name)); err == nil {
		return hash
	}
	var packed strings.Builder
	w := packers.Get().(*zlib.Writer)
	defer packers.Put(w)
	w.Reset(&packed)
	_, _ = w.Write(object)
	_ = w.Close()
	r.Write(name, packed.String())
	return hash
}
