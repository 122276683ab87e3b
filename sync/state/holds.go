package state

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gofrs/flock"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/internal/sanitize"
	"github.com/perch-gitops/perch/nodeselect"
)

const (
	holdsFile = "holds.json"
	holdsLock = "holds.lock"
)

// Holds stop changes on this node. They have a file of their own, which root may change at any time: setting a hold needs no agent, and does not wait
// for a change in progress.
type Holds struct {
	Node *Hold           `json:"node,omitempty"`
	Pods map[string]Hold `json:"pods,omitempty"` // by namespace/name: no change that touches one of these is begun
}

// Hold is why something is held.
type Hold struct {
	Reason string    `json:"reason,omitempty"`
	By     string    `json:"by,omitempty"` // the operator's user name on this machine
	Since  time.Time `json:"since,omitzero"`
	// Revision is the digest that the node is to run while it is held; empty: what it runs. Of a node only.
	Revision string `json:"revision,omitempty"`
	// Overrides let that revision pass a guard.
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
	// File is set if the hold file holds the node, rather than a command.
	File string `json:"file,omitempty"`
}

// maxReason bounds what is shown of a hold file, in bytes.
const maxReason = 200

// ReadHolds returns the holds. The hold file is the last resort: if it exists the node is held, and its first line is the reason. An unreadable file
// holds the node too, since an operator may rely on it; Reason then has the error.
func ReadHolds(dir, holdFile string) Holds {
	holds, err := readHolds(dir)
	if err != nil {
		holds = Holds{Node: &Hold{Reason: err.Error(), File: filepath.Join(dir, holdsFile)}}
	}
	if hold := byFile(holdFile); hold != nil {
		if holds.Node != nil { // which may say which revision the node is to run
			hold.Revision, hold.Overrides = holds.Node.Revision, holds.Node.Overrides
		}
		holds.Node = hold
	}
	return holds
}

func readHolds(dir string) (Holds, error) {
	path := filepath.Join(dir, holdsFile)
	var holds Holds
	if err := readJSON(path, &holds); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Holds{}, fmt.Errorf("what is held cannot be read: %s: %w; hold again, or `perch release`", path, err)
	}
	return holds, nil
}

// byFile returns the hold of a file, or nil if there is none.
func byFile(path string) *Hold {
	if path == "" {
		return nil
	}
	info, err := os.Lstat(path) // a link that leads nowhere was meant, too
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	hold := &Hold{File: path}
	if err != nil {
		hold.Reason = "it may be there: " + err.Error()
		return hold
	}
	hold.Since = info.ModTime().UTC().Truncate(time.Second)
	if file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil { // a pipe must keep nobody waiting
		defer file.Close() //nolint:errcheck // it is only read
		text := make([]byte, 4*maxReason)
		n, _ := file.Read(text)
		line, _, _ := strings.Cut(strings.TrimSpace(string(text[:n])), "\n")
		hold.Reason = sanitize.Text(line, maxReason)
	}
	return hold
}

// Holds returns what is held now.
func (s *Store) Holds() Holds { return ReadHolds(s.dir, s.HoldFile) }

// ChangeHolds changes the holds durably. An unreadable file is passed to change as a hold of the node.
func ChangeHolds(dir string, change func(*Holds)) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("make state folder: %w", err)
	}
	return writeLocked(dir, holdsFile, "record what is held", func() any {
		holds, err := readHolds(dir)
		if err != nil {
			holds = Holds{Node: &Hold{Reason: "what was held before could not be read", Since: time.Now().UTC().Truncate(time.Second)}}
		}
		if change(&holds); holds.Node == nil && len(holds.Pods) == 0 {
			return nil
		}
		return holds
	})
}

// lockWait bounds the wait for another command, which may hang on the disk for ever. The operator then learns to use the hold file instead.
var lockWait = 30 * time.Second

// writeLocked writes the result of change to a file, under the lock that all commands share. For nil it removes the file, so that polls have nothing to read.
func writeLocked(dir, file, doing string, change func() any) error {
	lock := flock.New(filepath.Join(dir, holdsLock))
	ctx, cancel := context.WithTimeout(context.Background(), lockWait)
	defer cancel()
	if _, err := lock.TryLockContext(ctx, lockWait/1000); errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("lock %s: another command has not given it back for %s", lock, lockWait)
	} else if err != nil {
		return fmt.Errorf("lock %s: %w", file, err)
	}
	defer lock.Unlock() //nolint:errcheck // it ends with the process
	if err := durable.Sweep(dir, file); err != nil {
		return fmt.Errorf("tidy state folder: %w", err)
	}
	var err error
	if left := change(); left == nil {
		err = durable.Remove(filepath.Join(dir, file))
	} else {
		err = durable.WriteJSON(filepath.Join(dir, file), left)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", doing, err)
	}
	return nil
}

// Among returns those of some Pods that are held, sorted.
func (h Holds) Among(pods []string) []string {
	var held []string
	for _, pod := range pods {
		if _, is := h.Pods[pod]; is && !slices.Contains(held, pod) {
			held = append(held, pod)
		}
	}
	slices.Sort(held)
	return held
}

// String says what holds a node, for people.
func (h Hold) String() string {
	text := "held"
	if by := cmp.Or(h.File, h.By); by != "" {
		text += " by " + by
	}
	if !h.Since.IsZero() {
		text += " since " + h.Since.UTC().Format(time.RFC3339)
	}
	if h.Reason != "" {
		text += ": " + h.Reason
	}
	return text
}
