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

// Holds prevents changes on this node. Holds are stored in a separate file that root may modify at any time, so setting
// a hold needs no agent and does not wait for a change in progress.
type Holds struct {
	Node *Hold `json:"node,omitempty"`
	// Pods is keyed by namespace/name. No change that affects one of these Pods is started.
	Pods map[string]Hold `json:"pods,omitempty"`
	// Maintenance is set from `perch hold --slot` until the node is released and has recovered.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
}

// Maintenance describes why a node is out of service, and what it must return to.
type Maintenance struct {
	// Reason also identifies the holder.
	Reason   string    `json:"reason,omitempty"`
	Operator string    `json:"by,omitempty"`
	Since    time.Time `json:"since"`
	// HasSlot is true while the node keeps a rollout slot for it.
	HasSlot bool `json:"slot,omitempty"`
	// IsControlPlane is true if the node runs etcd or an API server. Its slot then excludes all other such nodes.
	IsControlPlane bool `json:"controlPlane,omitempty"`
	// HealthyFiles lists the manifests whose Pods were healthy before.
	HealthyFiles []string `json:"healthy,omitempty"`
	// KeepsPods is true if only the kubelet is replaced, and the Pods are to keep running.
	KeepsPods bool `json:"keepsPods,omitempty"`
	// UnkeptPods holds, by namespace/name, why a new kubelet may restart a Pod nevertheless.
	UnkeptPods map[string]string `json:"unkeptPods,omitempty"`
	// Before is what ran when the node was first held with KeepsPods. It is nil if that is unknown, or once a soak has failed.
	Before *NodePrograms `json:"before,omitempty"`
	// Problem explains why a released node has not recovered yet.
	Problem string `json:"problem,omitempty"`
	// Rollback is the hold of an earlier `perch rollback`, which returns when the node is released.
	Rollback *Hold `json:"rollback,omitempty"`
}

// NodePrograms identifies the kubelet of a node, and the containers of its static Pods.
type NodePrograms struct {
	KubeletVersion string `json:"kubelet"`
	// Containers holds the sorted IDs of the running containers.
	Containers []string `json:"containers"`
}

// IsRecovering reports whether the node is released from a maintenance that has not ended yet, and nobody has held it since.
func (h Holds) IsRecovering() bool {
	if h.Maintenance == nil || h.Node == nil {
		return h.Maintenance != nil
	}
	earlier := h.Maintenance.Rollback
	return earlier != nil && h.Node.IsRollback() && h.Node.Since.Equal(earlier.Since) && h.Node.Reason == earlier.Reason
}

// ReleaseNode lifts the hold on the node. The end of a maintenance never ends a rollback from before it.
func (h *Holds) ReleaseNode() {
	switch {
	case h.IsRecovering():
	case h.Maintenance != nil && h.Node.IsMaintenance:
		h.Node = h.Maintenance.Rollback
	default:
		h.Node = nil
	}
}

// IsHeldForMaintenance reports whether the node has no other hold than that of a maintenance with the given reason.
func (h Holds) IsHeldForMaintenance(reason string) bool {
	return h.Node != nil && h.Node.IsMaintenance && h.Node.Reason == reason
}

// Hold describes a hold on the node or on a Pod.
type Hold struct {
	Reason string `json:"reason,omitempty"`
	// Operator is the operator's user name on this machine.
	Operator string    `json:"by,omitempty"`
	Since    time.Time `json:"since,omitzero"`
	// Revision is the digest of the revision that the node should run while it is held. If it is empty, the node keeps its
	// current revision. It is only set for a node hold.
	Revision string `json:"revision,omitempty"`
	// RequestedRevision is the revision that the operator has named, if Revision adds the present encryption keys to it.
	RequestedRevision string `json:"requestedRevision,omitempty"`
	// Overrides lists the guard overrides for that revision.
	Overrides []nodeselect.Override `json:"overrides,omitempty"`
	// KeepsStandIns is true for the hold of a restore or a maintenance, which stops only changes. Any other hold also stops stand-ins.
	KeepsStandIns bool `json:"keepsStandIns,omitempty"`
	// IsMaintenance is true for the hold of `perch hold --slot`. A later hold or rollback replaces it.
	IsMaintenance bool `json:"maintenance,omitempty"`
	// IsManual is true if `perch hold` has replaced the hold of a rollback, so that an operator may be working on the node.
	IsManual bool `json:"manual,omitempty"`
	// File is the path of the file that causes the hold. It is empty if a command has set the hold.
	File string `json:"file,omitempty"`
}

// IsRollback reports whether `perch rollback` has set the hold.
func (h Hold) IsRollback() bool {
	return h.Revision != "" && h.File == "" && !h.IsMaintenance && !h.IsManual
}

// maxReasonBytes limits the length of a reason that is read from a hold file.
const maxReasonBytes = 200

// ReadHolds returns the current holds. The hold file is a last resort: if it exists, the node is held, and its first
// line is the reason. An unreadable file also holds the node, because an operator may rely on it. Reason then contains
// the error.
func ReadHolds(dir, holdFile string) Holds {
	holds, err := readHolds(dir)
	if err != nil {
		holds = Holds{Node: &Hold{Reason: err.Error(), File: filepath.Join(dir, holdsFile)}}
	}
	if hold := readHoldFile(holdFile); hold != nil {
		if holds.Node != nil { // The stored hold may specify a revision.
			hold.Revision = holds.Node.Revision
			hold.Overrides = holds.Node.Overrides
		}
		holds.Node = hold
	}
	return holds
}

func readHolds(dir string) (Holds, error) {
	path := filepath.Join(dir, holdsFile)
	var holds Holds
	if err := readJSON(path, &holds); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Holds{}, fmt.Errorf("read holds from %s: %w; run `perch hold` again, or `perch release`", path, err)
	}
	return holds, nil
}

// readHoldFile returns the hold that a hold file represents, or nil if the file does not exist.
func readHoldFile(path string) *Hold {
	if path == "" {
		return nil
	}
	info, err := os.Lstat(path) // A dangling symbolic link also holds the node.
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	hold := &Hold{File: path}
	if err != nil {
		hold.Reason = "failed to check whether the file exists: " + err.Error()
		return hold
	}
	hold.Since = Timestamp(info.ModTime())
	if file, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil { // Opening a FIFO must not block.
		defer file.Close() //nolint:errcheck // The file is open only for reading.
		text := make([]byte, 4*maxReasonBytes)
		n, _ := file.Read(text)
		line, _, _ := strings.Cut(strings.TrimSpace(string(text[:n])), "\n")
		hold.Reason = sanitize.Text(line, maxReasonBytes)
	}
	return hold
}

// Holds returns the current holds.
func (s *Store) Holds() Holds { return ReadHolds(s.dir, s.HoldFile) }

// UpdateHolds modifies the holds durably. If the stored holds are unreadable, update receives a node hold instead.
func UpdateHolds(dir string, update func(*Holds)) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create state directory: %w", err)
	}
	return writeLocked(dir, holdsFile, "save holds", func() any {
		holds, err := readHolds(dir)
		if err != nil {
			holds = Holds{Node: &Hold{Reason: "the previous holds could not be read", Since: Now()}}
		}
		update(&holds)
		if holds.Node == nil && len(holds.Pods) == 0 && holds.Maintenance == nil {
			return nil
		}
		return holds
	})
}

// lockTimeout limits the wait for another command, which may be blocked on the disk indefinitely. The operator can then
// use the hold file instead.
var lockTimeout = 30 * time.Second

// runLocked runs an operation on a file under the lock that all commands share.
func runLocked(dir, file string, run func() error) error {
	lock := flock.New(filepath.Join(dir, holdsLock))
	ctx, cancel := context.WithTimeout(context.Background(), lockTimeout)
	defer cancel()
	if _, err := lock.TryLockContext(ctx, lockTimeout/1000); errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("lock %s: another command has held the lock for more than %s", lock, lockTimeout)
	} else if err != nil {
		return fmt.Errorf("lock %s: %w", file, err)
	}
	defer lock.Unlock() //nolint:errcheck // The lock is released when the process exits.
	return run()
}

// writeLocked writes the result of update to a file, under the lock that all commands share. If the result is nil, it
// removes the file, so that polls have nothing to read.
func writeLocked(dir, file, operation string, update func() any) error {
	return runLocked(dir, file, func() error {
		if err := durable.RemoveTempFiles(dir, file); err != nil {
			return fmt.Errorf("clean up state directory: %w", err)
		}
		var err error
		if content := update(); content == nil {
			err = durable.Remove(filepath.Join(dir, file))
		} else {
			err = durable.WriteJSON(filepath.Join(dir, file), content)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", operation, err)
		}
		return nil
	})
}

// FilterHeld returns the given Pods that are held, sorted by name.
func (h Holds) FilterHeld(pods []string) []string {
	var held []string
	for _, pod := range pods {
		if _, isHeld := h.Pods[pod]; isHeld && !slices.Contains(held, pod) {
			held = append(held, pod)
		}
	}
	slices.Sort(held)
	return held
}

// String describes the hold for display.
func (h Hold) String() string {
	text := "held"
	if by := cmp.Or(h.File, h.Operator); by != "" {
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

// ReleaseHint tells an operator how to end a hold on the node.
func (h Hold) ReleaseHint() string {
	if h.File != "" {
		return "remove that file to continue"
	}
	if h.IsRollback() || h.IsManual {
		return "fix or revert the commit in Git, then run `perch release` to continue"
	}
	return "run `perch release` to continue"
}

// DescribePods returns a description of the holds on the given Pods, and a hint on how to release them.
func (h Holds) DescribePods(pods []string) (description, hint string) {
	var descriptions, commands []string
	for _, pod := range pods {
		descriptions = append(descriptions, fmt.Sprintf("%s, which is %s", pod, h.Pods[pod]))
		commands = append(commands, fmt.Sprintf("`perch release --pod %s`", pod))
	}
	return strings.Join(descriptions, ", and Pod "), "run " + strings.Join(commands, " and ") + " to continue"
}
