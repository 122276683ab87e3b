package commitstatus

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/sync/fleet"
	"github.com/perch-gitops/perch/sync/status"
)

// maxTrackedCommits bounds the commits that are remembered while nothing is published.
const maxTrackedCommits = 100

// trackedState is the part of a Reporter's knowledge that survives a restart.
type trackedState struct {
	// Head is the newest commit that the node has seen.
	Head string `json:"head,omitempty"`
	// Open lists the commits whose status may still change, oldest first.
	Open []openCommit `json:"open,omitempty"`
	// IsStandby is true if enough other nodes were reporting when this one last checked.
	IsStandby bool `json:"standby,omitempty"`
	// HasRegressed is true if this node has had a regression, or a late rollback, since Head last succeeded. The other
	// reporters may have closed that commit, so this node reports on it even as a standby.
	HasRegressed bool                `json:"regressed,omitempty"`
	Failures     fleet.LocalFailures `json:"failures,omitzero"`
}

type openCommit struct {
	Hash string `json:"hash"`
	// PreviousHead is set until the commits between it and this one have been added to the list.
	PreviousHead string `json:"previousHead,omitempty"`
}

// tracker passes the agent's observations to the goroutine of a Reporter, and stores them.
type tracker struct {
	path string
	// saved is the state on disk.
	saved trackedState

	// mutex guards state and self. Their slices are replaced, never modified.
	mutex sync.Mutex
	state trackedState
	self  fleet.Member
}

func (t *tracker) load() error {
	if err := durable.RemoveTempFiles(filepath.Dir(t.path), filepath.Base(t.path)); err != nil {
		return err
	}
	data, err := os.ReadFile(t.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var stored trackedState
	if err := json.Unmarshal(data, &stored); err != nil {
		return fmt.Errorf("%s is corrupt: %w", t.path, err)
	}
	t.state = stored
	t.saved = stored
	return nil
}

// save writes the state if it has changed.
func (t *tracker) save() error {
	state, _ := t.snapshot()
	if reflect.DeepEqual(state, t.saved) {
		return nil
	}
	if err := durable.WriteJSON(t.path, state); err != nil {
		return err
	}
	t.saved = state
	return nil
}

// observe records the node's status, and reports whether it may change the status of a commit.
func (t *tracker) observe(node status.Node) (hasChanged bool) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	self, failures := fleet.NewLocalMember(node, t.state.Failures, time.Now())
	hasChanged = !reflect.DeepEqual(self, t.self)
	t.self = self
	// An empty list is read from the disk as nil, and must not count as a change.
	t.state.Failures = fleet.LocalFailures{
		Refused:    slices.Concat(failures.Refused),
		RolledBack: slices.Concat(failures.RolledBack),
		Settings:   slices.Concat(failures.Settings),
	}
	hasRegressed := self.Regression != nil || (self.Blocked != nil && self.Blocked.Late)
	if node.Newest == nil || node.Newest.Commit == t.state.Head {
		if hasRegressed && !t.state.HasRegressed && t.state.Head != "" {
			t.state.HasRegressed = true
			t.reopenHead()
			return true
		}
		return hasChanged
	}
	t.state.HasRegressed = hasRegressed
	head := openCommit{Hash: node.Newest.Commit, PreviousHead: t.state.Head}
	open := append(withoutCommit(t.state.Open, head.Hash), head)
	t.state.Head = head.Hash
	t.state.Open = open[max(0, len(open)-maxTrackedCommits):]
	return true
}

func (t *tracker) reopenHead() {
	if !slices.ContainsFunc(t.state.Open, func(c openCommit) bool { return c.Hash == t.state.Head }) {
		t.state.Open = append(slices.Clone(t.state.Open), openCommit{Hash: t.state.Head})
	}
}

func (t *tracker) snapshot() (trackedState, fleet.Member) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return t.state, t.self
}

func (t *tracker) setStandby(isStandby bool) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.state.IsStandby = isStandby
}

// addSkipped inserts the commits that precede an open commit, oldest first.
func (t *tracker) addSkipped(commit string, skipped []string) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	var open []openCommit
	for _, c := range t.state.Open {
		if c.Hash == commit {
			c.PreviousHead = ""
			for _, hash := range skipped {
				open = append(withoutCommit(open, hash), openCommit{Hash: hash})
			}
		}
		open = append(open, c)
	}
	t.state.Open = open
}

// close stops tracking a commit.
func (t *tracker) close(commit string) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.state.Open = withoutCommit(t.state.Open, commit)
	t.state.HasRegressed = t.state.HasRegressed && commit != t.state.Head
}

func withoutCommit(commits []openCommit, hash string) []openCommit {
	return slices.DeleteFunc(slices.Clone(commits), func(c openCommit) bool { return c.Hash == hash })
}
