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
	fileName = "notifications.json"
	fileKind = "Notifications"
	maxFile  = 8 << 20
)

// record is the content of the file: what was reported, and what was not delivered yet. They are in one file, so that a crash
// in between neither loses an event nor counts it as reported. Changes are rare, so each is made durable.
type record struct {
	APIVersion string             `json:"apiVersion"`
	Kind       string             `json:"kind"`
	Memory     *Memory            `json:"memory,omitempty"`
	Waiting    map[string][]Event `json:"waiting,omitempty"` // by target
	Targets    []string           `json:"targets,omitempty"` // as they were configured
}

// waitingFor returns the undelivered events of the configured targets. A target whose URL was corrected gets the events of the one that was
// in its place.
func (r record) waitingFor(targets []Config) map[string][]Event {
	waiting := maps.Clone(r.Waiting)
	for i, before := range r.Targets {
		if i >= len(targets) || len(waiting[before]) == 0 {
			continue
		}
		now := targets[i].id()
		isGone := !slices.ContainsFunc(targets, func(c Config) bool { return c.id() == before })
		if isGone && !slices.Contains(r.Targets, now) {
			waiting[now] = waiting[before]
			delete(waiting, before)
		}
	}
	return waiting
}

// load returns an empty record and an error if the file cannot be used. The agent does not stop for that.
func load(dir string) (r record, err error) {
	if err := durable.Sweep(dir, fileName); err != nil {
		return r, err
	}
	file, err := os.Open(filepath.Join(dir, fileName))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	defer file.Close() //nolint:errcheck // only read
	data, err := io.ReadAll(io.LimitReader(file, maxFile))
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(data, &r); err != nil {
		return record{}, fmt.Errorf("%s is damaged: %w", file.Name(), err)
	}
	if r.APIVersion != APIVersion || r.Kind != fileKind {
		return record{}, fmt.Errorf("%s is %q %q, this perch reads %q %q", file.Name(), r.APIVersion, r.Kind, APIVersion, fileKind)
	}
	return r, nil
}

// id names a target in the file, without its URL, which may be a secret.
func (c Config) id() string {
	sum := sha256.Sum256([]byte(c.format() + "\x00" + c.URL + "\x00" + c.URLFile))
	return hex.EncodeToString(sum[:8])
}

// write keeps the file up to date, until the context ends and the last change is written.
func (n *Notifier) write(ctx context.Context) {
	mute := false
	for {
		select {
		case <-ctx.Done():
			select {
			case <-n.dirty:
				n.save() //nolint:errcheck // it has been said, or was healthy a moment ago
			default:
			}
			return
		case <-n.dirty:
		}
		err := n.save()
		if err != nil && !mute {
			n.options.Log.WithError(err).Warn("what was reported cannot be recorded: after a restart an event may be reported twice")
		}
		if mute = err != nil; mute {
			wait.End(n.dirty) // still
			wait.For(ctx, writeRetry)
		}
	}
}

func (n *Notifier) save() error {
	n.mutex.Lock()
	now := record{APIVersion: APIVersion, Kind: fileKind, Memory: n.memory, Waiting: map[string][]Event{}}
	for _, t := range n.targets {
		now.Targets = append(now.Targets, t.id())
		if len(t.waiting) > 0 {
			now.Waiting[t.id()] = slices.Clone(t.waiting)
		}
	}
	n.mutex.Unlock()
	return durable.WriteJSON(filepath.Join(n.options.Dir, fileName), now)
}
