package gitsrc

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/perch-gitops/perch/gitsrc/access"
	"github.com/perch-gitops/perch/gitsrc/remote"
	"github.com/perch-gitops/perch/gitsrc/signature"
)

// DefaultTimeout is the timeout for each network operation if Config.Timeout is zero.
const DefaultTimeout = 2 * time.Minute

// Config specifies the repository, the ref to track and the location of the cache.
type Config struct {
	// URL is an https, http, ssh or file URL, an scp-like address (git@host:path), or an absolute local path. A local path
	// may be that of a full Git bundle.
	URL string
	// Auth configures authentication for URL. The files that it references are read on every use.
	Auth access.Config
	// Mirrors are tried in order if URL does not provide an acceptable commit. Every fetch starts with URL, except that
	// a server that recently failed slowly is tried last.
	Mirrors []Mirror
	// Ref, Tag, Semver and Commit select what to track; exactly one must be set. Ref is a branch, such as "main" or
	// "refs/heads/main". Semver is a version range that selects the highest matching tag. Commit is a full hash.
	Ref, Tag, Semver, Commit string
	// Dir is the cache directory, a bare repository that may be deleted at any time. Its sibling Dir+".new" is used
	// while cloning. A directory that is not a perch cache is never removed and causes an error.
	Dir string
	// Timeout applies separately to each network operation: connecting and listing refs is one operation, and
	// downloading is another. It defaults to DefaultTimeout.
	Timeout time.Duration
	// Limits restricts the size of the repository. Zero fields use their defaults.
	Limits Limits
	// History is the policy for commits that do not descend from the last accepted commit.
	History History
	// MinimumCommit, if set, must be in the history of every accepted commit, regardless of History. It does not depend
	// on stored state, so it still applies after all state is lost.
	MinimumCommit string
	// Verify verifies signatures. It runs on every Fetch, even for a previously accepted commit, because the trusted
	// keys may have changed. If it is nil, signatures are not verified.
	Verify *signature.Verifier
	// AllowedPlainHTTP lists the results of ListUnauthenticatedURLs that may be used, by their field URL. Any other such
	// mirror is ignored, and any other such primary URL makes Fetch return a *Refusal without a request.
	AllowedPlainHTTP []string
	// Meter, if set, is called with the number of bytes transferred by each request to a server.
	Meter func(sent, received int64)
	// Progress, if set, is called during a download with the number of objects received so far and the total, starting
	// at zero and ending at the total.
	Progress func(received, all int)
}

// Mirror is an alternative URL for the same repository, with its own credentials.
type Mirror struct {
	URL  string        `json:"url"`
	Auth access.Config `json:"auth,omitempty"`
}

// allRemotes returns the primary URL followed by the mirrors.
func (c Config) allRemotes() []Mirror { return append([]Mirror{{c.URL, c.Auth}}, c.Mirrors...) }

// LongestFetch returns an upper bound on the duration of a Fetch, regardless of how the servers behave. Each URL takes
// at most nine steps (when a compaction and a fresh clone fail, and the old cache is updated instead), and the whole
// fetch is repeated once if the cache is damaged.
func (c Config) LongestFetch() time.Duration {
	return 2 * 9 * time.Duration(len(c.allRemotes())) * cmp.Or(c.Timeout, DefaultTimeout)
}

// Validate returns all errors that can be detected without network access.
func (c Config) Validate() error {
	var errs []error
	for _, mirror := range c.allRemotes() {
		_, err := remote.Parse(mirror.URL)
		errs = append(errs, err)
	}
	errs = append(errs, c.ValidateTarget())
	if !filepath.IsAbs(c.Dir) || filepath.Clean(c.Dir) == "/" {
		errs = append(errs, fmt.Errorf("cache directory %q must be an absolute path other than /", c.Dir))
	}
	if c.Timeout < 0 {
		errs = append(errs, fmt.Errorf("timeout %s must not be negative", c.Timeout))
	}
	if err := ValidateCommit(c.MinimumCommit); c.MinimumCommit != "" && err != nil {
		errs = append(errs, fmt.Errorf("minimum commit: %w", err))
	}
	if err := c.History.Validate(); err != nil {
		errs = append(errs, fmt.Errorf("history: %w", err))
	}
	return errors.Join(append(errs, c.Limits.validate())...)
}

// ValidateTarget validates the Ref, Tag, Semver and Commit fields.
func (c Config) ValidateTarget() error {
	_, err := c.parseTarget()
	return err
}

// ValidateCommit returns an error unless commit is a full commit hash.
func ValidateCommit(commit string) error {
	if !plumbing.IsHash(commit) || plumbing.NewHash(commit).IsZero() {
		return fmt.Errorf("must be a full commit hash of 40 hexadecimal digits, got %q", commit)
	}
	return nil
}
