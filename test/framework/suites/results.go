package suites

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// resultsFile is the log of all results in outputDir.
const resultsFile = "results.tsv"

// The values of its result column.
const (
	passed = "PASS"
	failed = "FAIL"
)

// result is the outcome of one run of a shard.
type result struct {
	shard     string
	size      Size
	hasPassed bool
	// commit is abbreviated, and ends in dirtySuffix if the working tree differed from it.
	commit   string
	duration time.Duration
	finished time.Time
}

// appendResult adds a line to a results file. Its tab-separated columns are the commit, the shard, the size, the
// result, the duration in seconds, and the time at which the shard finished.
func appendResult(file string, r result) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	verdict := failed
	if r.hasPassed {
		verdict = passed
	}
	_, err = fmt.Fprintf(f, "%s\t%s\t%s\t%s\t%.0f\t%s\n",
		r.commit, r.shard, r.size, verdict, r.duration.Seconds(), r.finished.UTC().Format(time.RFC3339))
	return errors.Join(err, f.Close())
}

// readResults parses a results file.
func readResults(file string) ([]result, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var results []result
	for line := range strings.Lines(string(data)) {
		r, err := parseResult(line)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", file, len(results)+1, err)
		}
		results = append(results, r)
	}
	return results, nil
}

func parseResult(line string) (result, error) {
	columns := strings.Fields(line)
	if len(columns) != 6 {
		return result{}, fmt.Errorf("found %d columns instead of 6", len(columns))
	}
	duration, durationErr := time.ParseDuration(columns[4] + "s")
	finished, finishedErr := time.Parse(time.RFC3339, columns[5])
	return result{
		commit:    abbreviate(columns[0]),
		shard:     columns[1],
		size:      Size(columns[2]),
		hasPassed: columns[3] == passed,
		duration:  duration,
		finished:  finished,
	}, errors.Join(durationErr, finishedErr)
}

// findLatest returns the result that stands for a shard, or nil. It ignores the quick size.
func findLatest(results []result, shard Shard) *result {
	var latest *result
	for _, r := range sortByTime(results) {
		// A shard without counts runs at full size. Its smoke results are from an older table, which selected tests.
		hasAllTests := r.size == Full || (r.size == Smoke && len(shard.smoke) > 0)
		if r.shard != shard.Name || !hasAllTests {
			continue
		}
		// A pass with fewer seeds neither adds to a pass of the same commit, nor refutes its failure.
		provesLess := latest != nil && latest.size == Full && latest.commit == r.commit && r.size == Smoke && r.hasPassed
		if !provesLess {
			latest = &r
		}
	}
	return latest
}

// isDone reports whether the results make a job unnecessary. A pass at full size also counts for the smoke size.
func (j job) isDone(results []result) bool {
	if j.size != Quick {
		latest := findLatest(results, j.Shard)
		return latest != nil && latest.hasPassed && (latest.size == Full || j.size == Smoke)
	}
	for _, r := range slices.Backward(sortByTime(results)) {
		if r.shard == j.Name && r.size == Quick {
			return r.hasPassed
		}
	}
	return false
}

func sortByTime(results []result) []result {
	return slices.SortedStableFunc(slices.Values(results), func(a, b result) int { return a.finished.Compare(b.finished) })
}

// id identifies a job in the output and names its log.
func (j job) id() string { return j.Name + "." + string(j.size) }
