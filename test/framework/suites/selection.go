package suites

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Selection chooses shards and their size.
type Selection struct {
	Size Size

	// Shards and Skip hold shell patterns of shard names. If Shards is empty, all shards that have the size are selected.
	Shards, Skip []string
}

// jobs returns the selected jobs in the order of the table.
func (s Selection) jobs(table []Shard) ([]job, error) {
	if !slices.Contains([]Size{Full, Quick, Smoke}, s.Size) {
		return nil, fmt.Errorf("unknown size %q: use full, quick or smoke", s.Size)
	}
	if err := checkPatterns(table, slices.Concat(s.Shards, s.Skip)); err != nil {
		return nil, err
	}
	var jobs []job
	for _, shard := range table {
		hasSize := s.Size != Quick || shard.quick != nil
		isSelected := len(s.Shards) == 0 || matchesAny(s.Shards, shard.Name)
		if hasSize && isSelected && !matchesAny(s.Skip, shard.Name) {
			jobs = append(jobs, newJob(table, shard, s.Size))
		}
	}
	if len(jobs) == 0 {
		return nil, fmt.Errorf("no selected shard has the size %s", s.Size)
	}
	return jobs, nil
}

// checkPatterns returns an error for a pattern that matches no shard.
func checkPatterns(table []Shard, globs []string) error {
	for _, glob := range globs {
		if !slices.ContainsFunc(table, func(shard Shard) bool { return matchesAny([]string{glob}, shard.Name) }) {
			return fmt.Errorf("no shard matches %q", glob)
		}
	}
	return nil
}

func matchesAny(globs []string, name string) bool {
	return slices.ContainsFunc(globs, func(glob string) bool {
		matches, err := path.Match(glob, name)
		return err == nil && matches
	})
}

// IsQuick reports whether the quick set runs at least a part of a top-level test. The directory of the test's package is
// relative to the repository root, and tag is the build tag of its file.
func IsQuick(dir, tag, test string) bool {
	table := Table()
	return slices.ContainsFunc(table, func(shard Shard) bool {
		if shard.quick == nil || shard.tag != tag || !slices.Contains(shard.dirs(), dir) {
			return false
		}
		run := newJob(table, shard, Quick).run
		return len(run) == 0 || slices.ContainsFunc(run, func(name string) bool { return strings.HasPrefix(name+"/", test+"/") })
	})
}

// dirs returns the directories of the shard's packages, relative to the repository root.
func (s Shard) dirs() []string {
	var dirs []string
	for _, dir := range s.packages {
		dirs = append(dirs, path.Join(s.module, dir))
	}
	return dirs
}
