package fleetcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/sanitize"
)

const (
	// fetchInterval is the least time between two attempts to fetch the same commit.
	fetchInterval = 30 * time.Second
	fetchTimeout  = time.Minute
)

var (
	fullHashPattern        = regexp.MustCompile(`^[0-9a-f]{40}$`)
	abbreviatedHashPattern = regexp.MustCompile(`^[0-9a-f]{7,39}$`)
)

// clone is the Git repository that contains the working directory. It relates the commits of nodes to the awaited one.
type clone struct {
	// dir is empty if there is no repository.
	dir string
	// descendants caches the results for the commits that the repository contains.
	descendants map[[2]string]bool
	fetchedAt   map[string]time.Time
	// digests caches the digest of a node's manifests, by commit and node name.
	digests map[[2]string]string
}

// findClone returns the repository that contains the working directory, or the bare repository that it is.
func findClone() *clone {
	c := &clone{descendants: map[[2]string]bool{}, fetchedAt: map[string]time.Time{}, digests: map[[2]string]string{}}
	dir, err := os.Getwd()
	if err != nil {
		return c
	}
	if _, err := gitsrc.OpenRepository(dir, gitsrc.Limits{}); err == nil {
		c.dir = dir
		return c
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, ".git")); err == nil {
			c.dir = dir
			break
		}
	}
	return c
}

// resolveCommit returns the hash of a revision. A hash that the clone does not contain is returned as it is, and may be
// abbreviated.
func (c *clone) resolveCommit(revision string) (string, error) {
	hash := strings.ToLower(revision)
	err := errors.New("the working directory is not in a Git repository; pass the hash of a commit, with at least 7 digits")
	if c.dir != "" {
		var repository *gitsrc.Repository
		var commit *gitsrc.Commit
		if repository, err = gitsrc.OpenRepository(c.dir, gitsrc.Limits{}); err == nil {
			commit, err = repository.Commit(revision)
		}
		if err == nil {
			return commit.Hash, nil
		}
	}
	if fullHashPattern.MatchString(hash) || abbreviatedHashPattern.MatchString(hash) {
		return hash, nil
	}
	return "", fmt.Errorf("resolve %q: %w", revision, err)
}

// isDescendant reports whether commit descends from ancestor. isKnown is false if the clone cannot tell.
// The repository is reopened each time, so that it includes what has been fetched since.
func (c *clone) isDescendant(ctx context.Context, commit, ancestor string) (isDescendant, isKnown bool) {
	if result, ok := c.descendants[[2]string{commit, ancestor}]; ok || c.dir == "" {
		return result, ok
	}
	repository, err := gitsrc.OpenRepository(c.dir, gitsrc.Limits{})
	if err != nil {
		return false, false
	}
	if isDescendant, err = repository.IsDescendant(ctx, commit, ancestor); err != nil {
		return false, false
	}
	c.descendants[[2]string{commit, ancestor}] = isDescendant
	return isDescendant, true
}

// fetchCommit fetches a commit from the remote origin, unless that was tried recently. It runs Git, which has the
// credentials of the user or the pipeline.
func (c *clone) fetchCommit(ctx context.Context, commit string) error {
	// The hash comes from a label, and must not be taken for an option or a refspec.
	if !fullHashPattern.MatchString(commit) || time.Since(c.fetchedAt[commit]) < fetchInterval {
		return nil
	}
	c.fetchedAt[commit] = time.Now()
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	git := exec.CommandContext(ctx, "git", "-C", c.dir, "fetch", "--quiet", "--no-tags", "origin", commit) //nolint:gosec // The hash is validated above.
	git.Env = append(os.Environ(), "GIT_TERMINAL_PROMPT=0")
	git.WaitDelay = time.Second
	if output, err := git.CombinedOutput(); err != nil {
		return fmt.Errorf("git fetch origin %s: %w: %s", commit, err, sanitize.Message(string(output), maxReasonBytes))
	}
	return nil
}
