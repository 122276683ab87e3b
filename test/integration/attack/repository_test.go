package attack

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// repository is one that a real git serves.
type repository struct {
	*gittest.Repo
	made []object // what was put into it, in order
	age  int64    // how many commits there are
}

func newRepository(t testing.TB) *repository {
	t.Helper()
	r := &repository{Repo: gittest.New(t)}
	for _, setting := range []string{"http.receivepack=false", "uploadpack.allowAnySHA1InWant=true", "core.compression=1", "pack.window=0"} {
		name, value, _ := strings.Cut(setting, "=")
		r.Git("config", name, value)
	}
	return r
}

// commit writes a commit that nobody has signed.
func (r *repository) commit(tree hash, subject string, parents ...hash) hash {
	var b strings.Builder
	fmt.Fprintf(&b, "tree %s\n", tree)
	for _, p := range parents {
		fmt.Fprintf(&b, "parent %s\n", p)
	}
	when := r.date()
	fmt.Fprintf(&b, "author tester <tester@example.com> %d +0000\ncommitter tester <tester@example.com> %d +0000\n\n%s\n", when, when, subject)
	return r.put("commit", []byte(b.String()))
}

// date is the next commit's, in seconds since 1970, each a second after the one before.
func (r *repository) date() int64 {
	r.age++
	return time.Now().Add(-24*time.Hour).Unix() + r.age
}

// point makes a ref name an object, whatever that is, as somebody with a shell on the server would.
func (r *repository) point(ref string, h hash) { r.T.Helper(); r.Write(".git/"+ref, string(h)+"\n") }

func (r *repository) remove(ref string) {
	r.T.Helper()
	if err := os.Remove(filepath.Join(r.Dir, ".git", ref)); err != nil {
		r.T.Fatal(err)
	}
}

func (r *repository) at(ref string) hash { r.T.Helper(); return hash(r.Git("rev-parse", ref)) }

const mainBranch = "refs/heads/main"
