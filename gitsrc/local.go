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

// local is a repository in a folder of this machine. It is read directly:
// go-git's transport for files runs the git binary, which a node need not
// have, and its server in Go holds every object of the pack in memory.
// It is opened for each question: packs come and go between two of them.
type local struct{ dir string }

func openLocal(dir string) (*filesystem.Storage, error) {
	gitDir, err := findGitDir(dir)
	if err != nil {
		return nil, err
	}
	store, isShallow, err := openStore(osfs.New(gitDir, osfs.WithBoundOS()), filesystem.Options{
		KeepDescriptors: true, // else each object opens its pack anew
		ExclusiveAccess: true, // and is looked for as a file of its own
	})
	if err == nil && isShallow {
		err = errors.New("is a shallow clone, whose history is missing; run git fetch --unshallow there")
	}
	return store, err
}

// openStore opens what git keeps of somebody's repository.
func openStore(files billy.Filesystem, o filesystem.Options) (store *filesystem.Storage, isShallow bool, err error) {
	o.LargeObjectThreshold = 1 << 20 // what is larger is streamed
	o.AlternatesFS = osfs.New("/", osfs.WithBoundOS())
	store = filesystem.NewStorageWithOptions(files, objcache.NewObjectLRU(objectCacheBytes), o)
	if err := knownFormat(store); err != nil {
		return nil, false, err
	}
	shallow, err := store.Shallow()
	return store, len(shallow) > 0, err
}

// knownFormat refuses a repository of a format that go-git does not read, and would take for an empty one (gitrepository-layout, git-config:
// extensions).
func knownFormat(store *filesystem.Storage) error {
	settings := config.New()
	if file, err := store.Filesystem().Open("config"); err == nil {
		_ = config.NewDecoder(file).Decode(settings) // nothing else in it matters here, so neither do mistakes
		_ = file.Close()
	}
	extensions := settings.Section("extensions")
	if format := extensions.Option("objectFormat"); format != "" && format != "sha1" {
		return fmt.Errorf("the repository names its objects by %q; perch reads sha1 alone: make the repository with git init --object-format=sha1", sanitize.Text(format, 40))
	}
	if format := extensions.Option("refStorage"); format != "" && format != "files" {
		return fmt.Errorf("the repository keeps its refs in the format %q, and perch reads files alone: run git refs migrate --ref-format=files there, or have a Git server serve it",
			sanitize.Text(format, 40))
	}
	return nil
}

// findGitDir accepts a bare repository and a folder with a .git folder in it.
func findGitDir(dir string) (string, error) {
	for _, candidate := range []string{filepath.Join(dir, ".git"), dir} {
		info, err := os.Stat(candidate)
		switch {
		case errors.Is(err, os.ErrNotExist):
			continue
		case err != nil:
			return "", err
		case !info.IsDir() && candidate != dir:
			return "", fmt.Errorf("%s is a linked work tree or submodule; name the repository it belongs to", dir)
		}
		if _, err := os.Stat(filepath.Join(candidate, "objects")); err == nil {
			if _, err := os.Stat(filepath.Join(candidate, "HEAD")); err == nil {
				return candidate, nil
			}
		}
	}
	return "", fmt.Errorf("%s is not a git repository", dir)
}

// Refs asks for the prefix as if it were a whole name first: that costs one look, however many refs there are.
func (l *local) Refs(ctx context.Context, prefix string) (found []remote.Ref, err error) {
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
		if errors.Is(err, fs.ErrNotExist) { // somebody removes or packs refs just now
			return nil
		}
		if err != nil || entry.IsDir() || strings.HasSuffix(path, ".lock") { // which ends the name of no ref
			return err
		}
		name, _ := filepath.Rel(gitDir, path)
		// One that is broken, as a power cut may leave it, is passed over: git upload-pack does not show it either, and go-git shows none then.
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

// addPackedRefs adds the refs that are in one file (gitrepository-layout) and have none of their own. Git reads them last too: what it packs
// meanwhile is in either.
func addPackedRefs(gitDir string, refs map[string]plumbing.Hash) error {
	text, err := os.ReadFile(filepath.Join(gitDir, "packed-refs"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for line := range strings.Lines(string(text)) {
		hash, name, _ := strings.Cut(strings.TrimSpace(line), " ")
		_, isKnown := refs[name]
		if !isKnown && plumbing.IsHash(hash) { // else it is a comment, or what the tag before points to
			refs[name] = plumbing.NewHash(hash)
		}
	}
	return nil
}

// Fetch gives a part of a history as if nothing of it were there: that is rare, and costs no network.
func (l *local) Fetch(ctx context.Context, want plumbing.Hash, haves []plumbing.Hash, p part, to io.Writer) error {
	store, err := openLocal(l.dir)
	if err != nil {
		return err
	}
	if p.depth != 0 {
		haves, p.shallow = nil, nil
	}
	defer store.Close() //nolint:errcheck // only read
	found, err := newObjects(ctx, store, want, haves, p)
	if err != nil {
		return fmt.Errorf("list the objects of %s: %w", want, err)
	}
	return writePack(ctx, store, found, to)
}

func (l *local) Close() {}
