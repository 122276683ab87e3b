package state

import (
	"path/filepath"
	"slices"
)

const retriesFile = "retries.json"

// AskRetry records durably that an operator wants revisions to be tried again. The next sync carries that out: only the process with the lock may write
// state.json.
func AskRetry(dir string, digests []string) error {
	return changeRetries(dir, func(noted []string) []string { return append(noted, digests...) })
}

// Retries returns the recorded digests; none if the file cannot be decoded.
func (s *Store) Retries() []string {
	return readRetries(s.dir)
}

// ForgetRetries removes digests from the file. Call it after the state is saved: a crash in between only repeats the retry.
func (s *Store) ForgetRetries(digests []string) error {
	return changeRetries(s.dir, func(noted []string) []string {
		return slices.DeleteFunc(noted, func(digest string) bool { return slices.Contains(digests, digest) })
	})
}

func readRetries(dir string) []string {
	var noted []string
	if readJSON(filepath.Join(dir, retriesFile), &noted) != nil {
		return nil
	}
	return noted
}

func changeRetries(dir string, change func([]string) []string) error {
	return writeLocked(dir, retriesFile, "note what is to be tried again", func() any {
		noted := change(readRetries(dir))
		slices.Sort(noted)
		if noted = slices.Compact(noted); len(noted) == 0 {
			return nil
		}
		return noted
	})
}
