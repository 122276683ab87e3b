package review

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/sanitize"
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
	Files   fs.FS  `json:"-"`

	commit *gitsrc.Commit // The commit is nil for the working tree.
}

// fleetLimits raises the limits on file count and total size so that a whole fleet can be read. The other limits keep
// their defaults, as on a node.
var fleetLimits = gitsrc.Limits{Files: 1 << 24, TotalBytes: 16 << 30}

// OpenRevision opens a revision of the repository in dir.
func OpenRevision(dir, name string) (Revision, error) {
	return (&repository{dir: dir}).open(name)
}

// OpenRevisions opens two revisions of the repository in dir. With useMergeBase, their merge base replaces the first.
func OpenRevisions(dir, first, second string, useMergeBase bool) (before, after Revision, err error) {
	if useMergeBase && (isWorkTree(first) || isWorkTree(second)) {
		return before, after, errors.New("--merge-base requires two commits and cannot be used with the working tree")
	}
	r := &repository{dir: dir}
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
	return NewRevision(first+" (merge base)", base), after, nil
}

// NewRevision returns the revision of a commit.
func NewRevision(name string, commit *gitsrc.Commit) Revision {
	return Revision{Name: name, Commit: commit.Hash, Subject: commit.Subject, Files: commit.FS(), commit: commit}
}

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
	git *gitsrc.Repository
}

func (r *repository) open(name string) (_ Revision, err error) {
	if isWorkTree(name) {
		root, err := os.OpenRoot(r.dir) // The root is closed when it is garbage collected.
		if err != nil {
			return Revision{}, err
		}
		return Revision{Name: WorkTree, Subject: "working tree", Files: NewCheckout(root)}, nil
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
	return NewRevision(name, commit), nil
}

func isWorkTree(name string) bool { return name == "." || name == WorkTree }
