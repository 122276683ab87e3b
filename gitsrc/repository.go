package gitsrc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-git/go-billy/v5"
	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	objcache "github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/storage/filesystem"
	"github.com/go-git/go-git/v5/storage/filesystem/dotgit"
)

// maxOpenPacks is the number of packs that stay open until a Repository is garbage collected. To open one takes longer than to
// read an object.
const maxOpenPacks = 8

// Repository is a local repository whose commits are read in the same way as on a node. It is read-only, never uses the
// network, and may be a shallow clone. It is not safe for concurrent use.
type Repository struct {
	cache     *cache
	limits    Limits
	isShallow bool
}

// OpenRepository opens the repository at dir, which must be the root of a worktree or a bare repository. The limits
// apply to the commits that it returns.
func OpenRepository(dir string, limits Limits) (*Repository, error) {
	if err := limits.validate(); err != nil {
		return nil, err
	}
	gitDir, commonDir, err := resolveGitDirs(dir)
	if err != nil {
		return nil, err
	}
	var files billy.Filesystem = osfs.New(gitDir, osfs.WithBoundOS())
	if commonDir != "" {
		files = dotgit.NewRepositoryFilesystem(files, osfs.New(commonDir, osfs.WithBoundOS()))
	}
	store, isShallow, err := openStore(files, filesystem.Options{MaxOpenDescriptors: maxOpenPacks})
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", gitDir, err)
	}
	objects := &objectStore{Storage: store, recent: objcache.NewObjectLRU(objectCacheBytes)}
	return &Repository{cache: &cache{dir: gitDir, store: objects, isUnmanaged: true}, limits: limits.withDefaults(), isShallow: isShallow}, nil
}

// resolveGitDirs returns the Git directory for dir. For a linked worktree, it also returns the common directory that
// all worktrees share.
func resolveGitDirs(dir string) (gitDir, commonDir string, err error) {
	dir, err = filepath.Abs(dir)
	if err != nil {
		return "", "", err
	}
	link, err := os.ReadFile(filepath.Join(dir, ".git"))
	if target, ok := strings.CutPrefix(strings.TrimSpace(string(link)), "gitdir: "); err == nil && ok {
		gitDir = resolvePath(dir, target)
		commonPath, err := os.ReadFile(filepath.Join(gitDir, "commondir"))
		if errors.Is(err, os.ErrNotExist) {
			// A submodule has no commondir file.
			return gitDir, "", nil
		}
		return gitDir, resolvePath(gitDir, strings.TrimSpace(string(commonPath))), err
	}
	gitDir, err = findGitDir(dir)
	if err == nil {
		return gitDir, "", nil
	}
	for parent := filepath.Dir(dir); parent != filepath.Dir(parent); parent = filepath.Dir(parent) {
		if _, statErr := os.Stat(filepath.Join(parent, ".git")); statErr == nil {
			return "", "", fmt.Errorf("%w, but %s is; specify the repository root", err, parent)
		}
	}
	return "", "", err
}

func resolvePath(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

// MergeBase returns the most recent common ancestor of two commits.
func (r *Repository) MergeBase(a, b *Commit) (base *Commit, err error) {
	defer r.cache.recoverAsDamage(plumbing.NewHash(a.Hash), &err)
	first, err := r.readCommit(plumbing.NewHash(a.Hash))
	if err != nil {
		return nil, err
	}
	second, err := r.readCommit(plumbing.NewHash(b.Hash))
	if err != nil {
		return nil, err
	}
	bases, err := first.MergeBase(second)
	if err != nil {
		return nil, fmt.Errorf("find merge base of %s and %s: %w%s", a, b, err, r.shallowHint())
	}
	if len(bases) == 0 {
		return nil, fmt.Errorf("%s and %s have no common history%s", a, b, r.shallowHint())
	}
	return newCommit("merge base of "+a.targetName+" and "+b.targetName, bases[0], r.cache, r.limits), nil
}

func (r *Repository) readCommit(commit plumbing.Hash) (*object.Commit, error) {
	o, err := object.GetCommit(r.cache.store, commit)
	if err != nil {
		return nil, fmt.Errorf("read commit %s: %w%s", commit, err, r.shallowHint())
	}
	return o, nil
}

// shallowHint returns a suffix for errors about missing commits if the repository is a shallow clone. CI pipelines
// often clone only the latest commit.
func (r *Repository) shallowHint() string {
	if !r.isShallow {
		return ""
	}
	return "; the repository is a shallow clone: " +
		"run git fetch --unshallow, or fetch the full history in the pipeline (GitHub: fetch-depth: 0 for actions/checkout; " +
		"GitLab: GIT_DEPTH: 0)"
}
