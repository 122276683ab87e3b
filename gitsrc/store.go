package gitsrc

import (
	"io/fs"
	"slices"
	"strings"

	"github.com/go-git/go-billy/v5"
	"github.com/go-git/go-git/v5/plumbing"
	objcache "github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/storage/filesystem"
)

// objectStore is go-git's storage, extended by the packs that were added after it was opened. go-git would notice them only by
// loading all indexes again, which takes far longer than fetching one commit of a large repository.
type objectStore struct {
	*filesystem.Storage
	// objects is the in-memory cache that the storages share.
	objects objcache.Object
	// added has a storage for each of those packs, newest first.
	added []*filesystem.Storage
	// recent holds the objects that were read last from a user's repository. go-git opens a file even for an object in its
	// own cache. It is nil for the cache of a node, whose damage must be noticed.
	recent objcache.Object
}

func newObjectStore(files billy.Filesystem) *objectStore {
	objects := objcache.NewObjectLRU(objectCacheBytes)
	return &objectStore{Storage: filesystem.NewStorage(files, objects), objects: objects}
}

// addPack makes the objects of a new pack available.
func (s *objectStore) addPack(hash plumbing.Hash) {
	files := singlePackFS{Filesystem: s.Filesystem(), prefix: "pack-" + hash.String()}
	s.added = slices.Insert(s.added, 0, filesystem.NewStorage(files, s.objects))
}

// singlePackFS hides everything but one pack, so that a lookup that misses costs no system call.
type singlePackFS struct {
	billy.Filesystem
	prefix string
}

func (f singlePackFS) Open(name string) (billy.File, error) {
	if !strings.Contains(name, f.prefix) {
		return nil, fs.ErrNotExist
	}
	return f.Filesystem.Open(name)
}

func (f singlePackFS) ReadDir(dir string) ([]fs.FileInfo, error) {
	if !strings.HasSuffix(dir, packDir) {
		return nil, nil
	}
	info, err := f.Stat(f.Join(dir, f.prefix+".pack"))
	if err != nil {
		return nil, err
	}
	return []fs.FileInfo{info}, nil
}

// findStorage returns the storage that has an object, if any does.
func (s *objectStore) findStorage(h plumbing.Hash) *filesystem.Storage {
	for _, storage := range s.added {
		if storage.HasEncodedObject(h) == nil {
			return storage
		}
	}
	return s.Storage
}

func (s *objectStore) HasEncodedObject(h plumbing.Hash) error {
	if s.recent != nil { // Only EncodedObject searches alternate object directories.
		_, err := s.EncodedObject(plumbing.AnyObject, h)
		return err
	}
	return s.findStorage(h).HasEncodedObject(h)
}

func (s *objectStore) EncodedObjectSize(h plumbing.Hash) (int64, error) {
	if object, isRecent := s.findRecent(h); isRecent {
		return object.Size(), nil
	}
	return s.findStorage(h).EncodedObjectSize(h)
}

func (s *objectStore) EncodedObject(t plumbing.ObjectType, h plumbing.Hash) (plumbing.EncodedObject, error) {
	if object, isRecent := s.findRecent(h); isRecent && (t == plumbing.AnyObject || t == object.Type()) {
		return object, nil
	}
	object, err := s.findStorage(h).EncodedObject(t, h)
	if _, isInMemory := object.(*plumbing.MemoryObject); isInMemory && err == nil && s.recent != nil {
		s.recent.Put(object)
	}
	return object, err
}

func (s *objectStore) findRecent(h plumbing.Hash) (plumbing.EncodedObject, bool) {
	if s.recent == nil {
		return nil, false
	}
	return s.recent.Get(h)
}

func (s *objectStore) DeltaObject(t plumbing.ObjectType, h plumbing.Hash) (plumbing.EncodedObject, error) {
	return s.findStorage(h).DeltaObject(t, h)
}

// HashesWithPrefix may return a hash more than once.
func (s *objectStore) HashesWithPrefix(prefix []byte) (hashes []plumbing.Hash, err error) {
	for _, storage := range append([]*filesystem.Storage{s.Storage}, s.added...) {
		found, err := storage.HashesWithPrefix(prefix)
		if err != nil {
			return nil, err
		}
		hashes = append(hashes, found...)
	}
	return hashes, nil
}
