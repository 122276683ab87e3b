package suites

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
)

const (
	commitLength = 12
	dirtySuffix  = "-dirty"
)

// abbreviate shortens the hash of a commit, and keeps its dirtySuffix.
func abbreviate(commit string) string {
	hash := strings.TrimSuffix(commit, dirtySuffix)
	return hash[:min(len(hash), commitLength)] + commit[len(hash):]
}

// hasChangedSince reports whether the tracked files differ from a commit. The results page affects no shard, so it can be
// merged and committed during a run.
func (r Runner) hasChangedSince(ctx context.Context, commit string) (bool, error) {
	files, err := r.git(ctx, "diff", "--name-only", commit, "--", ".", ":!"+pageFile)
	return files != "", err
}

// listCommits returns the abbreviated commits of HEAD's history. If since is not empty, they are only that commit and its
// descendants: a branch that was merged later lacks the changes up to it.
func (r Runner) listCommits(ctx context.Context, since string) (map[string]bool, error) {
	commits := map[string]bool{}
	args := []string{"rev-list", "HEAD"}
	if since != "" {
		first, err := r.git(ctx, "rev-parse", "--verify", since+"^{commit}")
		if err != nil {
			return nil, err
		}
		if _, err := r.git(ctx, "merge-base", "--is-ancestor", first, "HEAD"); err != nil {
			return nil, fmt.Errorf("%s is not in the history of HEAD: %w", since, err)
		}
		commits[abbreviate(first)] = true
		args = []string{"rev-list", "--ancestry-path", first + "..HEAD"}
	}
	hashes, err := r.git(ctx, args...)
	for hash := range strings.FieldsSeq(hashes) {
		commits[abbreviate(hash)] = true
	}
	return commits, err
}

func (r Runner) git(ctx context.Context, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = r.Root
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w\n%s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(output)), nil
}
