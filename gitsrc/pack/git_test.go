package pack

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// repo is a repository whose packs are the same each time.
type repo struct{ *gittest.Repo }

func newRepo(t testing.TB) *repo {
	return &repo{gittest.New(t).WithEnv("GIT_AUTHOR_DATE=1700000000 +0000", "GIT_COMMITTER_DATE=1700000000 +0000")}
}

// git runs git in the work tree and returns exactly what it printed.
func (r *repo) git(stdin string, args ...string) string {
	r.T.Helper()
	out, err := r.TryGit(stdin, args...)
	if err != nil {
		r.T.Fatal(err)
	}
	return out
}

// history imports commits, each of which changes a line of one of the files, so that they are deltas of each other.
func (r *repo) history(commits, files int) {
	r.T.Helper()
	const lines = 50
	content := make([][]string, files)
	for i := range content {
		for n := range lines {
			content[i] = append(content[i], fmt.Sprintf("line %d of file %d, %x\n", n, i, n*2654435761))
		}
	}
	var script strings.Builder
	for n := range commits {
		i := n * 7 % files
		content[i][n/files*11%lines] = fmt.Sprintf("changed by commit %d\n", n)
		text := strings.Join(content[i], "")
		fmt.Fprintf(&script, "commit refs/heads/main\ncommitter Ada <ada@example.com> %d +0000\ndata 9\na change\n", 1700000000+n)
		fmt.Fprintf(&script, "M 100644 inline folder-%d/file-%d.yaml\ndata %d\n%s", i%10, i, len(text), text)
	}
	r.git(script.String(), "fast-import", "--quiet")
}

// pack gives the pack that git makes of all objects, with these arguments to pack-objects.
func (r *repo) pack(args ...string) []byte {
	r.T.Helper()
	return []byte(r.git("", append([]string{"pack-objects", "-q", "--revs", "--all", "--stdout"}, args...)...))
}

// oracle is git index-pack in a repository that has nothing.
type oracle struct{ *repo }

func newOracle(t testing.TB) oracle { return oracle{newRepo(t)} }

// index gives the index that git makes, or why it does not.
func (o oracle) index(content []byte, args ...string) ([]byte, error) {
	o.T.Helper()
	o.Write("it.pack", string(content))
	idx := filepath.Join(o.Dir, "it.idx")
	os.Remove(idx)
	args = append([]string{"index-pack", "--no-rev-index"}, args...)
	if _, err := o.TryGit("", append(args, "-o", idx, "it.pack")...); err != nil {
		return nil, err
	}
	index, err := os.ReadFile(idx)
	if err != nil {
		o.T.Fatal(err)
	}
	return index, nil
}

// fsck has git check a repository which is that pack and the index of ours.
func (o oracle) fsck(content, index []byte) {
	o.T.Helper()
	r := newRepo(o.T)
	r.Write(".git/objects/pack/pack-1.pack", string(content))
	r.Write(".git/objects/pack/pack-1.idx", string(index))
	r.git("", "verify-pack", ".git/objects/pack/pack-1.idx")
	r.git("", "fsck", "--full", "--strict")
}
