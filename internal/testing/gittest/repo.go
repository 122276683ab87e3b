// Package gittest provides real Git repositories for tests, and serves them through git http-backend and OpenSSH.
//
// Starting processes dominates the cost of such tests, so this package avoids it wherever possible.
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

// Binary is the path of git, resolved before any test changes PATH.
var Binary, _ = exec.LookPath("git")

// Env isolates git from the user's configuration, and disables prompts.
var Env = []string{
	"GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_SYSTEM=/dev/null", "LC_ALL=C", "GIT_TERMINAL_PROMPT=0",
	"GIT_AUTHOR_NAME=Ada", "GIT_AUTHOR_EMAIL=ada@example.com",
	"GIT_COMMITTER_NAME=Ada", "GIT_COMMITTER_EMAIL=ada@example.com",
}

// Repo is a repository with a working tree, operated through the git binary.
type Repo struct {
	T   testing.TB
	Dir string
	// Env is added to git's environment after the package's Env.
	Env []string
}

// repositoryConfig disables automatic maintenance, which would start another process after each commit.
const repositoryConfig = "[core]\n\trepositoryformatversion = 0\n\tbare = false\n\tlogallrefupdates = true\n[gc]\n\tauto = 0\n[maintenance]\n\tauto = false\n"

// New creates an empty repository with the branch main, as git init does.
func New(t testing.TB) *Repo {
	t.Helper()
	r := &Repo{T: t, Dir: filepath.Join(t.TempDir(), "fleet")}
	for _, dir := range []string{"info", "objects", "refs/heads"} {
		if err := os.MkdirAll(filepath.Join(r.Dir, ".git", dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	r.Write(".git/HEAD", "ref: refs/heads/main\n")
	r.Write(".git/config", repositoryConfig)
	return r
}

// WithEnv returns a handle to the same repository that runs git with additional environment variables.
func (r *Repo) WithEnv(env ...string) *Repo {
	return &Repo{r.T, r.Dir, append(slices.Clip(r.Env), env...)}
}

// Git runs git in the working tree and returns its trimmed output. It fails the test on an error.
func (r *Repo) Git(args ...string) string {
	r.T.Helper()
	return r.GitWithInput("", args...)
}

// GitWithInput is like Git, but passes stdin to the command.
func (r *Repo) GitWithInput(stdin string, args ...string) string {
	r.T.Helper()
	out, err := r.TryGit(stdin, args...)
	if err != nil {
		r.T.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// TryGit runs git and returns its exact output. An error includes the command's standard error.
func (r *Repo) TryGit(stdin string, args ...string) (string, error) {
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

// Write writes a file in the working tree.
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

// Edit replaces the first occurrence of a text in a file of the working tree.
func (r *Repo) Edit(name, old, replacement string) {
	r.T.Helper()
	text, err := os.ReadFile(filepath.Join(r.Dir, name))
	if err != nil || !strings.Contains(string(text), old) {
		r.T.Fatalf("%s does not contain %q: %v", name, old, err)
	}
	r.Write(name, strings.Replace(string(text), old, replacement, 1))
}

// CommitAll commits all changes in the working tree, and returns the commit's hash.
func (r *Repo) CommitAll(subject string) string {
	r.T.Helper()
	r.Git("add", "-A")
	r.Git("commit", "-q", "-m", subject)
	return r.Head()
}

// Revert reverts the newest commit, and returns the hash of the new commit.
func (r *Repo) Revert() string {
	r.T.Helper()
	r.Git("revert", "--no-edit", "HEAD")
	return r.Head()
}

// Commit writes one file, commits it with any other changes, and returns the commit's hash.
func (r *Repo) Commit(name, content string) string {
	r.T.Helper()
	_, err := os.Lstat(filepath.Join(r.Dir, name))
	r.Write(name, content)
	if err != nil { // The file is new, so git commit -a would skip it.
		r.Git("add", "-A")
	}
	r.Git("commit", "-q", "-a", "-m", "Write "+name)
	return r.Head()
}

// Head returns the hash of the newest commit without starting git.
func (r *Repo) Head() string {
	r.T.Helper()
	name := "HEAD"
	for {
		text, err := os.ReadFile(filepath.Join(r.Dir, ".git", name))
		if err != nil {
			r.T.Fatal(err)
		}
		target, isSymbolic := strings.CutPrefix(strings.TrimSpace(string(text)), "ref: ")
		if !isSymbolic {
			return target
		}
		name = target
	}
}

// zlibWriters pools the writers, because each one allocates a megabyte.
var zlibWriters = sync.Pool{New: func() any { return zlib.NewWriter(nil) }}

// StoreObject writes a loose object without validating its content, and returns its hash.
func (r *Repo) StoreObject(kind, content string) string {
	r.T.Helper()
	object := fmt.Appendf(nil, "%s %d\x00%s", kind, len(content), content)
	hash := fmt.Sprintf("%x", sha1.Sum(object))
	name := filepath.Join(".git/objects", hash[:2], hash[2:])
	if _, err := os.Stat(filepath.Join(r.Dir, name)); err == nil {
		return hash
	}
	var compressed strings.Builder
	w := zlibWriters.Get().(*zlib.Writer)
	defer zlibWriters.Put(w)
	w.Reset(&compressed)
	_, _ = w.Write(object)
	_ = w.Close()
	r.Write(name, compressed.String())
	return hash
}
