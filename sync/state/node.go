package state

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perch-gitops/perch/internal/durable"
)

// This file ties the state to one node. A cloned machine has the state of its original, whose manifests would give it the
// original's name, addresses and etcd member.

// nodeFiles lists the files that describe the node's revisions and Pods. state.json comes last, so that an interrupted Reset can
// be repeated. The mounted files, the backups and the last accepted commit are not among them.
var nodeFiles = []string{
	revisionsDir, ownershipFile, factsBackupFile, lastSyncFile, progressFile, restartFile, canceledRestartFile, retriesFile, upgradeRepairsFile,
	kubeadmLagFile, hostFilesFile, editsFile, editsDir, etcdObservationFile, defragmentationFile, placementFile, stateFile,
}

// OtherNodeError reports that the state was stored under another node name.
type OtherNodeError struct{ Stored, Current string }

func (e *OtherNodeError) Error() string { return e.Problem() + "; " + e.Fix() }

// Problem describes the difference of the names.
func (e *OtherNodeError) Problem() string {
	return fmt.Sprintf("the stored state belongs to node %s, but this node is %s, so perch changes nothing", e.Stored, e.Current)
}

// Fix describes the ways out.
func (e *OtherNodeError) Fix() string {
	return "if this machine is a clone, or its Node was renamed on purpose, run `perch reset-state`; otherwise, change the name back, " +
		"or set `node.name: " + e.Stored + "` in the agent configuration if the kubelet keeps that name"
}

// CheckNode returns an *OtherNodeError if the state has revisions of a node with another name.
func (s State) CheckNode(name string) error {
	if s.Node == "" || s.Node == name || !s.hasRevisions() {
		return nil
	}
	return &OtherNodeError{Stored: s.Node, Current: name}
}

func (s State) hasRevisions() bool { return s.Confirmed != nil || s.InProgress != nil }

// Claim makes the store write the name of a node into the state. It returns an *OtherNodeError if that has another one.
func (s *Store) Claim(name string) error {
	if err := s.state.CheckNode(name); err != nil {
		return err
	}
	s.node = name
	if s.state.Node != name && s.state.hasRevisions() {
		s.write(s.state) //nolint:errcheck // The disk may be full. The next write includes the name.
	}
	return nil
}

// Reset moves the revisions and the history into a new directory, whose path it returns. A hold stays, but loses its revision and
// its rollout slot. The store must be closed afterward.
func (s *Store) Reset() (string, error) {
	err := UpdateHolds(s.dir, func(holds *Holds) {
		holds.Maintenance = nil
		if hold := holds.Node; hold != nil {
			holds.Node = &Hold{Reason: hold.Reason, Operator: hold.Operator, Since: hold.Since}
		}
	})
	if err != nil {
		return "", err
	}
	return s.moveAside(nodeFiles)
}

// ResetForJoin is like Reset for a node that has lost its control plane, so its holds and the journal of a restore go too. It
// returns an empty path if there is no such state.
func (s *Store) ResetForJoin() (string, error) {
	exists := func(name string) bool {
		_, err := os.Lstat(filepath.Join(s.dir, name))
		return err == nil
	}
	if !slices.ContainsFunc([]string{holdsFile, restoreFile, stateFile}, exists) {
		return "", nil
	}
	return s.moveAside(append([]string{holdsFile, restoreFile}, nodeFiles...))
}

// formerPrefix starts the name of a directory with state that was reset.
const formerPrefix = "former-"

// WasReset reports whether the node may have had other state before.
func (s *Store) WasReset() bool {
	entries, err := os.ReadDir(s.dir)
	return err != nil || slices.ContainsFunc(entries, func(entry fs.DirEntry) bool { return strings.HasPrefix(entry.Name(), formerPrefix) })
}

func (s *Store) moveAside(names []string) (string, error) {
	former, err := os.MkdirTemp(s.dir, formerPrefix+time.Now().UTC().Format("20060102")+"-")
	if err != nil {
		return "", fmt.Errorf("reset the state: %w", err)
	}
	for _, name := range names {
		if err := os.Rename(filepath.Join(s.dir, name), filepath.Join(former, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("reset the state: %w", err)
		}
	}
	// Package mounts lists the stored revisions even if there are none.
	return former, errors.Join(os.Mkdir(filepath.Join(s.dir, revisionsDir), 0o700), durable.SyncDir(former), durable.SyncDir(s.dir))
}
