package gitsrc

import (
	"io/fs"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing/object"

	"github.com/perch-gitops/perch/internal/sanitize"
)

const (
	maxSubjectBytes = 200
	maxAuthorBytes  = 200
)

// Commit is an accepted commit and its files.
type Commit struct {
	// Hash is the full commit hash (40 hexadecimal digits).
	Hash string
	// Author is the sanitized "Name <email>" of the author, truncated to 200 bytes.
	Author string
	// Subject is the sanitized first line of the commit message, truncated to 200 bytes.
	Subject string
	// Time is the commit time according to the committer's clock.
	Time time.Time

	// Urgent is true if the commit message has the trailer "Priority: now". Tag messages are ignored.
	// A tag marks a release rather than an emergency, and the author of a merged commit does not decide for the branch.
	Urgent bool
	// Signer is the sanitized identity of the signer. It is empty if signature verification is disabled.
	Signer string
	// Warning describes a problem with the commit that the configuration tolerates.
	Warning string

	// Accepted is the record that the caller must persist before acting on the commit.
	Accepted Accepted

	// Fallback explains why the commit was fetched from a mirror. It holds the errors of the preceding URLs, which may
	// include a *Refusal. It is nil if the commit was fetched from source.url.
	Fallback error

	targetName string
	files      *treeFS
	cache      *cache
	limits     Limits
	// source and from fetch more of the history. They are nil for a commit of a Repository.
	source *Source
	from   *endpoint
}

func newCommit(follows string, o *object.Commit, c *cache, limits Limits) *Commit {
	return &Commit{
		Hash:       o.Hash.String(),
		Author:     formatAuthor(o.Author),
		Subject:    parseSubject(o.Message),
		Time:       o.Committer.When,
		Urgent:     isUrgent(o.Message),
		targetName: follows,
		files:      newTreeFS(c, o, limits),
		cache:      c,
		limits:     limits,
	}
}

func formatAuthor(author object.Signature) string {
	return sanitize.Text(author.Name+" <"+author.Email+">", maxAuthorBytes)
}

func parseSubject(message string) string {
	subject, _, _ := strings.Cut(strings.TrimLeft(message, "\r\n\t "), "\n")
	return sanitize.Text(subject, maxSubjectBytes)
}

// String returns the commit in the format used in logs, for example "main@sha1:0123456789ab".
func (c *Commit) String() string { return c.targetName + "@sha1:" + sanitize.ShortHash(c.Hash) }

// FS returns the files of the commit. The result implements fs.ReadFileFS, fs.ReadDirFS and fs.StatFS. It reads from
// the object store lazily: opening a file reads only that file and its parent directories, and listing a directory
// reads no files.
//
// Opening a symbolic link, a submodule or an unsafe name fails. ReadDir reports links as fs.ModeSymlink and submodules
// as fs.ModeIrregular, and fails if the directory contains an unsafe name.
//
// All errors are of type *fs.PathError. They wrap a *LimitError if a limit is exceeded, and ErrDamagedCache if the
// cache must be fetched again. Limits are cumulative across all calls to FS. The file system is valid until the next
// call to Source.Fetch.
func (c *Commit) FS() fs.FS { return c.files }
