package etcd

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/perch-gitops/perch/internal/durable"
	"github.com/perch-gitops/perch/render"
)

// snapshotTimeLayout is the format of the time in a snapshot's file name. The name is PODFILE-TIME-MEMBER.db, where
// PODFILE is the Pod's manifest name without ".yaml". Names therefore sort by time, and a node with two members keeps
// separate snapshots for each.
const snapshotTimeLayout = "20060102T150405Z"

var (
	snapshotNamePattern = regexp.MustCompile(`^(.+)-([0-9]{8}T[0-9]{6}Z)-[A-Za-z0-9._-]*\.db$`)
	unsafeNameChars     = regexp.MustCompile(`[^A-Za-z0-9._-]`)
)

// maxMemberNameBytes limits the length of the member name in a snapshot's file name.
const maxMemberNameBytes = 64

func snapshotName(pod *corev1.Pod, member string, at time.Time) string {
	member = unsafeNameChars.ReplaceAllString(member, "_")
	return fmt.Sprintf("%s-%s-%s.db", snapshotPrefix(pod), at.UTC().Format(snapshotTimeLayout), member[:min(len(member), maxMemberNameBytes)])
}

// snapshotPrefix returns the name of the Pod's managed manifest without its extension.
func snapshotPrefix(pod *corev1.Pod) string {
	return strings.TrimSuffix(render.FileName(cmp.Or(pod.Namespace, "kube-system"), pod.Name), ".yaml")
}

// prepareSnapshotDir creates the snapshot directory and removes the leftovers of interrupted snapshots. The directory
// is private because a snapshot contains all of the cluster's secrets.
func (e *Client) prepareSnapshotDir() error {
	if err := os.MkdirAll(e.config.Dir, 0o700); err != nil {
		return err
	}
	if err := os.Chmod(e.config.Dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(e.config.Dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name, hidden := strings.CutPrefix(entry.Name(), ".")
		isPartialSnapshot := hidden && snapshotNamePattern.MatchString(name) && entry.Type().IsRegular()
		if !isPartialSnapshot {
			continue
		}
		if err := durable.Remove(filepath.Join(e.config.Dir, entry.Name())); err != nil {
			return err
		}
	}
	return nil
}

// LastSnapshotTime returns the time of the latest snapshot of a Pod's member, or the zero time if there is none.
func (e *Client) LastSnapshotTime(pod *corev1.Pod) (last time.Time) {
	names, _ := e.listSnapshots(pod)
	if len(names) > 0 {
		last, _ = time.Parse(snapshotTimeLayout, snapshotNamePattern.FindStringSubmatch(names[len(names)-1])[2])
	}
	return last
}

// listSnapshots returns the file names of a Pod's snapshots, oldest first.
func (e *Client) listSnapshots(pod *corev1.Pod) (names []string, err error) {
	entries, err := os.ReadDir(e.config.Dir) // ReadDir sorts the entries by name.
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		match := snapshotNamePattern.FindStringSubmatch(entry.Name())
		belongsToPod := match != nil && match[1] == snapshotPrefix(pod)
		if belongsToPod && entry.Type().IsRegular() {
			names = append(names, entry.Name())
		}
	}
	return names, nil
}

// pruneSnapshots removes all but the newest snapshots of a Pod. It never removes the current snapshot, even if the
// clock has moved backward.
func (e *Client) pruneSnapshots(pod *corev1.Pod, current string) error {
	names, err := e.listSnapshots(pod)
	if err != nil {
		return err
	}
	older := slices.DeleteFunc(names, func(name string) bool { return name == current })
	for _, name := range older[:max(0, len(older)-(e.config.MaxSnapshots-1))] {
		if err := durable.Remove(filepath.Join(e.config.Dir, name)); err != nil {
			return err
		}
	}
	return nil
}
