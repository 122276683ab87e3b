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
	"github.com/perch-gitops/perch/nodeselect"
	"github.com/perch-gitops/perch/render"
)

// ObjectStore holds real Git objects for any number of fake repositories.
type ObjectStore struct {
	repo *gittest.Repo
	// hashes maps the kind and content of each stored blob and tree to its hash.
	hashes sync.Map
	// idleRepositories holds unused *gitsrc.Repository values, so that their caches are reused.
	idleRepositories sync.Pool
}

// NewObjectStore returns a store that writes its objects to the given repository.
func NewObjectStore(repo *gittest.Repo) *ObjectStore { return &ObjectStore{repo: repo} }

// storeObject stores an object once, however many repositories contain it, and returns its hash.
func (s *ObjectStore) storeObject(kind, content string) string {
	key := [2]string{kind, content}
	if hash, ok := s.hashes.Load(key); ok {
		return hash.(string)
	}
	hash := s.repo.StoreObject(kind, content)
	s.hashes.Store(key, hash)
	return hash
}

// Git is a fake Git server with one repository and the branch main.
type Git struct {
	store *ObjectStore

	mutex sync.Mutex
	main  string
	// trees maps each commit to the tree hashes of its top-level directories.
	trees map[string]map[string]string
	// abandoned lists the commits that a force push has removed from main.
	abandoned []string
	// parents maps each commit to its parents.
	parents map[string][]string
	isDown  bool
	// latency is added to each response.
	latency time.Duration
	// faultChangedAt is when isDown or latency was last set.
	faultChangedAt time.Time
}

// NewGit returns a server with an empty repository.
func NewGit(store *ObjectStore) *Git {
	return &Git{store: store, parents: map[string][]string{}, trees: map[string]map[string]string{}}
}

// Push adds a commit that contains exactly the given files, and returns its hash.
func (g *Git) Push(subject string, files map[string]string) string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	var parents []string
	if g.main != "" {
		parents = []string{g.main}
	}
	return g.createCommit(subject, files, parents)
}

// ForcePush replaces the newest commit, and returns the hash of the replacement.
func (g *Git) ForcePush(subject string, files map[string]string) string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.abandoned = append(g.abandoned, g.main)
	return g.createCommit(subject, files, g.parents[g.main])
}

// Merge adds a commit that descends from every commit that main has ever pointed to, and returns its hash.
func (g *Git) Merge(subject string, files map[string]string) string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	parents := append([]string{g.main}, g.abandoned...)
	g.abandoned = nil
	return g.createCommit(subject, files, parents)
}

// Commit adds a commit with the given parents without moving main, and returns its hash.
func (g *Git) Commit(message string, files map[string]string, parents ...string) string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	return g.storeCommit(message, files, parents)
}

// SetMain moves main to a commit.
func (g *Git) SetMain(commit string) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.main = commit
}

// MarkCopy records that a commit replaces another in a rewritten history. IsDescendant then treats it as a descendant of the
// original, and clients accept it as they do if source.history is warn.
func (g *Git) MarkCopy(commit, original string) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.parents[commit] = append(slices.Clone(g.parents[commit]), original)
}

func (g *Git) createCommit(subject string, content map[string]string, parents []string) string {
	g.main = g.storeCommit(subject, content, parents)
	return g.main
}

func (g *Git) storeCommit(subject string, content map[string]string, parents []string) string {
	parentLines := ""
	for _, parent := range parents {
		parentLines += "parent " + parent + "\n"
	}
	signature := fmt.Sprintf("Ada <ada@example.com> %d +0000\n", time.Now().Unix())
	root, subtrees := g.store.storeTree(content)
	hash := g.store.repo.StoreObject("commit", "tree "+root+"\n"+parentLines+"author "+signature+"committer "+signature+"\n"+subject+"\n")
	g.parents[hash] = parents
	g.trees[hash] = subtrees
	return hash
}

// IsDescendant reports whether ancestor is commit itself or in its history.
func (g *Git) IsDescendant(commit, ancestor string) bool {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	return g.isDescendant(commit, ancestor)
}

func (g *Git) isDescendant(commit, ancestor string) bool {
	seen := map[string]bool{commit: true}
	for pending := []string{commit}; len(pending) > 0 && !seen[ancestor]; pending = pending[1:] {
		for _, parent := range g.parents[pending[0]] {
			if !seen[parent] {
				seen[parent] = true
				pending = append(pending, parent)
			}
		}
	}
	return seen[ancestor]
}

// storeTree stores files, keyed by path, as Git trees. It returns the hashes of the root and of its subdirectories.
func (s *ObjectStore) storeTree(files map[string]string) (root string, subtrees map[string]string) {
	subtrees = map[string]string{}
	dirs := map[string]map[string]string{}
	// The keys are the names by which Git sorts the entries of a tree.
	entries := map[string]string{}
	for name, content := range files {
		if dir, rest, isNested := strings.Cut(name, "/"); isNested {
			if dirs[dir] == nil {
				dirs[dir] = map[string]string{}
			}
			dirs[dir][rest] = content
			continue
		}
		entries[name] = "100644 " + name + "\x00" + decodeHash(s.storeObject("blob", content))
	}
	for dir, dirFiles := range dirs {
		subtrees[dir], _ = s.storeTree(dirFiles)
		entries[dir+"/"] = "40000 " + dir + "\x00" + decodeHash(subtrees[dir])
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		text.WriteString(entries[name])
	}
	return s.storeObject("tree", text.String()), subtrees
}

func decodeHash(hash string) string {
	var bytes []byte
	_, _ = fmt.Sscanf(hash, "%x", &bytes)
	return string(bytes)
}

// SetDown makes the server unavailable, or available again.
func (g *Git) SetDown(down bool) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.isDown = down
	g.faultChangedAt = time.Now()
}

// SetLatency adds a delay to each response.
func (g *Git) SetLatency(latency time.Duration) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.latency = latency
	g.faultChangedAt = time.Now()
}

// IsHealthySince reports whether the server has been neither down nor slow since the given time.
func (g *Git) IsHealthySince(since time.Time) bool {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	return !g.isDown && g.latency == 0 && g.faultChangedAt.Before(since)
}

// AcceptableHead returns the commit that main points to. The result is empty if nodes may refuse that commit because of
// a force push.
func (g *Git) AcceptableHead() string {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	if len(g.abandoned) > 0 {
		return ""
	}
	return g.main
}

// waitForResponse sleeps for the duration of one request.
func (g *Git) waitForResponse(ctx context.Context) error {
	time.Sleep(50 * time.Millisecond)
	g.mutex.Lock()
	latency := g.latency
	g.mutex.Unlock()
	if latency > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(latency):
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// Source is one node's client of the fake Git server.
type Source struct {
	git           *Git
	repo          *gitsrc.Repository
	isPartitioned func() bool
	lastCommit    *gitsrc.Commit
}

// NewSource returns a client whose fetches fail whenever isPartitioned returns true.
func (g *Git) NewSource(isPartitioned func() bool) (*Source, error) {
	if repo, ok := g.store.idleRepositories.Get().(*gitsrc.Repository); ok {
		return &Source{git: g, repo: repo, isPartitioned: isPartitioned}, nil
	}
	repo, err := gitsrc.OpenRepository(g.store.repo.Dir, gitsrc.Limits{})
	return &Source{git: g, repo: repo, isPartitioned: isPartitioned}, err
}

// Close releases the repository and its cache for reuse. Commits from this Source must not be used afterward.
func (s *Source) Close() { s.git.store.idleRepositories.Put(s.repo) }

// MainRef is the ref that every Source follows.
const MainRef = "refs/heads/main"

// Follows implements agent.Source.
func (s *Source) Follows() string { return MainRef }

// AskAnew implements agent.Source.
func (s *Source) AskAnew() {}

var errGitUnavailable = errors.New("the Git server is unavailable")

// Fetch implements agent.Source.
func (s *Source) Fetch(ctx context.Context, after gitsrc.Accepted) (*gitsrc.Commit, error) {
	if err := s.git.waitForResponse(ctx); err != nil {
		return nil, err
	}
	s.git.mutex.Lock()
	defer s.git.mutex.Unlock()
	if s.git.isDown || s.isPartitioned() {
		return nil, errGitUnavailable
	}
	newest := s.git.main
	hasAcceptedCommit := after.Commit != "" && after.Follows == MainRef
	switch {
	case newest == "":
		return nil, gitsrc.ErrNoRef
	case hasAcceptedCommit && !s.git.isDescendant(newest, after.Commit):
		return nil, &gitsrc.Refusal{Reason: gitsrc.ReasonDiverged, Commit: newest, Text: "it does not descend from " + after.Commit}
	}
	if s.lastCommit == nil || s.lastCommit.Hash != newest {
		commit, err := s.repo.Commit(newest)
		if err != nil {
			return nil, err
		}
		commit.Accepted = gitsrc.Accepted{Commit: commit.Hash, Follows: MainRef}
		s.lastCommit = commit
	}
	return s.lastCommit, nil
}

// renderCache holds rendered manifests, keyed by the overlay's tree hash and the node name.
var renderCache sync.Map

// Render implements agent.Renderer. It caches the real renderer's output for each overlay, which does not depend on the
// other overlays.
func (s *Source) Render(ctx context.Context, files fs.FS, overlays []string, node string, vars nodeselect.Vars) (render.Manifests, error) {
	s.git.mutex.Lock()
	last := s.lastCommit
	trees := s.git.trees[last.Hash]
	s.git.mutex.Unlock()
	if vars != nil {
		return render.OverlaysWithVariables(ctx, files, overlays, node, vars)
	}
	var all render.Manifests
	for _, overlay := range overlays {
		key := trees[overlay] + node
		if last.FS() != files {
			key = listFiles(files, overlay) + node
		}
		cached, ok := renderCache.Load(key)
		if !ok {
			manifests, err := render.Overlays(ctx, files, []string{overlay}, node)
			if err != nil {
				return nil, err
			}
			cached, _ = renderCache.LoadOrStore(key, manifests)
		}
		all = append(all, cached.(render.Manifests)...)
	}
	all.Sort()
	return all, nil
}

// listFiles returns the names and contents of the files in a directory, to identify an overlay of an earlier commit.
func listFiles(files fs.FS, dir string) string {
	var listing strings.Builder
	entries, err := fs.ReadDir(files, dir)
	fmt.Fprintln(&listing, dir, err)
	for _, entry := range entries {
		data, err := fs.ReadFile(files, dir+"/"+entry.Name())
		fmt.Fprintln(&listing, entry.Name(), string(data), err)
	}
	return listing.String()
}
