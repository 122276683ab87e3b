package suites

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"
)

// The values of the result column.
const (
	passed = "PASS"
	failed = "FAIL"
)

// appendResult adds a line to the results file. Its tab-separated columns are the commit, the shard, the size, the
// result, the duration in seconds, and the time at which the shard finished.
func appendResult(file, commit string, j job, result string, duration time.Duration) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%s\t%s\t%s\t%s\t%.0f\t%s\n", commit, j.Name, j.size, result, duration.Seconds(), time.Now().UTC().Format(time.RFC3339))
	return errors.Join(err, f.Close())
}

// readPassed returns the names of the jobs whose latest result on a commit is a pass.
func readPassed(file, commit string) (map[string]bool, error) {
	data, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	hasPassed := map[string]bool{}
	for line := range strings.Lines(string(data)) {
		if columns := strings.Split(line, "\t"); len(columns) == 6 && columns[0] == commit {
			hasPassed[columns[1]+"."+columns[2]] = columns[3] == passed
		}
	}
	return hasPassed, nil
}

// id identifies a job in the results and names its log.
func (j job) id() string { return j.Name + "." + string(j.size) }
