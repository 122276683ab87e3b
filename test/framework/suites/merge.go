package suites

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Merge describes an update of the results page.
type Merge struct {
	// From lists the output directories of other clones or of hosted jobs. A relative path starts at the repository root.
	From []string
	// Note says why the shards that match the patterns in Shards cannot pass on some machine. An empty one removes their note,
	// and so does their next pass.
	Note   string
	Shards []string
}

// Merge adds the results of this clone and of other directories to the results page. It omits those of quick sizes, of dirty
// trees, and of commits that are not in the history of HEAD.
func (r Runner) Merge(ctx context.Context, m Merge) error {
	if err := m.validate(r.Table); err != nil {
		return err
	}
	p, err := readPage(r.pagePath())
	if err != nil {
		return err
	}
	logged, err := r.readLoggedResults(m.From...)
	if err != nil {
		return err
	}
	commits, err := r.listCommits(ctx, "")
	if err != nil {
		return err
	}
	before := slices.Clone(p.results)
	for _, next := range logged {
		if commits[next.commit] {
			p.results = append(p.results, next)
		} else if next.size != Quick {
			r.printf("OMIT  %s.%s ran on %s, which is not in the history of HEAD\n", next.shard, next.size, next.commit)
		}
	}
	for _, shard := range r.Table {
		old, latest := findLatest(before, shard), findLatest(p.results, shard)
		hasPassedSince := latest != nil && latest.hasPassed && (old == nil || latest.finished.After(old.finished))
		if matchesAny(m.Shards, shard.Name) {
			p.notes[shard.Name] = strings.Join(strings.Fields(m.Note), " ")
		} else if hasPassedSince {
			delete(p.notes, shard.Name)
		}
	}
	return os.WriteFile(r.pagePath(), []byte(p.format(r.Table)), 0o644)
}

func (m Merge) validate(table []Shard) error {
	if m.Note != "" && len(m.Shards) == 0 {
		return errors.New("a note needs the shards to which it applies")
	}
	if strings.ContainsAny(m.Note, "|`") {
		return fmt.Errorf("the note %q contains a pipe or a backtick, which a cell of the table cannot hold", m.Note)
	}
	return checkPatterns(table, m.Shards)
}

// readLoggedResults returns the results of this clone, which may have none, and those in other output directories.
func (r Runner) readLoggedResults(otherDirs ...string) ([]result, error) {
	all, err := readResults(r.resultsPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, dir := range otherDirs {
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(r.Root, dir)
		}
		results, err := readResults(filepath.Join(dir, resultsFile))
		if err != nil {
			return nil, err
		}
		all = append(all, results...)
	}
	return all, nil
}

func (r Runner) pagePath() string { return filepath.Join(r.Root, pageFile) }
