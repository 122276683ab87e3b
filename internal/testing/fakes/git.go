package fakes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/testing/gittest"
	"github.com/perch-gitops/perch/render"
)

// Store keeps real commits, for any number of repositories.
type Store struct {
	repo   *gittest.Repo
	hashes sync.Map  // of files and folders that are in it, by what is in them
	opened sync.Pool // of *gitsrc.Repository that nobody uses now, and that know what they have read
}

// NewStore keeps them in a repository.
func NewStore(repo *gittest.Repo) *Store { return &Store{repo: repo} }

// keep stores what many worlds have in their repositories.
func (s *Store) keep(kind, content string) string {
	key := [2]string{kind, content}
	if hash, is := s.hashes.Load(key); is {
		return hash.(string)
	}
	hash := s.repo.Store(kind, content)
	s.hashes.Store(key, hash)
	return hash
}

// Git is a repository whose branch main people push to.
type Git struct {
	store *Store

	mutex   sync.Mutex
	main    string
	folders map[string]map[string]string // of each commit the trees of its folders
	left    []string                     // what main has named, and does not lead to any more
	parents map[string][]string          // of each commit
	down    bool
	slow    time.Duration // an answer takes so much longer
	changed time.Time     // when either was set last
}

// NewGit makes an empty one.
func NewGit(store *Store) *Git {
	return &Git{store: store, parents: map[string][]string{}, folders: map[string]map[string]string{}}
}

// Push publishes a commit with these files alone, and returns its hash.
func (g *Git) Push(subject string, files map[string]string) string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	var parents []string
	if g.main != "" {
		parents = []string{g.main}
	}
	return g.commit(subject, files, parents)
}

// ForcePush publishes one in the place of the newest.
func (g *Git) ForcePush(subject string, files map[string]string) string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.left = append(g.left, g.main)
	return g.commit(subject, files, g.parents[g.main])
}

// Merge publishes one that descends from all that main has ever named.
func (g *Git) Merge(subject string, files map[string]string) string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	parents := append([]string{g.main}, g.left...)
	g.left = nil
	return g.commit(subject, files, parents)
}

func (g *Git) commit(subject string, content map[string]string, parents []string) string {
	above := ""
	for _, parent := range parents {
		above += "parent " + parent + "\n"
	}
	at := fmt.Sprintf("Ada <ada@example.com> %d +0000\n", time.Now().Unix())
	files, folders := g.store.tree(content)
	hash := g.store.repo.Store("commit", "tree "+files+"\n"+above+"author "+at+"committer "+at+"\n"+subject+"\n")
	g.main, g.parents[hash], g.folders[hash] = hash, parents, folders
	return hash
}

// Descends reports whether ancestor is the commit or in its history.
func (g *Git) Descends(commit, ancestor string) bool {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	return g.descends(commit, ancestor)
}

func (g *Git) descends(commit, ancestor string) bool {
	return commit == ancestor || slices.ContainsFunc(g.parents[commit], func(parent string) bool { return g.descends(parent, ancestor) })
}

// tree stores files, given by their paths, as Git's trees: that of all, and those of the folders in it.
func (s *Store) tree(files map[string]string) (all string, of map[string]string) {
	of = map[string]string{}
	folders := map[string]map[string]string{}
	entries := map[string]string{} // by the name that Git sorts by
	for name, content := range files {
		if folder, rest, inside := strings.Cut(name, "/"); inside {
			if folders[folder] == nil {
				folders[folder] = map[string]string{}
			}
			folders[folder][rest] = content
			continue
		}
		entries[name] = "100644 " + name + "\x00" + raw(s.keep("blob", content))
	}
	for folder, inside := range folders {
		of[folder], _ = s.tree(inside)
		entries[folder+"/"] = "40000 " + folder + "\x00" + raw(of[folder])
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		text.WriteString(entries[name])
	}
	return s.keep("tree", text.String()), of
}

func raw(hash string) string {
	var bytes []byte
	_, _ = fmt.Sscanf(hash, "%x", &bytes)
	return string(bytes)
}

// Fail has the server be away, or back.
func (g *Git) Fail(down bool) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.down, g.changed = down, time.Now()
}

// Slow has each answer take so much longer.
func (g *Git) Slow(by time.Duration) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.slow, g.changed = by, time.Now()
}

// AnswersSince reports whether the server has been neither down nor slow since then.
func (g *Git) AnswersSince(then time.Time) bool {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	return !g.down && g.slow == 0 && g.changed.Before(then)
}

// Newest is the commit that main names; empty if nodes may refuse it, since it does not descend from all that main has named.
func (g *Git) Newest() string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	if len(g.left) > 0 {
		return ""
	}
	return g.main
}

// answers waits until the server does.
func (g *Git) answers(ctx context.Context) error {
	time.Sleep(50 * time.Millisecond)
	g.mutex.Lock()
	slow := g.slow
	g.mutex.Unlock()
	if slow > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(slow):
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// Source is what one node sees of it.
type Source struct {
	git  *Git
	repo *gitsrc.Repository
	cut  func() bool
	last *gitsrc.Commit
}

// Source reads it for a node that is cut off from it whenever cut says so.
func (g *Git) Source(cut func() bool) (*Source, error) {
	if repo, is := g.store.opened.Get().(*gitsrc.Repository); is {
		return &Source{git: g, repo: repo, cut: cut}, nil
	}
	repo, err := gitsrc.OpenRepository(g.store.repo.Dir, gitsrc.Limits{})
	return &Source{git: g, repo: repo, cut: cut}, err
}

// Close lets another Source use what this one has read. Nobody may use a commit of it any more.
func (s *Source) Close() { s.git.store.opened.Put(s.repo) }

// Main is what a Source follows.
const Main = "refs/heads/main"

// Follows implements agent.Source.
func (s *Source) Follows() string { return Main }

// AskAnew implements agent.Source.
func (s *Source) AskAnew() {}

var errAway = errors.New("the Git server does not answer")

// Fetch implements agent.Source.
func (s *Source) Fetch(ctx context.Context, after gitsrc.Accepted) (*gitsrc.Commit, error) {
	if err := s.git.answers(ctx); err != nil {
		return nil, err
	}
	s.git.mutex.Lock()
	defer s.git.mutex.Unlock()
	if s.git.down || s.cut() {
		return nil, errAway
	}
	newest := s.git.main
	switch {
	case newest == "":
		return nil, gitsrc.ErrNoRef
	case after.Commit != "" && after.Follows == Main && !s.git.descends(newest, after.Commit):
		return nil, &gitsrc.Refusal{Reason: gitsrc.ReasonDiverged, Commit: newest, Text: "it does not descend from " + after.Commit}
	}
	if s.last == nil || s.last.Hash != newest {
		commit, err := s.repo.Commit(newest)
		if err != nil {
			return nil, err
		}
		commit.Accepted, s.last = gitsrc.Accepted{Commit: commit.Hash, Follows: Main}, commit
	}
	return s.last, nil
}

var rendered sync.Map // what many worlds have in their repositories, by the tree of an overlay and the node

// Render implements agent.Renderer. It is the product's own renderer, which makes the same of the same overlay, whatever is beside it.
func (s *Source) Render(ctx context.Context, files fs.FS, overlays []string, node string) (render.Manifests, error) {
	s.git.mutex.Lock()
	last, trees := s.last, s.git.folders[s.last.Hash]
	s.git.mutex.Unlock()
	if last.FS() != files {
		return render.Overlays(ctx, files, overlays, node)
	}
	var all render.Manifests
	for _, overlay := range overlays {
		key := trees[overlay] + node
		known, is := rendered.Load(key)
		if !is {
			manifests, err := render.Overlays(ctx, files, []string{overlay}, node)
			if err != nil {
				return nil, err
			}
			known, _ = rendered.LoadOrStore(key, manifests)
		}
		all = append(all, known.(render.Manifests)...)
	}
	all.Sort()
	return all, nil
}
