package suites

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"
)

// pageFile is the committed page with the latest result of each shard. It is relative to the repository root.
const pageFile = "docs/development/test-results.md"

const pageIntroduction = `# Test results

This page has the latest result of each [shard](../../CONTRIBUTING.md#what-runs-when) of the release check. The smoke size runs every test of
the full size, with fewer seeds and repetitions. ` + "`make test-results`" + ` writes the page, so do not edit it.
`

const pageTableHead = `| Shard | Result | Size | Commit | Finished (UTC) | Minutes | Note |
|---|---|---|---|---|---|---|
`

// The values of the page's result column.
const (
	pagePassed   = "Passed"
	pageFailed   = "**Failed**"
	pageNeverRun = "**Never run**"
)

// page holds the rows of pageFile.
type page struct {
	results []result
	// notes says, by the name of a shard, why it cannot pass on some machine.
	notes map[string]string
}

// readPage returns an empty page if the file does not exist.
func readPage(file string) (page, error) {
	p := page{notes: map[string]string{}}
	data, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return p, err
	}
	_, rows, hasTable := strings.Cut(string(data), pageTableHead)
	if err == nil && !hasTable {
		return p, fmt.Errorf("%s has no table of results; restore it from Git", file)
	}
	for row := range strings.Lines(rows) {
		if err := p.parseRow(row); err != nil {
			return p, fmt.Errorf("%s: row %q: %w; restore it from Git", file, row, err)
		}
	}
	return p, nil
}

func (p *page) parseRow(row string) error {
	cells := strings.Split(strings.Trim(row, "|\n"), "|")
	if len(cells) != 7 {
		return fmt.Errorf("found %d cells instead of 7", len(cells))
	}
	for i := range cells {
		cells[i] = strings.Trim(cells[i], " `")
	}
	p.notes[cells[0]] = cells[6]
	if cells[1] == pageNeverRun {
		return nil
	}
	finished, finishedErr := time.Parse(time.DateTime, cells[4])
	duration, durationErr := time.ParseDuration(cells[5] + "m")
	p.results = append(p.results, result{
		shard:     cells[0],
		hasPassed: cells[1] == pagePassed,
		size:      Size(cells[2]),
		commit:    cells[3],
		finished:  finished,
		duration:  duration,
	})
	return errors.Join(finishedErr, durationErr)
}

// format returns the page with one row for each shard, in the order of their names.
func (p page) format(table []Shard) string {
	var rows []string
	var total time.Duration
	tally := map[string]int{}
	for _, shard := range slices.SortedFunc(slices.Values(table), func(a, b Shard) int { return strings.Compare(a.Name, b.Name) }) {
		verdict, details := pageNeverRun, "| | |"
		if r := findLatest(p.results, shard); r != nil {
			verdict = pageFailed
			if r.hasPassed {
				verdict = pagePassed
			}
			duration := r.duration.Round(time.Minute / 10)
			details = fmt.Sprintf("%s | `%s` | %s | %.1f", r.size, r.commit, r.finished.UTC().Format(time.DateTime), duration.Minutes())
			total += duration
		}
		tally[verdict]++
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", shard.Name, verdict, details, p.notes[shard.Name]))
	}
	summary := fmt.Sprintf("Shards: %d passed, %d failed, %d never run. Their times add up to %.1f hours.",
		tally[pagePassed], tally[pageFailed], tally[pageNeverRun], total.Hours())
	return pageIntroduction + "\n" + summary + "\n\n" + pageTableHead + strings.Join(rows, "")
}
