package repocmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/perch-gitops/perch/cmd/perch/internal/cli"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/review"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/scaffold"
	"github.com/perch-gitops/perch/cmd/perch/internal/repo/upgrade"
	"github.com/perch-gitops/perch/gitsrc"
	"github.com/perch-gitops/perch/internal/shell"
	"github.com/perch-gitops/perch/sync/clusterdir"
)

// This file holds what the commands have in common that edit a repository for one step at a time.

// barrierTrailer keeps nodes from starting a commit until all of them run its parent.
const barrierTrailer = "Barrier: true"

type editedFile struct {
	Path string `json:"path"`
	Diff string `json:"diff"`
}

// refuseLegacyLayout returns a refusal if the cluster in dir has the legacy layout. Every command that edits an existing
// repository calls it first.
func refuseLegacyLayout(dir string) error {
	// The command reports a directory that cannot be opened in its own words.
	if tree, err := openForEditing(dir); err == nil && scaffold.IsLegacy(tree) {
		reason := fmt.Sprintf("the repository has the older layout with %s, which perch renders but does not edit; "+
			"convert it first by running `%s` with perch 0.11.0, which restarts no Pod",
			scaffold.LegacyComponentFile, sanitizeLine(shell.Join([]string{"perch", "init", "--convert", dir})))
		return &upgrade.RefusalError{Reason: reason}
	}
	return nil
}

// checkCommitted refuses a working tree that differs from HEAD, or only warns in a dry run. The commit of a step holds only its
// edits, so they must be verified against HEAD. Two steps in one commit would also bypass the barrier between them.
func checkCommitted(ctx context.Context, dir string, tree fs.FS, renderFleet upgrade.Renderer, advice string, isDryRun bool) (warnings []string, canCommit bool, err error) {
	head, err := review.OpenRevision(dir, "HEAD")
	if err != nil {
		rootDir, _ := clusterdir.Locate(dir)
		return []string{fmt.Sprintf("cannot check that all other changes are committed: %v", err)}, hasUnreadableRepository(rootDir), nil
	}
	files, err := upgrade.ListUncommittedFiles(ctx, head.Files, tree, renderFleet)
	if err != nil || len(files) == 0 {
		return nil, true, err
	}
	reason := fmt.Sprintf("each step needs a commit of its own, but there are uncommitted changes in %s; %s", sanitizeLine(strings.Join(files, ", ")), advice)
	if !isDryRun {
		return nil, true, &upgrade.RefusalError{Reason: reason}
	}
	return []string{reason}, true, nil
}

// hasUnreadableRepository reports whether dir is a clone in a format that only Git can read, such as reftable.
func hasUnreadableRepository(dir string) bool {
	if _, err := os.Lstat(filepath.Join(dir, ".git")); err != nil {
		return false
	}
	_, err := gitsrc.OpenRepository(dir, gitsrc.Limits{})
	return err != nil
}

func editExitError(err error) error {
	if errors.As(err, new(*upgrade.RefusalError)) {
		return cli.WithExitCode(cli.ExitRefused, fmt.Errorf("no file was changed: %w", err))
	}
	return cli.WrapFailure(err)
}

func normalizeLineEndings(text string) []byte { return []byte(strings.ReplaceAll(text, "\r\n", "\n")) }

// formatChain returns indented lines of shell commands that stop at the first failure when they are pasted together.
func formatChain(commands ...string) string { return "  " + strings.Join(commands, " &&\n  ") + "\n" }

// formatCommitCommand returns the shell command that commits some files, and nothing else that is modified or staged.
func formatCommitCommand(dir, subject string, isBarrier bool, files []string) string {
	args := []string{"commit", "-m", subject}
	if isBarrier {
		args = append(args, "-m", barrierTrailer)
	}
	return formatGitCommand(dir, args, files...)
}

// formatGitCommand returns the shell command that runs Git in a directory, for some of its files.
func formatGitCommand(dir string, args []string, files ...string) string {
	words := []string{"git"}
	if dir != "." {
		words = append(words, "-C", dir)
	}
	words = slices.Concat(words, args)
	if len(files) > 0 {
		words = append(words, "--")
	}
	for _, file := range files {
		if plainPathPattern.MatchString(file) {
			words = append(words, file)
		} else {
			words = append(words, ":(literal)"+file) // Git would expand wildcards even in a quoted name.
		}
	}
	return shell.Join(words)
}

var plainPathPattern = regexp.MustCompile(`^[\w./-]+$`)
