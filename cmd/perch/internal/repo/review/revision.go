package review

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// WorkTree is the name of the revision that consists of the files on disk. A branch with this name is written as
// heads/WORKTREE.
const WorkTree = "WORKTREE"

// Revision is a commit or a working tree.
type Revision struct {
	// Name is the name by which the user refers to the revision. It may be empty.
	Name    string `json:"revision"`
	Commit  string `json:"commit,omitempty"`
	Subject string `json:"subject"`
	// Files is the directory of the cluster; see clusterdir.Open.
	Files fs.FS `json:"-"`

	// repository holds all files of the revision, and dir is the path of Files in it.
	repository fs.FS
	dir        string
	// root is the location of the working tree on disk. It is empty for a commit.
	root string

	commit *gitsrc.Commit // The commit is nil for the working tree.
	// git is the repository of the commit. It is nil if the history is not to be checked.
	git *gitsrc.Repository
}

// fleetLimits raises the limits on file count and total size so that a whole fleet can be read. The other limits keep
// their defaults, as on a node.
var fleetLimits = gitsrc.Limits{Files: 1 << 24, TotalBytes: 16 << 30}

// OpenRevision opens a revision of dir, which is a repository or a directory in a working tree.
func OpenRevision(dir, name string) (Revision, error) {
	return newRepository(dir).open(name)
}

// OpenRevisions opens two revisions of dir, as OpenRevision does. With useMergeBase, their merge base replaces the first.
func OpenRevisions(dir, first, second string, useMergeBase bool) (before, after Revision, err error) {
	if useMergeBase && (isWorkTree(first) || isWorkTree(second)) {
		return before, after, errors.New("--merge-base requires two commits and cannot be used with the working tree")
	}
	r := newRepository(dir)
	if before, err = r.open(first); err != nil {
		return before, after, err
	}
	if after, err = r.open(second); err != nil || !useMergeBase {
		return before, after, err
	}
	base, err := r.git.MergeBase(before.commit, after.commit)
	if err != nil {
		return before, after, err
	}
	return r.newRevision(first+" (merge base)", base), after, nil
}

// NewRevision returns the revision of a commit.
func NewRevision(name string, commit *gitsrc.Commit) Revision {
	return Revision{Name: name, Commit: commit.Hash, Subject: commit.Subject, Files: commit.FS(), repository: commit.FS(), commit: commit}
}

// InCluster returns the same revision of another directory of the repository.
func (r Revision) InCluster(dir string) Revision {
	r.dir = dir
	r.Files = clusterdir.Open(r.repository, dir)
	return r
}

// Dir returns the path of Files in the repository.
func (r Revision) Dir() string { return r.dir }

// Repository returns the files of the whole repository.
func (r Revision) Repository() fs.FS { return r.repository }

func (r Revision) String() string {
	if r.Commit == "" {
		return r.Name + "  " + r.Subject
	}
	return r.Name + "  " + sanitize.ShortHash(r.Commit) + "  " + r.Subject
}

func (r Revision) wrapError(err error) error {
	if r.Name == "" {
		return err
	}
	return fmt.Errorf("at %s: %w", r.Name, err)
}

// repository opens Git's data only for a commit, because a working tree need not have any.
type repository struct {
	dir string
	// cluster is the path of the directory that the user has named.
	cluster string
	git     *gitsrc.Repository
}

func newRepository(dir string) *repository {
	r := &repository{}
	r.dir, r.cluster = clusterdir.Locate(dir)
	return r
}

func (r *repository) open(name string) (_ Revision, err error) {
	if isWorkTree(name) {
		root, err := os.OpenRoot(r.dir) // The root is closed when it is garbage collected.
		if err != nil {
			return Revision{}, err
		}
		return Revision{Name: WorkTree, Subject: "working tree", repository: NewCheckout(root), root: r.dir}.InCluster(r.cluster), nil
	}
	if r.git == nil {
		if r.git, err = gitsrc.OpenRepository(r.dir, fleetLimits); err != nil {
			return Revision{}, err
		}
	}
	commit, err := r.git.Commit(name)
	if err != nil {
		return Revision{}, err
	}
	return r.newRevision(name, commit), nil
}

func (r *repository) newRevision(name string, commit *gitsrc.Commit) Revision {
	revision := NewRevision(name, commit)
	revision.git = r.git
	return revision.InCluster(r.cluster)
}

func isWorkTree(name string) bool { return name == "." || name == WorkTree }
