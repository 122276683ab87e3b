//go:build crash

package crash

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// memory is what the checks need of state.json.
type memory struct {
	Confirmed *origin
	Rejected  []origin
	Deferred  []origin
	InFlight  *struct{ From, To origin }
	Rehearsal *struct{ Inconclusive []struct{ Reason string } }
}

type origin struct{ Digest, Commit string }

func (m memory) confirmed() string {
	if m.Confirmed == nil {
		return ""
	}
	return m.Confirmed.Digest
}

// named are the revisions that the next start may need.
func (m memory) named() []string {
	var digests []string
	if m.Confirmed != nil {
		digests = append(digests, m.Confirmed.Digest)
	}
	if m.InFlight != nil {
		digests = append(digests, m.InFlight.From.Digest, m.InFlight.To.Digest)
	}
	return digests
}

func readMemory(state string) (memory, error) {
	var m memory
	data, err := os.ReadFile(filepath.Join(state, "state.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(data, &m); err != nil {
		return m, fmt.Errorf("state.json is not whole: %w: %q", err, data)
	}
	return m, nil
}

// readRevision reads a staged revision and proves that it is whole.
func readRevision(state, digest string) (set, error) {
	dir := filepath.Join(state, "revisions", digest)
	data, err := os.ReadFile(filepath.Join(dir, "meta.json"))
	if err != nil {
		return nil, err
	}
	var meta struct{ Files []string }
	if err := json.Unmarshal(data, &meta); err != nil {
		return nil, fmt.Errorf("meta.json of revision %.12s is not whole: %w", digest, err)
	}
	found := set{}
	for _, file := range meta.Files {
		if found[file], err = readPod(filepath.Join(dir, file)); err != nil {
			return nil, err
		}
	}
	if found.digest() != digest {
		return nil, fmt.Errorf("revision %.12s holds other manifests", digest)
	}
	return found, nil
}

// letTimePass makes every deferral end now, as if its minutes had passed.
func letTimePass(state string) error {
	path := filepath.Join(state, "state.json")
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var document map[string]any
	if err := json.Unmarshal(data, &document); err != nil {
		return err
	}
	deferred, _ := document["deferred"].([]any)
	for _, one := range deferred {
		one.(map[string]any)["until"] = time.Now().Add(-time.Second).UTC().Format(time.RFC3339)
	}
	if data, err = json.Marshal(document); err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}
