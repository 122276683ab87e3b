package gitsrc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-git/go-billy/v5"
	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	objcache "github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/format/config"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"github.com/go-git/go-git/v5/storage/filesystem"

	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/internal/sanitize"
)

// localUpstream is a repository on the local file system. It is read directly because go-git's file transport runs the
// git binary, which a node may not have, and go-git's in-process server holds every object of a pack in memory. The
// repository is reopened for every request because packs can be added or removed between requests.
type localUpstream struct{ dir string }

func openLocal(dir string) (*filesystem.Storage, error) {
	gitDir, err := findGitDir(dir)
	if err != nil {
		return nil, err
	}
	store, isShallow, err := openStore(osfs.New(gitDir, osfs.WithBoundOS()), filesystem.Options{
		// KeepDescriptors avoids reopening the pack for every object.
		KeepDescriptors: true,
		// ExclusiveAccess avoids looking for a loose file for every object.
		ExclusiveAccess: true,
	})
	if err == nil && isShallow {
		err = errors.New("repository is a shallow clone with incomplete history; run git fetch --unshallow in it")
	}
	return store, err
}

// openStore opens the object store of a user's repository and reports whether it is a shallow clone.
func openStore(files billy.Filesystem, o filesystem.Options) (store *filesystem.Storage, isShallow bool, err error) {
	// Objects above this size are streamed.
	o.LargeObjectThreshold = 1 << 20
	o.AlternatesFS = osfs.New("/", osfs.WithBoundOS())
	store = filesystem.NewStorageWithOptions(files, objcache.NewObjectLRU(objectCacheBytes), o)
	if err := checkRepositoryFormat(store); err != nil {
		return nil, false, err
	}
	shallow, err := store.Shallow()
	return store, len(shallow) > 0, err
}

// checkRepositoryFormat rejects repository formats that go-git does not support and would treat as empty (see
// gitrepository-layout, and extensions in git-config).
func checkRepositoryFormat(store *filesystem.Storage) error {
	settings := config.New()
	if file, err := store.Filesystem().Open("config"); err == nil {
		// Only the extensions section is needed, so syntax errors are ignored.
		_ = config.NewDecoder(file).Decode(settings)
		_ = file.Close()
	}
	extensions := settings.Section("extensions")
	if format := extensions.Option("objectFormat"); format != "" && format != "sha1" {
		return fmt.Errorf("unsupported object format %q: only sha1 is supported; "+
			"create the repository with git init --object-format=sha1", sanitize.Text(format, 40))
	}
	if format := extensions.Option("refStorage"); format != "" && format != "files" {
		return fmt.Errorf("unsupported ref storage format %q: only files is supported; "+
			"run git refs migrate --ref-format=files in the repository, or serve it from a Git server",
			sanitize.Text(format, 40))
	}
	return nil
}

// findGitDir returns the Git directory of dir, which must be a bare repository or contain a .git directory.
func findGitDir(dir string) (string, error) {
	for _, candidate := range []string{filepath.Join(dir, ".git"), dir} {
		info, err := os.Stat(candidate)
		switch {
		case errors.Is(err, os.ErrNotExist):
			continue
		case err != nil:
			return "", err
		case !info.IsDir() && candidate != dir:
			return "", fmt.Errorf("%s is a linked worktree or submodule; specify the repository that it belongs to", dir)
		}
		if _, err := os.Stat(filepath.Join(candidate, "objects")); err == nil {
			if _, err := os.Stat(filepath.Join(candidate, "HEAD")); err == nil {
				return candidate, nil
			}
		}
	}
	return "", fmt.Errorf("%s is not a git repository", dir)
}

// Refs returns the refs whose names start with prefix. It first tries prefix as a full ref name, which takes a single
// lookup regardless of the number of refs.
func (l *localUpstream) Refs(ctx context.Context, prefix string) (found []remote.Ref, err error) {
	store, err := openLocal(l.dir)
	if err != nil {
		return nil, err
	}
	if r, err := storer.ResolveReference(store, plumbing.ReferenceName(prefix)); err == nil {
		return []remote.Ref{{Name: prefix, Hash: r.Hash()}}, nil
	}
	gitDir := store.Filesystem().Root()
	refs := map[string]plumbing.Hash{}
	err = filepath.WalkDir(filepath.Join(gitDir, "refs"), func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			// Another process is deleting or packing refs.
			return nil
		}
		if err != nil || entry.IsDir() || strings.HasSuffix(path, ".lock") {
			// Ref names cannot end in ".lock".
			return err
		}
		name, _ := filepath.Rel(gitDir, path)
		// Skip broken refs, which a power failure can leave behind. git upload-pack skips them too, whereas go-git
		// would list no refs at all.
		refs[name] = plumbing.ZeroHash
		if r, err := storer.ResolveReference(store, plumbing.ReferenceName(name)); err == nil {
			refs[name] = r.Hash()
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	if err := addPackedRefs(gitDir, refs); err != nil {
		return nil, err
	}
	for name, hash := range refs {
		if !hash.IsZero() && strings.HasPrefix(name, prefix) {
			found = append(found, remote.Ref{Name: name, Hash: hash})
		}
	}
	return found, nil
}

// addPackedRefs adds the refs in the packed-refs file (gitrepository-layout) that have no loose ref. Like Git, the
// caller reads packed refs last, so that a ref that is packed concurrently is found in one of the two places.
func addPackedRefs(gitDir string, refs map[string]plumbing.Hash) error {
	text, err := os.ReadFile(filepath.Join(gitDir, "packed-refs"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for line := range strings.Lines(string(text)) {
		hash, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		_, isKnown := refs[name]
		// Lines that do not start with a hash are comments or the peeled target of the preceding tag.
		if !isKnown && plumbing.IsHash(hash) {
			refs[name] = plumbing.NewHash(hash)
		}
	}
	return nil
}

// Fetch implements upstream. A fetch with a limited depth ignores the objects that the caller already has, because such
// fetches are rare and cause no network traffic.
func (l *localUpstream) Fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, opts fetchOptions, w io.Writer) error {
	store, err := openLocal(l.dir)
	if err != nil {
		return err
	}
	if opts.depth != 0 {
		haves = nil
		opts.shallow = nil
	}
	defer store.Close() //nolint:errcheck // The store is only read.
	found, err := collectMissingObjects(ctx, store, want, haves, opts)
	if err != nil {
		return fmt.Errorf("list objects of %s: %w", want, err)
	}
	return writePack(ctx, store, found, w)
}

func (l *localUpstream) Close() {}
