// Package gitrig has what a measurement of perch's source needs besides internal/testing/gittest: repositories with as much history
// and as many refs as wanted, an SSH server that counts the bytes on its wire, and a program that links gitsrc alone.
package gitrig

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perch-gitops/perch/internal/testing/gittest"
)

// filesAFolder is how many manifests lie in one folder of a History.
const filesAFolder = 10

// History is a repository of manifests of 1 to 4 KB, and their changes: each commit changes one to three files. The same
// numbers give the same commits. Nothing is in its work tree.
type History struct {
	*gittest.Repo
	versions []int // of each file
	random   *rand.Rand
	now      time.Time
}

// NewHistory makes a repository. Its first commit has so many manifests beside the files that are given, which no later
// commit changes.
func NewHistory(t testing.TB, manifests int, given map[string]string) *History {
	t.Helper()
	h := &History{
		Repo: gittest.New(t), versions: make([]int, manifests),
		random: rand.New(rand.NewPCG(1, uint64(manifests))),
		now:    time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
	}
	var stream strings.Builder
	h.begin(&stream, "everything")
	for path, content := range given {
		file(&stream, path, content)
	}
	for i := range h.versions {
		file(&stream, manifestPath(i), manifest(i, 0))
	}
	h.GitWithInput(stream.String(), "fast-import", "--quiet", "--force")
	return h
}

// Commit adds so many commits to main, and returns the last one.
func (h *History) Commit(n int) string {
	h.T.Helper()
	var stream strings.Builder
	for i := range n {
		changed := map[int]bool{}
		for range 1 + h.random.IntN(3) {
			changed[h.random.IntN(len(h.versions))] = true
		}
		h.begin(&stream, "a change")
		if i == 0 {
			fmt.Fprintf(&stream, "from refs/heads/main^0\n")
		}
		for one := range h.versions {
			if changed[one] {
				h.versions[one]++
				file(&stream, manifestPath(one), manifest(one, h.versions[one]))
			}
		}
	}
	h.GitWithInput(stream.String(), "fast-import", "--quiet", "--force")
	return h.Head()
}

// Pack makes one pack of it all with the deltas and the bitmap of a well-kept server.
func (h *History) Pack() {
	h.T.Helper()
	h.Git("repack", "-q", "-a", "-d", "-f", "-b")
}

// AddPulls leaves so many refs on the server that the branch has nothing to do with, by writing the file of packed refs.
func (h *History) AddPulls(n int) {
	h.T.Helper()
	head := h.Head()
	lines := []string{head + " refs/heads/main\n"}
	for i := range n {
		lines = append(lines, fmt.Sprintf("%s refs/pull/%d/head\n", head, i+1))
	}
	slices.SortFunc(lines, func(a, b string) int { return strings.Compare(a[len(head):], b[len(head):]) })
	h.Write(".git/packed-refs", "# pack-refs with: peeled fully-peeled sorted \n"+strings.Join(lines, ""))
	if got := strings.Count(h.Git("for-each-ref", "--format=x"), "x"); got != n+1 {
		h.T.Fatalf("the repository has %d refs, want %d", got, n+1)
	}
}

func (h *History) begin(stream *strings.Builder, subject string) {
	h.now = h.now.Add(17 * time.Minute)
	fmt.Fprintf(stream, "commit refs/heads/main\ncommitter rig <rig@example.com> %d +0000\ndata %d\n%s\n", h.now.Unix(), len(subject), subject)
}

func file(stream *strings.Builder, path, content string) {
	fmt.Fprintf(stream, "M 100644 inline %s\ndata %d\n%s\n", path, len(content), content)
}
