package state

import (
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/internal/durable"
)

const retriesFile = "retries.json"

// RequestRetry durably records an operator's request to retry revisions. The next sync processes the request, because
// only the process that holds the lock may write state.json.
func RequestRetry(dir string, digests []string) error {
	return updateRetries(dir, func(pending []string) []string { return append(pending, digests...) })
}

// Retries returns the digests with a pending retry request, or nil if the file cannot be decoded.
func (s *Store) Retries() []string {
	return readRetries(s.dir)
}

// RemoveRetries removes the retry requests for the given digests. Call it after saving the state, so that a crash in
// between only repeats the retry.
func (s *Store) RemoveRetries(digests []string) error {
	return updateRetries(s.dir, func(pending []string) []string {
		return slices.DeleteFunc(pending, func(digest string) bool { return slices.Contains(digests, digest) })
	})
}

func readRetries(dir string) []string {
	return durable.ReadJSONOrZero[[]string](filepath.Join(dir, retriesFile))
}

func updateRetries(dir string, update func([]string) []string) error {
	return writeLocked(dir, retriesFile, "save retry requests", func() any {
		pending := update(readRetries(dir))
		slices.Sort(pending)
		pending = slices.Compact(pending)
		if len(pending) == 0 {
			return nil
		}
		return pending
	})
}
