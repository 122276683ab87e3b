package notify

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/wait"
)

const (
	fileName     = "notifications.json"
	fileKind     = "Notifications"
	maxFileBytes = 8 << 20
)

// storedState is the content of the state file. It keeps reported and undelivered events in one file, so that a crash
// cannot mark an event as reported without queuing it. Updates are rare, so each one is written durably.
type storedState struct {
	APIVersion string  `json:"apiVersion"`
	Kind       string  `json:"kind"`
	Memory     *Memory `json:"memory,omitempty"`
	// Waiting maps target IDs to their undelivered events.
	Waiting map[string][]Event `json:"waiting,omitempty"`
	// Targets lists the target IDs in configuration order.
	Targets []string `json:"targets,omitempty"`
}

// pendingEvents returns the undelivered events by target ID. A target whose URL has changed inherits the events of the
// target that previously had its position in the list.
func (r storedState) pendingEvents(targets []Config) map[string][]Event {
	pending := maps.Clone(r.Waiting)
	for i, oldID := range r.Targets {
		if i >= len(targets) || len(pending[oldID]) == 0 {
			continue
		}
		newID := targets[i].TargetID()
		isRemoved := !slices.ContainsFunc(targets, func(c Config) bool { return c.TargetID() == oldID })
		if isRemoved && !slices.Contains(r.Targets, newID) {
			pending[newID] = pending[oldID]
			delete(pending, oldID)
		}
	}
	return pending
}

// loadState reads the state file. If the file is unusable, it returns empty state and an error, which is not fatal to
// the agent.
func loadState(dir string) (r storedState, err error) {
	if err := durable.RemoveTempFiles(dir, fileName); err != nil {
		return r, err
	}
	file, err := os.Open(filepath.Join(dir, fileName))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	defer file.Close() //nolint:errcheck // The file is only read.
	data, err := io.ReadAll(io.LimitReader(file, maxFileBytes))
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return storedState{}, fmt.Errorf("%s is corrupt: %w", file.Name(), err)
	}
	if r.APIVersion != APIVersion || r.Kind != fileKind {
		return storedState{}, fmt.Errorf("%s has unsupported apiVersion %q and kind %q, expected %q and %q", file.Name(), r.APIVersion, r.Kind, APIVersion, fileKind)
	}
	return r, nil
}

// TargetID identifies a target in the state file without revealing its URL, which may be a secret.
func (c Config) TargetID() string {
	// A receiver of events stays the same, and keeps its queue, if the cluster gets another name.
	if !c.IsCommitStatus() {
		c.Cluster = ""
	}
	sum := sha256.Sum256([]byte(c.formatOrDefault() + "\x00" + c.URL + "\x00" + c.URLFile + c.Cluster))
	return hex.EncodeToString(sum[:8])
}

// runSaveLoop saves the state whenever it changes. When ctx is canceled, it saves any pending change and returns.
func (n *Notifier) runSaveLoop(ctx context.Context) {
	isFailing := false
	for {
		select {
		case <-ctx.Done():
			select {
			case <-n.dirty:
				n.saveState() //nolint:errcheck // A persistent failure has already been logged.
			default:
			}
			return
		case <-n.dirty:
		}
		err := n.saveState()
		if err != nil && !isFailing {
			n.options.Log.WithError(err).Warn("failed to save notification state; events may be sent again after a restart")
		}
		isFailing = err != nil
		if isFailing {
			wait.Wake(n.dirty) // The state still needs to be saved.
			wait.Sleep(ctx, saveRetryInterval)
		}
	}
}

func (n *Notifier) saveState() error {
	n.mutex.Lock()
	stored := storedState{APIVersion: APIVersion, Kind: fileKind, Memory: n.memory, Waiting: map[string][]Event{}}
	for _, t := range n.targets {
		stored.Targets = append(stored.Targets, t.TargetID())
		if len(t.queue) > 0 {
			stored.Waiting[t.TargetID()] = slices.Clone(t.queue)
		}
	}
	n.mutex.Unlock()
	return durable.WriteJSON(filepath.Join(n.options.Dir, fileName), stored)
}
